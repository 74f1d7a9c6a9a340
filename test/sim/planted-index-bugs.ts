/** Mistakes in the indexes of values, for `planted-bugs.ts`. All nodes make them alike, so their hashes stay equal. */

import type { PlantedBug } from "./planted-bugs.ts";

const slices = "server/domains/indexes/state/slices.ts";

const bugs: readonly PlantedBug[] = [
  {
    name: "indexes: an expired key is not queued",
    file: "server/domains/indexes/state/indexed-values.ts",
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
    find: "if (isBuiltFrom(rows, built, key)) {",
    replace: "if (isBuiltFrom(rows, built, key) && passed !== sliceKeys - 1) {",
  },
  {
    name: "indexes: the entry of the old value stays",
    file: "server/domains/indexes/state/index-entries.ts",
    find: "for (const each of removed) rows.remove(",
    replace: "for (const each of fields === null ? removed : []) rows.remove(",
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
    find: "indexListIn(rows).lastId > 0 && hasRemovedKeys(rows)",
    replace: "indexListIn(rows).lastId < 0 && hasRemovedKeys(rows)",
  },
  {
    name: "indexes: a lone put is not checked",
    file: "server/state/keys/execute.ts",
    find: " || rows.checks?.covers(command.key) === true",
    replace: "",
  },
  {
    name: "indexes: a key holds the value that its transaction replaces",
    file: "server/domains/indexes/state/strict-indexes.ts",
    find: "!this.#changes.has(key) && ",
    replace: "",
  },
  {
    name: "indexes: a blocked build passes its duplicate",
    file: slices,
    find: "blocked = { key, holder: violation.holder ?? undefined };",
    replace: "blocked = { key: found[passed++]?.key ?? key };",
  },
];

export const plantedIndexBugs = bugs.map((bug): PlantedBug => ({ ...bug, aim: "indexes" }));
