/**
 * The indexes of one replica. A query is a listing or a count of entries (`server/domains/indexes/state/index-view.ts`):
 *
 *   1. Read the definitions, as recently as the caller asks. The index must be ready.
 *   2. Read the entries from this node. That may take several slices, and a drop may clear entries between them.
 *   3. Read the definitions again. If the id still exists, the result is whole, because no id is used twice.
 */

import { assert } from "../../../base/assert.ts";
import type { Index } from "../../../raft/entry.ts";
import type { CommandResult } from "../../../state/commands/command.ts";
import {
  definitionOf,
  fieldIndexesMax,
  isInexact,
  type FieldIndexCommand,
  type FieldIndexDefinition,
} from "../state/field-index.ts";
import { compareKeys } from "../../../state/commands/key-range.ts";
import {
  objectIn,
  tuplesOf,
  uncomparableFieldOf,
  type JsonObject,
} from "../state/field-encoding.ts";
import {
  exceededLimit,
  indexListOf,
  isNarrow,
  isSameIndex,
  type FieldIndex,
  type IndexLimits,
} from "../state/index-list.ts";
import {
  entriesPrefix,
  indexListKey,
  keyOfEntry,
  progressKey,
  progressOf,
} from "../state/index-rows.ts";
import { entryRange } from "../state/index-view.ts";
import { blockersOf } from "../state/slices.ts";
import { isHidden } from "../../../state/rows/hidden-rows.ts";
import { conflict, notApplied, type Failure, type Result } from "../../../store/failure.ts";
import type {
  IndexCountOptions,
  IndexPort,
  IndexQuery,
  IndexRowsOptions,
  IndexStatus,
} from "./index-port.ts";
import type { OnceOptions, ReadMeta, ReadOptions, RowSelection } from "../../../store/options.ts";
import type { ReplicaAccess } from "../../../api/access/replica-access.ts";
import { placeIn } from "../queries/cursor.ts";
import { countWithDefaults, hasOwnDefaults, rowsWithDefaults } from "./defaulted-listing.ts";
import type { PrefixQuery } from "../queries/plan.ts";
import { findMatches } from "../queries/replica-queries.ts";
import type { ScanAccess } from "../queries/scan.ts";
import { TypeAudits } from "../queries/type-audits.ts";
import { blockedAdvice, definitionText, limitTexts, progressText } from "./index-text.ts";
import { OlderStates, type OlderStatesQuery } from "./older-states.ts";
import { foreignPlace, placePrefixOf, placesIn } from "./places.ts";

export interface ReplicaIndexesOptions
  extends Pick<ReplicaAccess, "list" | "count" | "withLiveRows" | "clock">, ScanAccess {
  readonly write: (
    command: FieldIndexCommand,
    options: OnceOptions,
  ) => Promise<Result<{ readonly result: CommandResult }>>;
  /** The keys that one part of a count with defaults reads. */
  readonly countRowsMax: number;
  /** The lack of space that pauses builds. */
  readonly shortage: () => IndexStatus["paused"];
  /** Whether the leader resumes a blocked build when one of its keys is removed. */
  readonly resumesBuilds: () => boolean;
  /** The limits under the features that are in force. */
  readonly limits: () => IndexLimits;
}

type Seen = { readonly revision: Index };

/** The options for a later read of a request. A node that has replaced damaged files meanwhile may have an older state. */
const notBefore = ({ revision }: Seen): ReadOptions => ({ level: "local", minRevision: revision });

/** Names only indexes under the asked prefix, which the caller may read. */
function missingIndex(definition: FieldIndexDefinition, indexes: readonly FieldIndex[]): Failure {
  const others = indexes.filter(({ prefix }) => prefix.startsWith(definition.prefix)).slice(0, 3);
  const [asked, { unique }] = [definitionText(definition), definition];
  const twin = indexes.find((each) => isSameIndex(each, { ...definition, unique: !unique }));
  if (twin !== undefined) {
    const detail = `there is no index ${asked}, but the index ${definitionText(twin)}; ${unique ? "leave out" : "add"} \`unique\``;
    return { ok: false, code: "not_found", detail, field: "index" };
  }
  const advice = others.map((each) => `, or use the index ${definitionText(each)}`).join("");
  return {
    ok: false,
    code: "not_found",
    detail: `there is no index ${asked}; create it first${advice}`,
    field: "index",
  };
}

