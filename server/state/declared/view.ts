/**
 * A *view* lets the ordinary gets, lists and counts show what a domain stores in another form. So these reads keep their paging, their
 * levels and their limits. The views that concern a query lie on the rows in the order of the list of domains.
 *
 * An *address* is a key under which a view shows a hidden record. A get finds it, and so does a range that the view recognizes. A wider
 * range shows addresses only with `withAddresses`, because no watch would report their changes.
 *
 * A view changes nothing. A domain that must show the same keys to writes declares a layer too (`../keys/execute.ts`).
 */

import { domainTable } from "../../base/domain-tables.ts";
import type { CountQuery, CountResult, ListQuery, ListResult, Query } from "../commands/command.ts";
import type { Need, RangeNeed } from "../port/prefetch.ts";
import type { RowReader, Rows } from "../rows/rows.ts";

export interface View {
  /** Whether the query may read rows of the view. Every read calls it. No listing keeps such rows between its slices. */
  concerns(query: Query): boolean;
  /** The rows as the query sees them. */
  over(rows: Rows, query: Query): Rows;
  /** Answers a count in place of the core. `shown` has the limits of the query, and `stored` has no view. */
  count?(
    query: CountQuery,
    rows: { readonly shown: RowReader; readonly stored: Rows },
  ): CountResult;
  /** For a list `withAddresses`. Null unless the page has rows that slices are about to change, and that must not be copied before. */
  whyUnsettled?(query: ListQuery, page: ListResult, stored: RowReader): string | null;
  /** Each row of a scan takes a search, which may find nothing. So every page may end early. Default: false. */
  readonly isIndirect?: boolean;
  /** The rows to prefetch in place of `scan`, which passes at most `goneMax` deleted rows. */
  needOfScan?(scan: RangeNeed, goneMax?: number): Need;
}

export interface DeclaresView {
  readonly view?: View;
}

export const views: () => readonly View[] = domainTable((domains: readonly DeclaresView[]) =>
  domains.flatMap(({ view }) => view ?? []),
);

/** The topmost view that concerns the query. */
export const viewOf = (query: Query): View | undefined =>
  views().findLast((view) => view.concerns(query));
