/** A query that a domain adds to `Queries`. The replica gives it the level, the time limit and the memory budget of every read. */

import { must } from "../../base/assert.ts";
import { domainTable } from "../../base/domain-tables.ts";
import type { Queries } from "../commands/command.ts";
import type { RowReader } from "../rows/rows.ts";
import type { Need } from "../port/prefetch.ts";

export interface DeclaredQuery<Type extends keyof Queries = keyof Queries> {
  readonly type: Type;
  /** It may be interrupted and called again, so it must have no effect. */
  answer(rows: RowReader, query: Queries[Type]["query"]): Queries[Type]["result"];
  /** Lists its rows, for the prefetch. The query finds the keys among them missing after their deadline. Default: it is rehearsed. */
  needsOf?(query: Queries[Type]["query"]): Need[];
  /** About the bytes of a result in a response. */
  bytesOf(result: Queries[Type]["result"]): number;
}

export interface DeclaresQueries {
  readonly queries?: readonly DeclaredQuery[];
}

const queries = domainTable(
  (domains: readonly DeclaresQueries[]) =>
    new Map(domains.flatMap((each) => each.queries ?? []).map((each) => [each.type, each])),
);

export const declaredQuery = (type: keyof Queries): DeclaredQuery =>
  must(queries().get(type), "a domain declares the query");
