/**
 * Changes as they happen, each once and in order, over as many connections as it takes.
 *
 *   nodes ──▶ line-stream.ts ──▶ watch-place.ts ─┬─▶ watch.ts    changes, for the program
 *             JSON lines         no repetitions  └─▶ mirror.ts   a live copy in memory
 *
 *   1. `line-stream.ts` reads lines from one node. If the node is silent or the connection breaks, it
 *      connects again, to another node if there is one.
 *   2. `watch-place.ts` knows the last revision whose changes are all there. The next connection begins after
 *      that revision.
 *   3. One revision can have many changes, and a connection can break between them. The next one repeats the
 *      whole revision, so `watch-place.ts` counts its changes and skips those that were returned before.
 *   4. If no node remembers the changes after that revision, or if another cluster answers, the watch ends with
 *      `compacted`. A mirror then lists all keys again.
 *
 * A node merges the changes of several shards into one stream. Steps 2 and 3 then hold for each shard.
 *
 * A watch without `since` begins before the later writes of its client (`watch-start.ts`).
 */

import { parseJson } from "../wire/users-json.ts";
import { strictTextOf, textOf } from "../values/bytes.ts";
import { entryOfJson, isJsonRow, bytesOfJson, type Entry } from "../values/entry.ts";
import { badArgument, decoded, isOutage, KvError } from "../values/error.ts";
import { areRevisions } from "../keys/listing.ts";
import type { Change } from "./change.ts";
import { follow } from "./line-stream.ts";
import { inspectMethod, printed, valueFields } from "../values/print.ts";
import type { Requests } from "../requests/port.ts";
import { likelyShardOf } from "../requests/likely-shard.ts";
import { jsonOf, notOfNode } from "../requests/reply.ts";
import { queryText, selectionParameters, wellFormed } from "../requests/request-parts.ts";
import { stoppable } from "./stoppable.ts";
import { WatchPlaces, type ChangeJson } from "./watch-place.ts";
import type {
  OnlyShard,
  PendingWatch,
  StartResult,
  WatchStart,
  WatchStarts,
} from "./watch-start.ts";
import type { Selection } from "../values/selection.ts";

export type WatchSelection = (
  | { readonly key: string }
  | { readonly prefix?: string; readonly start?: string; readonly end?: string }
) & {
  /**
   * Begin after this revision, or after the `revisions` of a listing or a change. Default:
   * before the later writes of this client.
   */
  readonly since?: number | readonly number[] | undefined;
  /** Whether each change has the previous entry of the key. */
  readonly prev?: boolean;
  /** Ends the watch, as the signal in the options does. */
  readonly signal?: AbortSignal;
};

class WatchedChange implements Change {
  readonly type: "put" | "delete" | "expire";
  readonly key: string;
  readonly value: Uint8Array | undefined;
  readonly revision: number;
  readonly last: boolean;
  readonly contentType: string | undefined;
  readonly prev: Entry | undefined;
  readonly #revisions: readonly number[] | undefined;

  constructor(json: ChangeJson) {
    const { type, key, revision, last, contentType, prev } = json;
    this.type = type;
    this.key = key;
    this.value = type === "put" ? bytesOfJson(json) : undefined;
    this.revision = revision;
    this.last = last === true;
    this.contentType = contentType;
    this.prev = isJsonRow(prev) ? entryOfJson(prev) : undefined;
    this.#revisions = json.revisions;
  }

  get revisions(): readonly number[] {
    return this.#revisions ?? [this.last ? this.revision : this.revision - 1];
  }

  text(): string {
    return this.value === undefined ? "" : textOf(this.value);
  }

  json(): unknown {
    const { value = new Uint8Array() } = this;
    return decoded(this.key, () => parseJson(strictTextOf(value)));
  }

  toJSON(): object {
    const { type, key, value, revision, contentType, prev } = this;
    return {
      type,
      key,
      ...(value === undefined ? {} : valueFields(value)),
      revision,
      ...(contentType === undefined ? {} : { contentType }),
      ...(prev === undefined ? {} : { prev: prev.toJSON() }),
    };
  }

  [inspectMethod](_depth: unknown, options: unknown, inspect: unknown): string {
    return printed("WatchedChange", this.toJSON(), inspect, options);
  }
}

export interface WatchPort {
  readonly requests: Requests;
  readonly starts: WatchStarts;
  /** The shard of the client. */
  readonly onlyShard: OnlyShard;
  readonly isNodeReplaced?: () => boolean;
}

/**
 * Ends with an error: `compacted` if the nodes have forgotten the changes after `since`, `aborted` if one
 * of the signals aborts. Leaving the loop over it closes the connection. If a reload replaces the single node, the watch
 * ends without an error, because an uncaught error of the old code would end the development server.
 */
