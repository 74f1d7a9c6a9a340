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
 */

import { strictTextOf, textOf } from "../values/bytes.ts";
import { entryOfJson, isJsonRow, bytesOfJson, type Entry } from "../values/entry.ts";
import { decoded } from "../values/error.ts";
import { follow } from "./line-stream.ts";
import { inspectMethod, printed, valueFields } from "../values/print.ts";
import type { RequestLoop } from "../requests/request-loop.ts";
import { wellFormed } from "../requests/request-parts.ts";
import { stoppable } from "./stoppable.ts";
import { WatchPlace, type ChangeJson } from "./watch-place.ts";
import type { Selection } from "../values/selection.ts";

export type WatchSelection = (
  | { readonly key: string }
  | { readonly prefix?: string; readonly start?: string; readonly end?: string }
) & {
  /** Begin after this revision. Default: with the changes from now on. */
  readonly since?: number;
  /** Whether each change has the previous entry of the key. */
  readonly prev?: boolean;
  /** Ends the watch, as the signal in the options does. */
  readonly signal?: AbortSignal;
};

export class Change {
  readonly type: "put" | "delete" | "expire";
  readonly key: string;
  /** The new value. Undefined unless `type` is `put`. */
  readonly value: Uint8Array | undefined;
  readonly revision: number;
  /**
   * Whether the watch has no more changes of this revision. Writes of a transaction, and writes that shared a
   * request, have one revision. A watch can begin after `revision` without a gap only if this is true.
   */
  readonly last: boolean;
  readonly contentType: string | undefined;
  /** The previous entry, if the watch was started with `prev` and there was one. */
  readonly prev: Entry | undefined;

  constructor(json: ChangeJson) {
    const { type, key, revision, last, contentType, prev } = json;
    this.type = type;
    this.key = key;
    this.value = type === "put" ? bytesOfJson(json) : undefined;
    this.revision = revision;
    this.last = last === true;
    this.contentType = contentType;
    this.prev = isJsonRow(prev) ? entryOfJson(prev) : undefined;
  }

  /** The value as text. Empty if there is no value. */
  text(): string {
    return this.value === undefined ? "" : textOf(this.value);
  }

  /** The value as JSON. Throws `undecodable` if there is no value, or if it is not JSON. */
  json(): unknown {
    const { value = new Uint8Array() } = this;
    return decoded(this.key, () => JSON.parse(strictTextOf(value)) as unknown);
  }

  /** The change as the nodes send it, without `last`. A value that is not UTF-8 is in `valueBase64`. */
  toJSON(): object {
    const { type, key, value, revision, contentType, prev } = this;
    return {
      ...{ type, key, ...(value === undefined ? {} : valueFields(value)), revision },
      ...(contentType === undefined ? {} : { contentType }),
      ...(prev === undefined ? {} : { prev: prev.toJSON() }),
    };
  }

  [inspectMethod](_depth: unknown, options: unknown, inspect: unknown): string {
    return printed("Change", this.toJSON(), inspect, options);
  }
}

/**
 * Ends only with an error: `compacted` if the nodes have forgotten the changes after `since`, `aborted` if one
 * of the signals aborts. Leaving the loop over it closes the connection.
 */
export const watch = (
  requests: RequestLoop,
  selection: WatchSelection,
  outer: readonly AbortSignal[],
): AsyncGenerator<Change, void> =>
  stoppable((stop) => changesOf(requests, selection, [...outer, stop]));

async function* changesOf(
  requests: RequestLoop,
  selection: WatchSelection,
  outer: readonly AbortSignal[],
): AsyncGenerator<Change, void> {
  const { signal } = selection;
  const signals = signal === undefined ? outer : [...outer, signal];
  const place = new WatchPlace(selection.since);
  const reader = {
    path: () => watchPath(selection, place),
    pin: place.pin,
    begin: () => place.begin(),
    read: (json: Readonly<Record<string, unknown>>) => place.next(json),
  };
  for await (const changes of follow(requests, reader, signals)) {
    for (const change of changes) {
      yield new Change(change);
      // `follow` throws the error.
      if (signals.some(({ aborted }) => aborted)) break;
    }
  }
}

export function watchPath(
  selection: Selection & Omit<WatchSelection, keyof Selection>,
  place: WatchPlace,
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
