/**
 * An index has the stored state of an object, and a read shows the result of `migrate`. If the two differ in an indexed field,
 * the index would miss the object, so its reads reject. A kind whose `migrate` changes only other fields needs no migration.
 *
 *   1. The client reads a page of the index.
 *   2. It asks each shard for the states of older versions up to the revision of that page, and compares them. It remembers its
 *      place, so after one scan it compares only later writes (`server/domains/indexes/store/older-states.ts`).
 *   3. A scan may miss a state that was replaced after the page. So after a scan, the client reads the page again.
 *
 * If `migrate` has read the clock for a state, its next result may differ. The client compares such a *timed* state before each page.
 */

import type { IndexPort, PageCheck } from "../indexes/field-index.ts";
import type { IndexDefinition } from "../indexes/index-parameters.ts";
import { onBehalfOf } from "../keys/own-writes.ts";
import type { Reply } from "../requests/call.ts";
import { abortedBy } from "../requests/limit.ts";
import type { RequestPort } from "../requests/port.ts";
import { headerOf, isUnknownRoute, jsonOf, notOfNode, revisionOf } from "../requests/reply.ts";
import { queryText, recencyParameters } from "../requests/request-parts.ts";
import { onAbort } from "../values/abort-listeners.ts";
import { entryOfJson, isJsonRow, type Entry } from "../values/entry.ts";
import { keyspaceHeader, KvError } from "../values/error.ts";
import { shardOfRevision } from "../wire/shard-key.ts";
import type { Kind } from "./kind.ts";

interface Migration {
  readonly kind: Pick<Kind, "version">;
  readonly definition: IndexDefinition;
  /** Rejects with `conflict` if the index has other fields than a read of the state shows. True if `migrate` has read the clock. */
  readonly compare: (entry: Entry) => Promise<boolean>;
}

interface Place {
  /** At each revision from `from` to `through`, the index has had the migrated fields of all states. */
  readonly from: number;
  readonly through: number;
  /** The scan has not reached the states after this cursor, so that does not hold for them yet. */
  readonly cursor?: string | undefined;
}

/** The comparisons of one index on one shard. */
interface Progress {
  place: Place;
  /** The number of scans that have begun. */
  scans: number;
  /** The `trackedSinceMs` of each node that has responded. */
  readonly trackers: Set<unknown>;
  /** The revisions of the timed states, by key. */
  readonly timed: Map<string, number>;
  /** The latest comparison of the timed states by each client. */
  readonly repeats: Map<RequestPort, { readonly done: Promise<void>; hasBegun: boolean }>;
  /** The request in flight of each client. All its reads wait for that one. */
  readonly steps: Map<RequestPort, Promise<void>>;
}

const beginning: Place = { from: 0, through: 0 };

/** The scans during one read. The first request to each node begins one, and a cluster has at most seven voters. */
const scansMax = 10;
const timedMax = 1_000;

/** A program may make the index anew for each read. So its progress is kept by the origin of the client, by kind and by name. */
const known = new WeakMap<object, WeakMap<object, Map<string, Progress>>>();

function progressOf({ port, kind, definition, revision }: Step, reply: Reply): Progress {
  const byKind = known.get(port.origin) ?? new WeakMap<object, Map<string, Progress>>();
  const byName = byKind.get(kind) ?? new Map<string, Progress>();
  known.set(port.origin, byKind.set(kind, byName));
  const shard = [headerOf(reply, keyspaceHeader), shardOfRevision(revision)];
  const name = [...shard, ...definition.fields].join();
  if (!byName.has(name))
    byName.set(name, {
      place: beginning,
      scans: 0,
      trackers: new Set(),
      timed: new Map(),
      repeats: new Map(),
      steps: new Map(),
    });
  return byName.get(name) as Progress;
}

export const migrationCheck =
  (migration: Migration): PageCheck =>
  (port, read) =>
  async (request, options) => {
    for (let tries = 0; tries <= scansMax; tries++) {
      const reply = await read(request, options);
      const revisions = headerOf(reply, "x-kv-revisions")?.split(",") ?? [revisionOf(reply)];
      const checks = revisions.map(async (revision) => {
        const step = { ...migration, port, revision: Number(revision) };
        const progress = progressOf(step, reply);
        // Only the first response tells the keyspace and the shards.
        const isEarly = tries === 0 && progress.timed.size > 0;
        if (isEarly) await unlessAborted(sharedRepeat(progress, step), options.signal);
        return (await covers(progress, step, options.signal)) && !isEarly;
      });
      try {
        if (!(await Promise.all(checks)).includes(false)) return reply;
      } catch (error) {
        // A node of 2.0.0 tracks no states.
        if (isUnknownRoute(error)) return reply;
        throw error;
      }
    }
    throw fallenBehind(migration);
  };

function fallenBehind({ definition: { prefix, fields } }: Migration): KvError {
  const cause = "older code writes them faster than this client reads them, or the node is behind";
  const advice = `retry when all processes have the new code, or, if \`migrate\` keeps these fields, give the kind the option finalFields: ${JSON.stringify(fields)}`;
  return new KvError(
    "overloaded",
    `the older states of ${prefix} are not checked, because ${cause}; ${advice}`,
  );
}

interface Step extends Migration {
  readonly port: IndexPort;
  /** The revision of a page of the index. */
  readonly revision: number;
}