export function watch(
  port: WatchPort,
  selection: WatchSelection,
  outer: readonly AbortSignal[],
): AsyncGenerator<Change, void> {
  const since: unknown = selection.since;
  if (Array.isArray(since) && !areRevisions(since)) {
    throw badArgument(
      "`since` is a revision, or the `revisions` of a listing or a change",
      "since",
    );
  }
  // The program may change its list of revisions before the watch begins.
  const place = new WatchPlaces(selection.since);
  const { signal } = selection;
  return stoppable((stop) => {
    const signals = signal === undefined ? [...outer, stop] : [...outer, stop, signal];
    const start =
      since === undefined ? port.starts.add(pending(port, { selection, place, signals })) : null;
    stop.addEventListener("abort", () => start?.end());
    return changesOf(port, { selection, place, signals }, start);
  });
}

interface Watch {
  readonly selection: WatchSelection;
  readonly place: WatchPlaces;
  readonly signals: readonly AbortSignal[];
}

/** Stands for the first line of a connection that begins after a write which the watch must return. */
const tooLate = Symbol("too late");

async function* changesOf(
  { requests, isNodeReplaced }: WatchPort,
  { selection, place, signals }: Watch,
  start: WatchStart | null,
): AsyncGenerator<Change, void> {
  let started: StartResult | undefined;
  let isLate = false;
  // A later watch must throw, or a loop that starts it again would block the process.
  const wasOpen = !signals.some(({ aborted }) => aborted);
  const reader = {
    path: () => watchPath(selection, place),
    pin: place.pin,
    readsShards: true,
    begin: () => place.begin(),
    read: (json: Readonly<Record<string, unknown>>) => {
      if (isLate) return null;
      const change = place.next(json);
      if (start === null || started !== undefined) return change;
      started = start.connected();
      isLate = started.failure !== null || place.rewind(started.startRevisions);
      return isLate ? tooLate : change;
    },
  };
  try {
    for (; ; isLate = false) {
      for await (const changes of follow(requests, reader, signals)) {
        if (started?.failure) throw started.failure.error;
        if (isLate) break;
        for (const change of changes) {
          if (change !== tooLate) yield new WatchedChange(change);
          // `follow` throws the error.
          if (signals.some(({ aborted }) => aborted)) break;
        }
      }
    }
  } catch (error) {
    if (!(wasOpen && isNodeReplaced?.() && KvError.is(error, "aborted"))) throw error;
  } finally {
    start?.end();
  }
}

/** Fixes the start of a read that waits for the next change of a key, as that of a watch. */
export function startOfWait(port: WatchPort, key: string): WatchStart {
  const place = new WatchPlaces(undefined);
  return port.starts.add(pending(port, { selection: { key }, place, signals: [] }));
}

function pending(port: WatchPort, watched: Watch): PendingWatch {
  const { selection, signals } = watched;
  const shardOfKeys: OnlyShard = (layout) =>
    likelyShardOf({ path: watchPath(selection, { revision: undefined }) }, layout);
  return {
    signals,
    onlyShard: (layout) => port.onlyShard(layout) ?? shardOfKeys(layout),
    // A list needs no place among the watchers of a node. But a token may have only the right to watch.
    readStartRevision: (requests) =>
      revisionOfList(requests, watched).catch((error: unknown) => {
        if (isOutage(error)) throw error;
        return revisionOfWatch(requests, watched);
      }),
  };
}

async function revisionOfList(requests: Requests, { selection, place }: Watch): Promise<number> {
  const { key, ...range } = selection as Selection & { readonly key?: string };
  // No key lies between a key and the same key with the smallest character behind it.
  const keys = key === undefined ? selectionParameters(range) : { start: key, end: `${key}\u0001` };
  const path = `/v1/kv${queryText({ ...keys, keys: "true", limit: "1" })}`;
  const read = { method: "GET", write: false, repeatable: true } as const;
  const { revision } = jsonOf(await requests.ask({ ...read, path, pin: place.pin }));
  if (typeof revision !== "number") throw notOfNode();
  return revision;
}

async function revisionOfWatch(
  requests: Requests,
  { selection, place, signals }: Watch,
): Promise<number> {
  const reader = {
    path: () => watchPath(selection, { revision: undefined }),
    pin: place.pin,
    read: ({ revision }: Readonly<Record<string, unknown>>) => Number(revision),
  };
  for await (const [revision] of follow(requests, reader, signals)) {
    if (revision !== undefined) return revision;
  }
  throw notOfNode();
}

export function watchPath(
  selection: Selection & Omit<WatchSelection, keyof Selection>,
  place: Pick<WatchPlaces, "revision">,
): string {
  const { since: _since, signal: _signal, prev, ...range } = selection;
  const parameters = new URLSearchParams();
  for (const [name, value] of Object.entries(range)) {
    if (value !== undefined) parameters.set(name, wellFormed(value, name));
  }
  if (prev === true) parameters.set("prev", "true");
  if (place.revision !== undefined) parameters.set("since", String(place.revision));
  return `/v1/watch?${parameters.toString()}`;
}
