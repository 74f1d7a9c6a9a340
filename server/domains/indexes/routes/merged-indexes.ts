/**
 * Indexes in a keyspace with several shards. Each shard indexes its own keys. If the prefix of an index has a whole shard key,
 * only that shard has the index. A query fails if it fails on one shard, so it never returns a part.
 */

import { shardOfSelection, type ShardLayout } from "../../../../client/wire/shard-key.ts";
import type { Arrived } from "../../../api/operations/operation.ts";
import type { RowSource } from "../../../api/operations/row-listing.ts";
import type { AllShards } from "../../../api/operations/shard-concern.ts";
import { mergedCount } from "../../../api/shards/merged-count.ts";
import { mergedPage } from "../../../api/shards/merged-page.ts";
import { must } from "../../../base/assert.ts";
import { defaultLimits } from "../../../limits.ts";
import { definitionOf } from "../state/field-index.ts";
import { compareKeys } from "../../../state/commands/key-range.ts";
import { rowOfJson, type JsonRow } from "../../../store/format/json-row.ts";
import type { IndexQuery, IndexStatus } from "../store/index-port.ts";
import { foreignPlace, placePrefixOf } from "../store/places.ts";
import { compareDefinitions } from "../store/replica-indexes.ts";

/** `all` has the statuses of all shards. The result has one status for each definition. */
export function mergedStatuses(all: readonly IndexStatus[], layout: ShardLayout): IndexStatus[] {
  const groups = Map.groupBy(all, (status) => JSON.stringify(definitionOf(status)));
  return [...groups.values()].map((parts) => mergedStatus(parts, layout)).sort(compareDefinitions);
}

/** `parts` has the status of one index on each shard that knows it. */
export function mergedStatus(parts: readonly IndexStatus[], layout: ShardLayout): IndexStatus {
  const definition = definitionOf(must(parts[0], "a shard has the index"));
  const { prefix } = definition;
  const building = parts.filter(({ state }) => state === "building");
  return {
    ...definition,
    state: mergedState(parts, shardOfSelection({ prefix }, layout) === null ? layout.shards : 1),
    entries: parts.reduce((sum, part) => sum + part.entries, 0),
    skipped: parts.reduce((sum, part) => sum + part.skipped, 0),
    builtThrough: building.map((part) => part.builtThrough ?? "").sort(compareKeys)[0] || undefined,
    paused: building.find(({ paused }) => paused !== undefined)?.paused,
    blocked: parts.find(({ blocked }) => blocked !== undefined)?.blocked,
  };
}

function mergedState(parts: readonly IndexStatus[], shardCount: number): IndexStatus["state"] {
  const kept = parts.filter(({ state }) => state !== "dropping");
  if (kept.length === 0) return "dropping";
  if (kept.length < shardCount) return "incomplete";
  if (kept.some(({ state }) => state === "blocked")) return "blocked";
  return kept.every(({ state }) => state === "ready") ? "ready" : "building";
}

interface PageJson {
  readonly rows: readonly JsonRow[];
  readonly places: readonly string[];
  readonly cursor?: string;
}

const entriesOf = ({ rows, places }: PageJson) =>
  rows.map((item, at) => ({ name: must(places[at], "each row has a place"), item }));

/** The shards get all parameters of `call`. Their pages are merged by the places of the rows. */
export function mergedIndexRows(shards: AllShards, query: IndexQuery, call: Arrived): RowSource {
  /** The revisions of the first page. A later local page may come from another replica, which must not be older. */
  let first: readonly number[] | undefined;
  const read = (shard: number) => ({ query: { min_revision: first?.[shard] } });
  return {
    async count({ from }) {
      // A count that continues at the beginning of a shard has no place that the shard could check.
      const placePrefix = placePrefixOf(query, "merged count");
      if (from?.startsWith(placePrefix) === false) return foreignPlace;
      const part = await mergedCount(shards, call, from?.slice(placePrefix.length));
      return part.ok && part.next !== undefined ? { ...part, next: placePrefix + part.next } : part;
    },
    async list(options) {
      const { after = null, limit = defaultLimits.listRowsDefault, reverse = false } = options;
      const mayBeEmpty = options.earlyEnd !== undefined;
      const question = { after, limit, reverse, mayBeEmpty, entriesOf, read };
      const page = await mergedPage(shards, call, question);
      if (!page.ok) return page;
      const { entries, ...meta } = page;
      if (options.level === "local") first ??= meta.revisions;
      const rows = entries.map(({ item }) => rowOfJson(must(item, "an index has no groups")));
      return { ...meta, rows, prefixes: [], more: meta.last !== null };
    },
  };
}
