/** The port of the indexes of values (`server/domains/indexes/state/indexed-values.ts`). */

import * as v from "valibot";
import type { Defaults } from "../../../../client/wire/query.ts";
import type { PrefixQuery } from "../queries/plan.ts";
import type { Found } from "../queries/replica-queries.ts";
import type { Index } from "../../../raft/entry.ts";
import type { FieldIndexDefinition } from "../state/field-index.ts";
import type { FieldSelection } from "../state/index-view.ts";
import type { Result } from "../../../store/failure.ts";
import {
  documented,
  frozenList,
  namedObject,
  natural,
  optionalField,
  type ValueOf,
} from "../../../store/field.ts";
import type {
  OnceOptions,
  CountOptions,
  ListRowsOptions,
  ReadMeta,
  ReadOptions,
  RowSelection,
} from "../../../store/options.ts";
import type { CountAnswer, ListAnswer } from "../../../store/store.ts";
import type { OlderStatesPage, OlderStatesQuery } from "./older-states.ts";

export const indexStatusSchema = namedObject("IndexStatus", {
  prefix: v.string(),
  fields: frozenList(v.string()),
  flat: v.boolean(),
  unique: optionalField(v.boolean(), "Present if the index is unique."),
  state: documented(
    v.picklist(["building", "blocked", "ready", "dropping", "incomplete"]),
    "`blocked`: correct the key in `blocked`, and create the index again. `incomplete`: a shard lacks the index. Create or delete it again.",
  ),
  entries: documented(
    natural,
    "The indexed keys, or the elements of their arrays. Deleted keys count until they are swept.",
  ),
  skipped: documented(natural, "The keys whose values are no JSON objects."),
  builtThrough: optionalField(v.string(), "The last key that the build has read."),
  paused: optionalField(v.picklist(["quota", "disk"]), "The build waits for space."),
  blocked: optionalField(
    v.object({
      key: v.string(),
      holder: v.optional(v.string()),
      inexact: v.optional(v.boolean()),
      uncomparable: v.optional(v.string()),
    }),
    "The build has stopped at `key`, which has the value of `holder`. Without `holder`, it has too many elements or levels, or an array or an object in the field `uncomparable`. With `inexact`, the two values are numbers that are too large to compare.",
  ),
});

export type IndexStatus = ValueOf<typeof indexStatusSchema>;

export interface IndexQuery extends FieldIndexDefinition, FieldSelection {
  /** With one of these two, the listing shows missing fields as a query does (`defaulted-listing.ts`). */
  readonly defaults?: Defaults["defaults"];
  readonly unknown_defaults?: Defaults["unknownDefaults"];
}

/** The query selects the rows, and an index has no history. */
type ForIndex<Options> = Omit<Options, keyof RowSelection | "delimiter" | "revision">;
export type IndexRowsOptions = ForIndex<ListRowsOptions>;
export type IndexCountOptions = ForIndex<CountOptions>;

type Answer<T> = Promise<Result<T & { readonly revision: Index }>>;

/** The caller checks definitions and queries. `rows` and `count` fail unless the index is ready. */
export interface IndexPort {
  /** Does not wait for the build. A blocked build continues. */
  create(
    definition: FieldIndexDefinition,
    options?: OnceOptions,
  ): Answer<IndexStatus & { readonly created: boolean }>;
  /** The space becomes free later. */
  drop(
    definition: FieldIndexDefinition,
    options?: OnceOptions,
  ): Answer<{ readonly deleted: number }>;
  /** Fails with `not_found` if the index does not exist, or was dropped. */
  status(definition: FieldIndexDefinition): Answer<IndexStatus>;
  /** The indexes whose prefix begins with `prefix`, with one status for each definition. */
  list(
    prefix: string,
    options: ReadOptions,
  ): Answer<ReadMeta & { readonly indexes: readonly IndexStatus[] }>;
  /** `after`, `last` and `places` are no keys, but places in this query. They are in the order of the rows on all shards. */
  rows(
    query: IndexQuery,
    options: IndexRowsOptions,
  ): Promise<
    Result<Extract<ListAnswer, { readonly ok: true }> & { readonly places: readonly string[] }>
  >;
  count(query: IndexQuery, options: IndexCountOptions): Promise<CountAnswer>;
  /** Chooses an index itself, or scans the keys. */
  query(query: PrefixQuery, options: ReadOptions): Promise<Result<ReadMeta & Found>>;
  olderStates(
    query: OlderStatesQuery,
    options: ReadOptions,
  ): Promise<Result<ReadMeta & OlderStatesPage>>;
}