const unready = (
  definition: FieldIndexDefinition,
  progress: string,
  isBlocked = false,
): Failure => ({
  ok: false,
  code: "conflict",
  detail: `the index ${definitionText(definition)} is ${progress}; ${isBlocked ? blockedAdvice : "retry when kv index list shows it as ready"}`,
  field: "index",
});

const narrowAdvice =
  "an index with `unique` or [] serves queries shortly after all nodes are upgraded and no hold is left, unless kv index list shows it as blocked";

const noBlock = { ok: true, blocked: undefined } as const;

const changedMeanwhile = conflict(
  "another request has changed the indexes at the same time; retry",
  "index",
);

export const compareDefinitions = (a: FieldIndexDefinition, b: FieldIndexDefinition): number =>
  compareKeys(a.prefix, b.prefix) ||
  compareKeys(a.fields.join(), b.fields.join()) ||
  Number(a.flat) - Number(b.flat) ||
  Number(a.unique === true) - Number(b.unique === true);

export class ReplicaIndexes implements IndexPort {
  readonly #options: ReplicaIndexesOptions;
  readonly #audits: TypeAudits;
  readonly #olderStates: OlderStates;

  constructor(options: ReplicaIndexesOptions) {
    this.#options = options;
    this.#audits = new TypeAudits(options);
    this.#olderStates = new OlderStates(options);
  }

