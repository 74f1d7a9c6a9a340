/** Answers queries from the rows. Nothing changes, and there is no log entry. */

import type { Query, QueryResult } from "./commands/command.ts";
import { resultBytesMax } from "./commands/transaction.ts";
import type { Index } from "../raft/entry.ts";
import { count, list } from "./keys/listing.ts";
import { rowsShownBy } from "./rows/past-dates.ts";
import { Overlay, type ReadTimer, type Rows } from "./rows/rows.ts";
import { transact } from "./keys/transact.ts";
import { newestRules } from "./keys/newest-rules.ts";
import { seriesNamesIn } from "./series/series-names.ts";
import { lookUpSeries } from "./series/series-reading.ts";
import { IndexView, readsIndex } from "./indexes/index-view.ts";

/** `revision` is that of the rows. */
export function answerQuery(
  stored: Rows,
  query: Query,
  revision: Index,
  timer?: ReadTimer,
): QueryResult {
  const state = readsIndex(query) ? new IndexView(stored) : stored;
  const shown = rowsShownBy(query, state);
  const reader = timer?.timed(shown) ?? shown;
  // An empty overlay has the other parts of `Rows`, which a transaction needs.
  const rows = reader === state ? state : Object.assign(new Overlay(state), reader);
  switch (query.type) {
    case "get":
      return { type: "get", row: rows.get(query.key) };
    case "list":
      return list(rows, query);
    case "count":
      return count(rows, query);
    case "series":
      return lookUpSeries(rows, query);
    case "series-names":
      return { type: "series-names", names: seriesNamesIn(rows, query.range, query.limit) };
    case "transaction": {
      const { bytesMax } = query;
      const options = {
        revision,
        resultBytesMax: bytesMax ?? resultBytesMax,
        countsKeys: bytesMax !== undefined,
        // No feature changes the result of a read.
        rules: newestRules,
      };
      return { type: "transaction", result: transact(rows, query.reads, options) };
    }
    default:
      return query satisfies never;
  }
}