/** Reads share only a comparison that has not begun, because an earlier one may have seen an earlier time. */
function sharedRepeat(progress: Progress, step: Step): Promise<void> {
  const last = progress.repeats.get(step.port);
  if (last?.hasBegun === false) return last.done;
  const begin = (): Promise<void> => {
    repeat.hasBegun = true;
    return onBehalfOf(undefined, () => compareTimed(progress, step)).finally(() => {
      if (progress.repeats.get(step.port) === repeat) progress.repeats.delete(step.port);
    });
  };
  const repeat = { hasBegun: false, done: Promise.allSettled([last?.done]).then(begin) };
  progress.repeats.set(step.port, repeat);
  return repeat.done;
}

async function compareTimed({ timed }: Progress, step: Step): Promise<void> {
  const keys = [...timed.keys()];
  const entries = await step.port.keys.getMany(keys, {});
  const checks = keys.map(async (key, at) => {
    const isTimed = entries[at] !== undefined && (await step.compare(entries[at]));
    // Another read may have met a later write of older code.
    if (!isTimed && (timed.get(key) ?? 0) <= step.revision) timed.delete(key);
  });
  await Promise.all(checks);
}

async function compareFirst({ timed }: Progress, step: Step, entry: Entry): Promise<void> {
  if (!(await step.compare(entry))) return;
  const { key, revision } = entry;
  if (timed.has(key) || timed.size < timedMax)
    return void timed.set(key, Math.max(revision, timed.get(key) ?? 0));
  const { prefix, fields } = step.definition;
  const advice = `when all processes have the new code, call objects(kind).migrateAll(), or, if \`migrate\` keeps these fields, give the kind the option finalFields: ${JSON.stringify(fields)}`;
  const detail = `\`migrate\` reads the clock for more than ${timedMax} states of ${prefix}, so the index could miss them later; ${advice}`;
  throw new KvError("conflict", detail, { field: "fields", key });
}

/** False if the page is older than a scan. Each page costs a request, because only a response tells of a restart. */
async function covers(progress: Progress, step: Step, signal: AbortSignal | undefined) {
  const { scans } = progress;
  do {
    if (progress.scans > scans + scansMax) throw fallenBehind(step);
    await unlessAborted(sharedStep(progress, step), signal);
  } while (progress.place.through < step.revision || progress.place.cursor !== undefined);
  return progress.place.from <= step.revision;
}

function sharedStep(progress: Progress, step: Step): Promise<void> {
  const running =
    progress.steps.get(step.port) ??
    // The reads of a comparison decide nothing in a transaction.
    onBehalfOf(undefined, () => advance(progress, step)).finally(() =>
      progress.steps.delete(step.port),
    );
  progress.steps.set(step.port, running);
  return running;
}

/** Compares one response. If a stored state differs, it rejects, and the scan stays before that page. */
async function advance(progress: Progress, step: Step): Promise<void> {
  const { place, trackers } = progress;
  const page = await olderStatesAfter(place, step).catch((error: unknown) => {
    // No node may ever reach the revision of the place again.
    if (KvError.is(error, "stale")) progress.place = beginning;
    throw error;
  });
  const [ofWrites, ofRows] = await Promise.allSettled(
    [page.writes ?? [], page.rows].map((entries) =>
      Promise.all(entries.map((entry) => compareFirst(progress, step, entry))),
    ),
  );
  if (progress.place !== place) return;
  const isFirst = page.writes === undefined;
  // Only a new scan tells whether a written state that differs is still stored.
  const isLost = !isFirst && (ofWrites?.status === "rejected" || !trackers.has(page.tracker));
  trackers.add(page.tracker);
  progress.scans += Number(isFirst);
  const before = isFirst ? beginning : place;
  const from = Math.max(before.from, page.scannedAt);
  const through = Math.max(before.through, page.revision);
  if (ofRows?.status === "rejected") {
    progress.place = isFirst || isLost ? beginning : { from, through, cursor: place.cursor };
    throw ofRows.reason;
  }
  progress.place = isLost ? beginning : { from, through, cursor: page.cursor };
}

async function olderStatesAfter({ through, cursor }: Place, step: Step) {
  // A page of a scan must not be older than the compared writes.
  const minRevision = Math.max(step.revision, cursor === undefined ? 0 : through);
  const recency = { level: "local", minRevision } as const;
  const query = queryText({
    prefix: step.definition.prefix,
    version: String(step.kind.version),
    since: String(through),
    cursor,
    ...recencyParameters(recency),
  });
  const reply = await step.port.read({ path: `/v1/indexes/older-states${query}` }, recency);
  const json = jsonOf(reply);
  return {
    writes: json["writes"] === undefined ? undefined : entriesIn(json["writes"]),
    revision: revisionOf(reply),
    rows: entriesIn(json["rows"]),
    scannedAt: Number(json["scannedAt"] ?? 0),
    cursor: typeof json["cursor"] === "string" ? json["cursor"] : undefined,
    tracker: json["trackedSinceMs"],
  };
}

function entriesIn(rows: unknown): Entry[] {
  if (!Array.isArray(rows) || !rows.every(isJsonRow)) throw notOfNode();
  return rows.map((row) => entryOfJson(row));
}

function unlessAborted(work: Promise<void>, signal: AbortSignal | undefined): Promise<void> {
  if (signal === undefined) return work;
  return new Promise((resolve, reject) => {
    const abort = () => reject(abortedBy(signal));
    void work.then(resolve, reject).finally(onAbort(signal, abort));
    if (signal.aborted) abort();
  });
}
