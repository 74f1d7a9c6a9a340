/** Answers queries from the rows. Nothing changes, and there is no log entry. */

import type { Query, QueryResult } from "./commands/command.ts";
import { resultBytesMax } from "./commands/transaction.ts";
import type { Index } from "../raft/entry.ts";
import { count, list } from "./keys/listing.ts";
import { rowsShownBy } from "./rows/past-dates.ts";
import type { ReadTimer, Rows } from "./rows/rows.ts";
import { transact } from "./keys/transact.ts";
import { newestRules } from "./keys/newest-rules.ts";
import { viewOf, views } from "./declared/view.ts";
import { declaredQuery } from "./declared/query.ts";
import { RedirectedReads } from "./rows/rows-layer.ts";

/** `revision` is that of the rows. */
export function answerQuery(
  stored: Rows,
  query: Query,
  revision: Index,
  timer?: ReadTimer,
): QueryResult {
  let state = stored;
  for (const view of views()) if (view.concerns(query)) state = view.over(state, query);
  const shown = rowsShownBy(query, state);
  const rows = timer?.timed(shown) ?? shown;
  switch (query.type) {
    case "get":
      return { type: "get", row: rows.get(query.key) };
    case "list": {
      const page = list(rows, query);
      const unsettled = query.withAddresses && viewOf(query)?.whyUnsettled?.(query, page, stored);
      return unsettled ? { ...page, unsettled } : page;
    }
    case "count":
      return viewOf(query)?.count?.(query, { shown: rows, stored }) ?? count(rows, query);
    case "transaction": {
      const { bytesMax } = query;
      const options = {
        revision,
        resultBytesMax: bytesMax ?? resultBytesMax,
        countsKeys: bytesMax !== undefined,
        // No feature changes the result of a read.
        rules: newestRules(),
      };
      const all = rows === state ? state : new RedirectedReads(state, rows);
      return { type: "transaction", result: transact(all, query.reads, options) };
    }
    default:
      return declaredQuery(query.type).answer(rows, query);
  }
}
