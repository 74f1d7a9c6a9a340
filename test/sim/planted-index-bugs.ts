/** Mistakes in the indexes of values, for `planted-bugs.ts`. All nodes make them alike, so their hashes stay equal. */

import type { PlantedBug } from "./planted-bugs.ts";

const slices = "server/state/indexes/slices.ts";

const bugs: readonly PlantedBug[] = [
  {
    name: "indexes: an expired key is not queued",
    file: "server/state/indexes/indexed-values.ts",
    find: "this.#removed.push(key);",
    replace: 'if (why !== "expire") this.#removed.push(key);',
  },
  {
    name: "indexes: a sweep removes a key that exists again",
    file: slices,
    find: ".filter((key) => rows.revisions(key) === null)",
    replace: "",
  },
  {
    name: "indexes: a build skips the last key of a slice",
    file: slices,
    find: "{ key, value } of found)",
    replace: "{ key, value } of found.slice(0, sliceKeys - 1))",
  },
  {
    name: "indexes: the entry of the old value stays",
    file: "server/state/indexes/index-entries.ts",
    find: "if (before !== null) this.#remove(key, before);",
    replace: "if (before !== null && fields === null) this.#remove(key, before);",
  },
  {
    name: "indexes: only one slice clears a dropped index",
    file: slices,
    find: "keys[clearRowsMax - 1]",
    replace: "keys[clearRowsMax]",
  },
  {
    name: "indexes: the leader proposes no sweep",
    file: slices,
    find: 'due.push("sweep");',
    replace: "due.push();",
  },
];

export const plantedIndexBugs = bugs.map((bug): PlantedBug => ({ ...bug, aim: "indexes" }));
