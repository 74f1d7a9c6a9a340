/** Commands that concern all shards of a keyspace, although a request can concern only one. */

import type { CommandStore } from "./command-store.ts";
import { partlyApplied, type Failure, type Result } from "./failure.ts";

/**
 * Calls `ask` with the store. If the node rejects that with `cross_shard`, calls it with each shard in turn, up to the first
 * failure. So a keyspace without shards costs no further request. `parts` has the results. `only` selects one shard.
 * `isWrite` is needed if a write can fail without an outcome.
 */
export async function shardByShard<
  Whole extends Pick<CommandStore, "shards">,
  Part extends { readonly ok: true },
>(
  store: Whole,
  ask: (store: Whole | CommandStore) => Promise<Part | Failure>,
  {
    only,
    isWrite = false,
  }: { readonly only?: number | undefined; readonly isWrite?: boolean } = {},
): Promise<Result<{ readonly parts: readonly [Part, ...Part[]] }>> {
  const whole = await ask(store);
  if (whole.ok) return { ok: true, parts: [whole] };
  const found = whole.code === "cross_shard" ? await store.shards?.() : undefined;
  if (found?.ok !== true) return found ?? whole;
  const parts: Part[] = [];
  for (const shard of found.stores.filter((_, at) => at === (only ?? at))) {
    const part = await ask(shard);
    if (!part.ok) {
      const hasWritten = parts.length > 0 && (isWrite || part.outcome !== undefined);
      const done = `the shards before shard ${parts.length} are done, and the command can be repeated`;
      return hasWritten ? partlyApplied(part, done) : part;
    }
    parts.push(part);
  }
  const [first, ...more] = parts;
  return first === undefined ? whole : { ok: true, parts: [first, ...more] };
}

/** The end of a reply about writes, as text and as JSON: their revision, or that of each shard. */
export function revisionsOfParts(parts: readonly { readonly revision: number }[]) {
  const revisions = parts.map(({ revision }) => revision);
  const [revision] = revisions;
  return revisions.length === 1
    ? { text: `, revision ${revision}`, json: { revision } }
    : { text: ` in ${revisions.length} shards`, json: { revisions } };
}
