/**
 * Makes the parts of a keyspace so that they are a consistent cut (`client/objects/cut.ts`):
 *
 *   1. Every member pauses its deliveries between the shards of the keyspace, and ends the deliveries in flight.
 *   2. The window begins, all parts begin, and the window ends.
 *   3. The members continue their deliveries.
 *   4. The steps of the window say whether the cut is consistent. If it may not be, all of this is tried again.
 *   5. The parts are finished.
 *
 * Only step 4 decides. The pause makes its success likely, but proves nothing: a member may restart,
 * and a client that discards a message takes the steps of a delivery too.
 *
 * A pause lasts as long as its request. So it ends if this node dies, and also after the time that the member allows.
 */

import { KvError, type Client } from "../../client/client.ts";
import { isEveryCutConsistent } from "../../client/objects/cut.ts";
import type { Clock } from "../../server/ports.ts";
import type { NodeId } from "../../server/raft/entry.ts";
import type { RelayedAnswer } from "../../server/replica/relay/relay.ts";
import type { BegunBackup } from "../../server/replica/requests/backups.ts";
import type { BackupBody } from "../../server/store/backup.ts";
import type { Failure, Result } from "../../server/store/failure.ts";
import type { NodeObjects } from "../running/server-options.ts";
import { CutWindow } from "./cut-window.ts";
import type { NodeRequests } from "./node-requests.ts";
import type { PartSource } from "./shard-parts.ts";

export const pauseTarget = "/delivery-pause";

/** Maximum wait for the members to end their deliveries in flight. It doubles with each of the four tries. */
const [drainMsFirst, drainMsLast] = [1_000, 8_000];

export interface KeyspaceCutOptions {
  readonly clock: Clock;
  readonly requests: NodeRequests;
  /** The other members of the cluster. Null on a standby, which cannot pause its source. */
  readonly others: () => readonly NodeId[] | null;
  readonly objects: () => NodeObjects;
  /** Makes a client of this node with all rights. */
  readonly connect: () => Client;
}

/** The failure of a part names its shard. */
type OfShards<T> = ({ readonly ok: true } & T) | (Failure & { readonly shard: number });

export type KeyspaceParts = OfShards<{
  readonly parts: readonly BackupBody[];
  /** False if the parts may be no consistent cut. */
  readonly isConsistent: boolean;
}>;

type BegunParts = OfShards<{ readonly parts: readonly BegunBackup[] }>;
type BegunCut = BegunParts & { readonly isConsistent: boolean };

export class KeyspaceCut {
  readonly #options: KeyspaceCutOptions;

  constructor(options: KeyspaceCutOptions) {
    this.#options = options;
  }

  /** `sources` has one entry for each shard. */
  async make(keyspace: string, sources: readonly PartSource[]): Promise<KeyspaceParts> {
    // If a part cannot be finished, all parts begin again, and its source passes over that node.
    for (;;) {
      const begun = await this.#beginCut(keyspace, sources);
      if (!begun.ok) return begun;
      const parts = await finishAll(begun.parts);
      if (parts !== null) return { ok: true, parts, isConsistent: begun.isConsistent };
    }
  }

  async #beginCut(keyspace: string, sources: readonly PartSource[]): Promise<BegunCut> {
    if (sources.length === 1 || this.#options.others() === null)
      return { ...(await beginAll(sources)), isConsistent: sources.length === 1 };
    for (let drainMs = drainMsFirst; ; drainMs *= 2) {
      const begun = await this.#tryCut(keyspace, sources, drainMs);
      if (!begun.ok || begun.isConsistent || drainMs >= drainMsLast) return begun;
      cancelAll(begun.parts);
    }
  }

  async #tryCut(
    keyspace: string,
    sources: readonly PartSource[],
    drainMs: number,
  ): Promise<BegunCut> {
    const pause = new AbortController();
    const kv = this.#options.connect();
    try {
      const shards = await kv.keyspace(keyspace).shards().catch(nullIfFailed);
      const window = shards && new CutWindow(shards, "");
      await this.#pauseAll(keyspace, drainMs, pause.signal);
      const start = await window?.revisions().catch(nullIfFailed);
      // If a shard does not serve, its part has the better explanation.
      const begun = await beginAll(sources);
      if (!begun.ok || !window || !start) return { ...begun, isConsistent: false };
      try {
        const end = await window.revisions();
        pause.abort();
        return { ...begun, isConsistent: isEveryCutConsistent(await window.steps(start, end)) };
      } catch (error) {
        if (KvError.is(error)) return { ...begun, isConsistent: false };
        cancelAll(begun.parts);
        throw error;
      }
    } finally {
      pause.abort();
      kv.close();
    }
  }

  /** Resolves when no member has a delivery in flight, or after `drainMs`. */
  async #pauseAll(keyspace: string, drainMs: number, signal: AbortSignal): Promise<void> {
    const { clock, others, requests } = this.#options;
    const paused = (others() ?? []).map((id) =>
      requests.post(id, pauseTarget, { keyspace }, signal),
    );
    const late = Promise.withResolvers<void>();
    const timer = clock.after(drainMs, late.resolve);
    await Promise.race([Promise.all([...paused, this.#pauseHere(keyspace, signal)]), late.promise]);
    timer.cancel();
  }

  async #pauseHere(keyspace: string, signal: AbortSignal): Promise<void> {
    const objects = this.#options.objects();
    if (objects.keyspace === keyspace) await objects.pauses?.pause(signal);
  }

  /** Responds to `pauseTarget`. The body is empty and has no end, so that `signal` aborts when the caller is gone. */
  async answerPause(keyspace: string, signal: AbortSignal): Promise<RelayedAnswer> {
    await this.#pauseHere(keyspace, signal);
    return { status: 200, headers: {}, body: new ReadableStream() };
  }
}

function nullIfFailed(error: unknown): null {
  if (!KvError.is(error)) throw error;
  return null;
}

function cancelAll(parts: readonly BegunBackup[]): void {
  for (const part of parts) part.cancel();
}

/** Begins all parts or none. The first shard begins alone, so that two backups do not hold parts that the other one waits for. */
async function beginAll(sources: readonly PartSource[]): Promise<BegunParts> {
  const results: Result<BegunBackup>[] = [];
  for (const together of [sources.slice(0, 1), sources.slice(1)]) {
    const settled = await Promise.allSettled(together.map((begin) => begin()));
    results.push(...settled.flatMap((each) => (each.status === "fulfilled" ? [each.value] : [])));
    const thrown = settled.find((each) => each.status === "rejected");
    const failure = results.find((each) => !each.ok);
    if (thrown === undefined && failure === undefined) continue;
    cancelAll(results.filter((each) => each.ok));
    if (thrown !== undefined) throw thrown.reason;
    if (failure !== undefined) return { ...failure, shard: results.indexOf(failure) };
  }
  return { ok: true, parts: results.filter((each) => each.ok) };
}

/** Finishes all parts, or cancels all and resolves to null. */
async function finishAll(parts: readonly BegunBackup[]): Promise<BackupBody[] | null> {
  const made: BackupBody[] = [];
  try {
    for (const part of parts) {
      const result = await part.finish();
      if (!result.ok) return null;
      made.push(result);
    }
    return made;
  } finally {
    if (made.length < parts.length) cancelAll(parts);
  }
}
