/** Mistakes in the routing and merging of shards, and in their client. The simulator in `test/lab/shards` has to notice each. */

import type { PlantedBug } from "./planted-bugs.ts";

const bugs: readonly PlantedBug[] = [
  {
    name: "a watcher resumes a shard from the wrong revision",
    file: "client/watch/watch-place.ts",
    find: "this.#places.map(({ revision = 0 }) => revision)",
    replace: "this.#places.map(({ revision = 0 }, shard) => revision + Math.sign(shard))",
  },
  {
    name: "a node resumes only the first shard of a watch, and begins the others anew",
    file: "server/domains/keys/merged-watch.ts",
    find: "const since = this.#revisions[shard];",
    replace: "const since = shard === 0 ? this.#revisions[shard] : undefined;",
  },
  {
    name: "a write is repeated without its key after its outcome was unknown",
    file: "client/requests/request-loop.ts",
    find: "    const isOnce = !repeatable",
    replace:
      '    if (misses.perhapsDone) Reflect.deleteProperty(request.headers, "Idempotency-Key");\n' +
      "    const isOnce = !repeatable",
  },
  {
    name: "a merged list leaves out a shard that fails",
    file: "server/api/shards/merged-page.ts",
    find: "if (!part.ok) return part;\n    const json",
    replace:
      "if (!part.ok && this.#parts[0]) this.#parts[shard] = { ...this.#parts[0], revision: 0 };\n" +
      "    if (!part.ok) return this.#parts[0] ? null : part;\n    const json",
  },
  {
    name: "a merged page skips the rows after the share of a shard",
    file: "server/api/shards/merged-page.ts",
    find: "this.#isBeforeLast(end) ? this.#ask(shard, 1) : null",
    replace: "this.#isBeforeLast(end) ? null : null",
  },
  {
    name: "a shard trusts a stale map, and takes the keys of another shard",
    file: "server/app/keyspaces/shard-store.ts",
    find: "place.shards > 1 ? new ShardRules(place) : null",
    replace: "null",
  },
];

export const plantedShardBugs: readonly PlantedBug[] = bugs.map((bug) => ({
  ...bug,
  name: `shards: ${bug.name}`,
  simulator: "shards",
}));
