/** Keys of slashes and braces: the shard key is that of its definition, and a range with a shard key has no key of another. */

import * as assert from "uvu/assert";
import { isSelected } from "../../client/values/selection.ts";
import { shardKeyOf, shardKeyOfPrefix, shardKeyOfSelection } from "../../client/wire/shard-key.ts";
import { afterPrefix } from "../../server/state/commands/key-range.ts";
import type { Tape } from "./tape.ts";

/** `0` and `~` come right after the slash and the closing brace. */
const characters = ["/", "a", "/", "{", "}", "b", "0", "~", ".", "\u0001", "é", "\u{10ffff}"];

const textOn = (tape: Tape, lengthMax: number): string =>
  Array.from({ length: tape.below(lengthMax) }, () => characters[tape.below(12)]).join("");

function byDefinition(key: string, depth: number): string {
  const segments = key.split("/").filter((each) => each !== "");
  const first = segments.slice(0, depth).join("/");
  const inBraces = /^[^{]*\{([^}]+)\}/u.exec(key)?.[1];
  return first.includes("{") && inBraces !== undefined ? inBraces : first;
}

export function checkShardKey(tape: Tape): void {
  const depth = 1 + tape.below(3);
  const prefix = textOn(tape, 9);
  const longer = (): string => prefix + textOn(tape, 5);
  const [start, key] = [longer(), tape.once(4) ? afterPrefix(prefix) : longer()];
  const ends = [afterPrefix(prefix), `${afterPrefix(prefix)}a`, `${start}\u0001`, longer()];
  const end = ends[tape.below(ends.length)];
  const said = JSON.stringify({ depth, prefix, start, end, key });
  assert.is(shardKeyOf(key, depth), byDefinition(key, depth), said);
  for (const selection of [{ prefix }, { start, end }, { prefix, start, end }]) {
    const shardKey = shardKeyOfSelection(selection, depth);
    if (shardKey !== null && isSelected(key, selection))
      assert.is(shardKeyOf(key, depth), shardKey, said);
  }
  // A transaction has a prefix as a range.
  const ofPrefix = shardKeyOfPrefix(prefix, depth);
  if (ofPrefix === null) return;
  assert.is(
    shardKeyOfSelection({ start: prefix, end: afterPrefix(prefix) }, depth),
    ofPrefix,
    said,
  );
}
