/**
 * The queries of a transaction's function.
 *
 *   1. The node returns its matches, and the ranges that it has scanned as conditions (`keys/tx-reads.ts`). So a key that enters
 *      or leaves such a range, or changes in it, is a conflict.
 *   2. The puts and deletes of the function replace the stored rows. The client evaluates them as a node would.
 *   3. Each own write may remove a stored match, so the request asks for that many rows beyond the limit.
 */

import { onBehalfOf } from "../keys/own-writes.ts";
import type { AnyOperation } from "../keys/transaction.ts";
import { changesUnder } from "../keys/tx-overwrites.ts";
import type { TxRun } from "../keys/tx-run.ts";
import type { QueryOfRun } from "../keys/tx.ts";
import { bytesOf } from "../values/bytes.ts";
import { badArgument } from "../values/error.ts";
import { queryLimits } from "../wire/query.ts";
import { StoredRows, type StoredRow } from "./stored-rows.ts";
import type { StoreQueries } from "./store-queries.ts";

/** Resolves to the matches in their order. It shows the writes that the function has made before this call. */
export async function matchesIn(
  run: TxRun,
  queries: StoreQueries<unknown>,
  asked: QueryOfRun,
): Promise<StoredRow[]> {
  const { given, read } = asked;
  const writes = run.writes.filter((each) => changesUnder(each, queries.prefix));
  const own = valuesAfter(writes);
  const query = await onBehalfOf(undefined, () => queries.wireOf(given));
  const { limit: itemsMax = query.limit ?? Infinity } = asked;
  const wanted = itemsMax + own.size;
  const limit = wanted <= queryLimits.rows ? wanted : undefined;
  const stored = await run.reads.query((scanMax, call) =>
    queries.ask({ ...query, limit, scanMax, conditions: true }, call),
  );
  const rows = new StoredRows(queries.prefix, query);
  const written = [...own].flatMap(([key, value]) =>
    value !== null && rows.matches({ key, value }) ? { key, value } : [],
  );
  const kept = stored.filter(({ key }) => !own.has(key));
  const all = written.length === 0 ? kept : rows.sorted<StoredRow>([...kept, ...written]);
  const matches = all.slice(0, itemsMax);
  for (const row of matches) if (own.has(row.key)) rows.check(row);
  if (read === null) return matches;
  const shown = new Set(matches.map(({ key }) => key));
  run.reads.noteListed(kept.filter(({ key }) => shown.has(key)));
  for (const key of shown) run.overwrites.noteRead(read, key, writes);
  return matches;
}

/** The last value of each written key, or null after a delete. Throws `bad_request`. */
function valuesAfter(writes: readonly AnyOperation[]): Map<string, Uint8Array | null> {
  const values = new Map<string, Uint8Array | null>();
  for (const write of writes) {
    if (write.op !== "put" && write.op !== "delete") {
      const detail = `a query cannot show the result of \`${write.op}\` in its store; query before that write, or use \`tx.put\` and \`tx.delete\``;
      throw badArgument(detail, "tx", { outcome: "not_applied" });
    }
    values.set(write.key, write.op === "put" ? bytesOf(write.value) : null);
  }
  return values;
}
