/** Lists of nodes, shards and keyspaces within a sentence. */

import type { ShardLayout } from "../../../../client/wire/shard-key.ts";

/** Further items of a list are only counted. */
const namedMax = 5;

/** Such as `node 1`, `nodes 1, 2`, or `nodes 1, 2, 3, 4, 5 and 4 more`. */
function namedList(noun: string, items: readonly (string | number)[]): string {
  const named = items.length > namedMax + 1 ? items.slice(0, namedMax) : items;
  const more = named.length < items.length ? ` and ${items.length - named.length} more` : "";
  return `${noun}${items.length === 1 ? "" : "s"} ${named.join(", ")}${more}`;
}

export const nodesPhrase = (ids: readonly number[]): string =>
  namedList(
    "node",
    [...new Set(ids)].sort((a, b) => a - b),
  );

export const shardsPhrase = (numbers: readonly number[]): string =>
  namedList(
    "shard",
    [...new Set(numbers)].sort((a, b) => a - b),
  );

export const keyspacesPhrase = (names: readonly string[]): string =>
  namedList("keyspace", [...new Set(names)].sort());

/** Such as `node 1 is down`, or `nodes 1, 2 are down`. */
export const nodesAre = (ids: readonly number[], what: string): string =>
  `${nodesPhrase(ids)} ${new Set(ids).size === 1 ? "is" : "are"} ${what}`;

/** Such as `6 shards of depth 2`. A keyspace without shards has no layout. */
export const layoutPhrase = (layout: ShardLayout | null): string =>
  layout === null ? "one shard" : `${layout.shards} shards of depth ${layout.depth}`;

/** Such as `node 4 is drained, and nodes 5, 6 are down`. */
export function reasonsText<Node extends { readonly id: number }>(
  nodes: readonly Node[],
  reasonOf: (node: Node) => string,
): string {
  const byReason = [...Map.groupBy(nodes, reasonOf)];
  const idsOf = (own: readonly Node[]) => own.map(({ id }) => id);
  return byReason.map(([reason, own]) => nodesAre(idsOf(own), reason)).join(", and ");
}

/** A node cannot tell whether the command of an unfinished restore or split still runs. */
export const unfinishedRestoreAdvice =
  "use kv keyspace restore again, with the same flags, unless it is still running";

/** For a missing keyspace, if its cause is not known. */
export const missingAdvice: string = `if its restore has not ended, ${unfinishedRestoreAdvice}; otherwise fill it with kv keyspace restore`;