  async create(definition: FieldIndexDefinition, options: OnceOptions = {}) {
    const written = await this.#write("create", definition, options);
    if (!written.ok) return written;
    const { succeeded, revision } = written;
    if (succeeded) {
      const status = {
        ...definitionOf(definition),
        state: "building",
        entries: 0,
        skipped: 0,
      } as const;
      return { ok: true, created: true, ...status, revision } as const;
    }
    const seen = await this.#definitions(notBefore(written));
    if (!seen.ok) return notApplied(seen);
    const found = seen.indexes.find((each) => isSameIndex(each, definition));
    if (found === undefined) {
      const limit = exceededLimit(seen, definition, this.#options.limits());
      if (limit === null) return changedMeanwhile;
      const isEarlier = limit === "count" && seen.indexes.length < fieldIndexesMax;
      return conflict(limitTexts[isEarlier ? "earlierCount" : limit], "prefix");
    }
    const known = await this.#statusOf(found, seen);
    return known.ok
      ? ({ ok: true, created: false, ...known.status, revision } as const)
      : notApplied(known);
  }

  async drop(definition: FieldIndexDefinition, options: OnceOptions = {}) {
    const written = await this.#write("drop", definition, options);
    if (!written.ok) return written;
    return { ok: true, deleted: Number(written.succeeded), revision: written.revision } as const;
  }

  async status(definition: FieldIndexDefinition) {
    const seen = await this.#find(definition, {});
    if (!seen.ok) return seen;
    const known = await this.#statusOf(seen.found, seen);
    return known.ok ? ({ ok: true, ...known.status, revision: seen.revision } as const) : known;
  }

  async list(prefix: string, options: ReadOptions) {
    const seen = await this.#definitions(options);
    if (!seen.ok) return seen;
    const indexes: IndexStatus[] = [];
    for (const each of [...seen.indexes, ...seen.dropped]) {
      if (!each.prefix.startsWith(prefix) || indexes.some((shown) => isSameIndex(shown, each)))
        continue;
      const known = await this.#statusOf(each, seen, {
        isDropped: seen.dropped.includes(each),
        read: options,
      });
      if (!known.ok) return known;
      indexes.push(known.status);
    }
    indexes.sort(compareDefinitions);
    return { ok: true, ...seen.meta, indexes, revision: seen.revision } as const;
  }

  async rows(query: IndexQuery, options: IndexRowsOptions) {
    const page = await this.#rows(query, { ...options, hidesPastDates: options.level === "local" });
    return page.ok ? this.#options.withLiveRows(page, options) : page;
  }

  async #rows(query: IndexQuery, { after = null, ...options }: IndexRowsOptions) {
    const placePrefix = placePrefixOf(query, options.reverse === true ? "descending" : "ascending");
    if (after?.startsWith(placePrefix) === false) return foreignPlace;
    if (hasOwnDefaults(query)) {
      return this.#whileReady(query, options, (index, { minRevision = 0 }) =>
        rowsWithDefaults({ access: this.#options, index, minRevision }, query, placePrefix, {
          ...options,
          after,
        }),
      );
    }
    return this.#whileReady(query, options, async ({ id }, entries) => {
      const { placeOf, entryAt } = placesIn(id, query, placePrefix);
      const page = await this.#options.list({
        ...options,
        ...entries,
        after: after && entryAt(after),
      });
      if (!page.ok) return page;
      return {
        ...page,
        rows: page.rows.map((row) => ({ ...row, key: keyOfEntry(row.key) })),
        places: page.rows.map(({ key }) => placeOf(key)),
        last: page.last && placeOf(page.last),
      };
    });
  }

  async count(query: IndexQuery, options: IndexCountOptions) {
    const placePrefix = placePrefixOf(query, "count");
    const { from = placePrefix } = options;
    if (!from.startsWith(placePrefix)) return foreignPlace;
    if (hasOwnDefaults(query)) {
      return this.#whileReady(query, options, (index, { minRevision = 0 }) =>
        countWithDefaults(
          { access: this.#options, index, minRevision },
          query,
          placePrefix,
          options,
        ),
      );
    }
    return this.#whileReady(query, options, async ({ id }, entries) => {
      const { placeOf, entryAt } = placesIn(id, query, placePrefix);
      const part = await this.#options.count({ ...options, ...entries, from: entryAt(from) });
      return part.ok && part.next !== undefined ? { ...part, next: placeOf(part.next) } : part;
    });
  }

  async query(query: PrefixQuery, options: ReadOptions) {
    const after = query.cursor === undefined ? null : placeIn(query.cursor, query);
    const first = await this.#definitions(options);
    if (!first.ok) return first;
    // Each round but the last has lost its index to a drop.
    for (let seen = first; ;) {
      // A flat index lacks some keys of its prefix.
      const ready = seen.indexes.filter(
        ({ prefix, isReady, flat }) =>
          prefix === query.prefix && isReady && (!flat || query.flat === true),
      );
      const indexes = ready.filter((each) => !isNarrow(each));
      const scope = { indexes, after, minRevision: seen.revision, signal: options.signal };
      const found = await findMatches(this.#options, query, { ...scope, audits: this.#audits });
      if (!found.ok && "advisedIndex" in found && indexes.length < ready.length)
        return { ...found, detail: `${found.detail}; ${narrowAdvice}` };
      if (!found.ok) return found;
      const { index, lastRevision } = found;
      if (index === null || lastRevision === seen.revision) return { ...found, ...first.meta };
      const later = await this.#definitions({ level: "local", minRevision: lastRevision });
      if (!later.ok) return later;
      if (later.indexes.some(({ id }) => id === index.id)) return { ...found, ...first.meta };
      seen = later;
    }
  }

  async olderStates(query: OlderStatesQuery, options: ReadOptions) {
    const seen = await this.#get(indexListKey, options);
    if (!seen.ok) return seen;
    const page = await this.#olderStates.list(query, seen.revision);
    return page.ok ? { ...page, ...seen.meta } : page;
  }

  async #whileReady<Found extends ReadMeta & Seen & { readonly ok: true }>(
    query: IndexQuery,
    options: ReadOptions,
    read: (index: FieldIndex, entries: RowSelection & ReadOptions) => Promise<Found | Failure>,
  ): Promise<Found | Failure> {
    const before = await this.#find(query, options);
    if (!before.ok) return before;
    const { id, isReady } = before.found;
    if (!isReady) {
      const known = await this.#statusOf(before.found, before, { read: options });
      if (!known.ok) return known;
      return unready(query, progressText(known.status), known.status.state === "blocked");
    }
    const entries = { prefix: entriesPrefix(id), ...entryRange(id, query) };
    const answer = await read(before.found, { ...entries, ...notBefore(before) });
    if (!answer.ok) return answer;
    const after = await this.#find(query, notBefore(answer));
    if (!after.ok) return after;
    if (after.found.id !== id) return unready(query, "building again");
    const { ageMs: _, ...found } = answer;
    return { ...found, ...before.meta } as Found;
  }

  async #write(op: "create" | "drop", definition: FieldIndexDefinition, options: OnceOptions) {
    const written = await this.#options.write({ op, ...definitionOf(definition) }, options);
    if (!written.ok) return written;
    assert(written.result.op === "transaction", "the result is that of a transaction");
    return { ok: true, ...written.result } as const;
  }

  async #find(definition: FieldIndexDefinition, options: ReadOptions) {
    const seen = await this.#definitions(options);
    if (!seen.ok) return seen;
    const found = seen.indexes.find((each) => isSameIndex(each, definition));
    return found === undefined ? missingIndex(definition, seen.indexes) : { ...seen, found };
  }

  async #definitions(options: ReadOptions) {
    const seen = await this.#get(indexListKey, options);
    return seen.ok ? { ...seen, ...indexListOf(seen.row) } : seen;
  }

  async #statusOf(
    fieldIndex: FieldIndex,
    seen: Seen,
    { isDropped = false, read = {} }: { isDropped?: boolean; read?: ReadOptions } = {},
  ): Promise<Result<{ readonly status: IndexStatus }>> {
    const { id } = fieldIndex;
    const isReady = fieldIndex.isReady && fieldIndex.queueNames !== "adding";
    const block = isDropped ? noBlock : await this.#blockOf(fieldIndex, seen, read);
    if (!block.ok) return block;
    const { blocked } = block;
    const found = await this.#get(progressKey(id), notBefore(seen));
    if (!found.ok) return found;
    const { entries, skipped, after } = progressOf(found.row);
    const state = isDropped ? "dropping" : isReady ? "ready" : blocked ? "blocked" : "building";
    // After a drop, which may have happened since `seen`, `after` is a hidden key.
    const builtThrough = after === null || isHidden(after) ? undefined : after;
    const build = state === "building" && { builtThrough, paused: this.#options.shortage() };
    const status = { ...definitionOf(fieldIndex), state, entries, skipped, ...build } as const;
    return { ok: true, status: state === "blocked" ? { ...status, blocked } : status };
  }

  /** A read that is not local deletes an overdue key, so the build continues without a wait for the sweep. */
  async #blockOf(
    fieldIndex: FieldIndex,
    seen: Seen,
    { level }: ReadOptions,
  ): Promise<Result<Pick<IndexStatus, "blocked">>> {
    const { blocked, fields, paths, unique } = fieldIndex;
    if (blocked === undefined) return noBlock;
    const objects: JsonObject[] = [];
    for (const key of blockersOf(fieldIndex)) {
      const found = await this.#get(key, level === "local" ? notBefore(seen) : {});
      if (!found.ok) return found;
      if (found.row === null && this.#options.resumesBuilds()) return noBlock;
      objects.push((found.row && objectIn(found.row.value)) ?? {});
    }
    const uncomparable = fields[uncomparableFieldOf(objects[0] ?? {}, paths)];
    if (unique === true && blocked.holder === undefined && uncomparable !== undefined)
      return { ok: true, blocked: { ...blocked, uncomparable } };
    const [own = [], held = []] = objects.map((each) => tuplesOf(each, paths));
    const shared = own.filter(({ encoded }) => held.some((each) => each.encoded === encoded));
    const inexact = shared.some((each) => each.values.some(isInexact));
    return { ok: true, blocked: inexact ? { ...blocked, inexact } : blocked };
  }

  async #get(key: string, options: ReadOptions) {
    const found = await this.#options.read({ type: "get", key }, options);
    if (!found.ok) return found;
    const { answer, meta, revision } = found;
    assert(answer.type === "get", "a get has a result of its type");
    return { ok: true, row: answer.row, meta, revision } as const;
  }
}
