/**
 * An index has the stored state of an object, and a read shows the result of `migrate`. If the two differ in an indexed field,
 * the index would miss the object, so its reads reject. A kind whose `migrate` changes only other fields needs no migration.
 *
 *   1. The client reads a page of the index.
 *   2. It asks each shard for the states of older versions up to the revision of that page, and compares them. It remembers its
 *      place, so it compares each state once (`server/domains/indexes/store/older-states.ts`).
 *   3. If the node had to scan, it may have missed a state that was replaced after the page. So the client reads the page again.
 */

import type { PageCheck } from "../indexes/field-index.ts";
import type { IndexDefinition } from "../indexes/index-parameters.ts";
import type { Mismatch } from "../indexes/stored-fields.ts";
import { onBehalfOf } from "../keys/own-writes.ts";
import type { Reply } from "../requests/call.ts";
import { abortedBy } from "../requests/limit.ts";
import type { RequestPort } from "../requests/port.ts";
import { headerOf, jsonOf, notOfNode, revisionOf } from "../requests/reply.ts";
import { queryText, recencyParameters } from "../requests/request-parts.ts";
import { onAbort } from "../values/abort-listeners.ts";
import { entryOfJson, isJsonRow, type Entry } from "../values/entry.ts";
import { clusterHeader, keyspaceHeader, KvError } from "../values/error.ts";
import { shardOfRevision } from "../wire/shard-key.ts";
import type { Kind } from "./kind.ts";

interface Migration {
  readonly kind: Pick<Kind, "version">;
  readonly definition: IndexDefinition;
  readonly mismatchOf: (entry: Entry) => Promise<Mismatch | null>;
}

interface Place {
  /** At each revision from `from` to `through`, the index has had the migrated fields of all states. */
  readonly from: number;
  readonly through: number;
  /** A scan that has begun at this revision continues with this cursor. */
  readonly scan?: { readonly revision: number; readonly cursor: string };
}

/** The comparisons of one index on one shard. */
interface Progress {
  place: Place;
  /** The request in flight of each client. All its reads wait for that one. */
  readonly steps: Map<RequestPort, Promise<void>>;
}

const beginning: Place = { from: 0, through: 0 };

/** A node begins to track the states at the first request, and each node may get one. */
const triesMax = 16;

/** A program may make the index anew for each read. So its progress is kept by the origin of the client, by kind and by name. */
const known = new WeakMap<object, WeakMap<object, Map<string, Progress>>>();

export function migrationCheck(migration: Migration): PageCheck {
  const { kind, definition } = migration;
  return (port, read) => {
    const byKind = known.get(port.origin) ?? new WeakMap<object, Map<string, Progress>>();
    const byName = byKind.get(kind) ?? new Map<string, Progress>();
    known.set(port.origin, byKind.set(kind, byName));

    /** False if the page is older than a scan. */
    async function covers(reply: Reply, revision: number, signal: AbortSignal | undefined) {
      const ids = [clusterHeader, keyspaceHeader].map((name) => headerOf(reply, name));
      const name = [...ids, shardOfRevision(revision), ...definition.fields].join();
      const progress = byName.get(name) ?? { place: beginning, steps: new Map() };
      byName.set(name, progress);
      while (progress.place.through < revision)
        await unlessAborted(sharedStep(progress, { ...migration, port, revision }), signal);
      return progress.place.from <= revision;
    }

    return async (request, options) => {
      for (let tries = 0; tries < triesMax; tries++) {
        const reply = await read(request, options);
        const revisions = headerOf(reply, "x-kv-revisions")?.split(",") ?? [revisionOf(reply)];
        try {
          const all = revisions.map((each) => covers(reply, Number(each), options.signal));
          if (!(await Promise.all(all)).includes(false)) return reply;
        } catch (error) {
          // A node of 2.0.0 tracks no states.
          if (KvError.is(error, "not_found") && error.message.includes("no such path"))
            return reply;
          throw error;
        }
      }
      const detail = `older code writes ${definition.prefix} faster than this read can check its states; retry when all processes have the new code`;
      throw new KvError("overloaded", detail);
    };
  };
}

interface Step extends Migration {
  readonly port: RequestPort;
  /** The revision of a page. */
  readonly revision: number;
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

/** Compares one page of older states. Rejects with `conflict` if a stored state differs, and stays before that page. */
async function advance(progress: Progress, step: Step): Promise<void> {
  const { place } = progress;
  const { entries, revision, scannedAt, cursor } = await olderStatesAfter(place, step);
  const mismatches = await Promise.all(entries.map(step.mismatchOf));
  const at = mismatches.findIndex((each) => each !== null);
  const [key, mismatch] = [entries[at]?.key, mismatches[at]];
  if (mismatch && scannedAt !== undefined) {
    const detail = `${key} stores \`${mismatch.field}\` otherwise than it is read, so the index would miss it; ${mismatch.remedy}`;
    throw new KvError("conflict", detail, { field: "fields", key });
  }
  if (progress.place !== place) return;
  const [begun, from] = [place.scan?.revision ?? revision, Math.max(place.from, scannedAt ?? 0)];
  // Only a scan tells whether the state that differs is still stored.
  if (mismatch) progress.place = beginning;
  else if (cursor === undefined) progress.place = { from, through: begun };
  else progress.place = { ...place, from, scan: { revision: begun, cursor } };
}

async function olderStatesAfter({ through, scan }: Place, step: Step) {
  const minRevision = Math.max(step.revision, scan?.revision ?? 0);
  const recency = { level: "local", minRevision } as const;
  const query = queryText({
    prefix: step.definition.prefix,
    version: String(step.kind.version),
    since: String(through),
    cursor: scan?.cursor,
    ...recencyParameters(recency),
  });
  const reply = await step.port.read({ path: `/v1/indexes/older-states${query}` }, recency);
  const { rows, scannedAt, cursor } = jsonOf(reply);
  if (!Array.isArray(rows) || !rows.every(isJsonRow)) throw notOfNode();
  return {
    entries: rows.map((row) => entryOfJson(row)),
    scannedAt: typeof scannedAt === "number" ? scannedAt : undefined,
    cursor: typeof cursor === "string" ? cursor : undefined,
    revision: revisionOf(reply),
  };
}

function unlessAborted(work: Promise<void>, signal: AbortSignal | undefined): Promise<void> {
  if (signal === undefined) return work;
  return new Promise((resolve, reject) => {
    const abort = () => reject(abortedBy(signal));
    void work.then(resolve, reject).finally(onAbort(signal, abort));
    if (signal.aborted) abort();
  });
}
