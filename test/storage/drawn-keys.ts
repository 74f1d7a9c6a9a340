/** Keys whose order in UTF-8 differs from their order in UTF-16. */

import type { Random } from "../raft/random.ts";

const characters = ["a", "\ud7ff", "\ue000", "\ufeff", "\uffff", "\u{10000}", "\u{10ffff}"];

export const drawnKey = (random: Random, lengthMax: number): string =>
  Array.from({ length: 1 + random.below(lengthMax) }, () => random.pick(characters)).join("");
