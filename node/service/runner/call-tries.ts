/** Tries a due call, and stores what follows from the try: a later time, a further try, or the failure. */

import { KvError, type Client } from "../../../client/client.ts";
import {
  commitPlan,
  delayKey,
  indexKey,
  pendingCallOf,
  recordKey,
  replacingCall,
  type CallPlace,
  type CallPlan,
  type Fired,
  type PendingCall,
} from "../../../client/objects/call-rows.ts";
import type { AnyKind } from "../../../client/objects/kind.ts";
import type { ObjectHost } from "../../../client/objects/object-host.ts";
import { keyOfObject } from "../../../client/objects/object-run.ts";
import type { ObjectsInUse } from "../../../client/objects/objects-in-use.ts";
import { unreachable } from "../../../server/base/assert.ts";
import { retryMsDefault } from "../../../server/domains/jobs/state/job-rows.ts";
import { needsTrial, recordOf, type Trials } from "../guard/trials.ts";
import type { CallCounts } from "./call-counts.ts";
import { Deliveries } from "./deliveries.ts";
import type { DeliveryPauses } from "./delivery-pauses.ts";
import { firstErrorLine, type RunnerLog } from "./runner-log.ts";
import type { RunnerShard, TimeOfDay } from "./runner-shard.ts";

/**
 * A call waits for a process whose code can run it, such as during an upgrade. After the first time its record gets the error, and
 * after the second time from then on it fails. The age alone proves nothing, because an outage may have delayed the call.
 */
export const lackNoticeMs = 60_000;
const lackingMsMax = 3_600_000;
/** A call that is early moves by at least this time. */
const moveMsMin = 100;
/** A method that throws while its node stops may have caused the stop. Its next try waits until the node can be back. */
const stoppedPauseMs = 60_000;

export interface TriesOptions extends Pick<ObjectHost, "layout"> {
  readonly kv: Pick<Client, "get" | "list" | "txn">;
  readonly objects: Pick<ObjectsInUse, "fire">;
  readonly timeOfDay: TimeOfDay;
  readonly counts: CallCounts;
  readonly pauses: DeliveryPauses;
  readonly log: RunnerLog;
  /** Left out if no method can end the process. */
  readonly trials?: Pick<Trials, "run">;
}

export interface DueCall {
  /** Its index key. */
  readonly key: string;
  readonly place: CallPlace & { readonly at: number };
  /** Whether the node that had the duty before may have died of this call. */
  readonly isDoubted?: boolean;
  /** For a date: the lead of the log, which is no lateness. Default: 0. */
  readonly leadMs?: number;
}

/**
 * - `ended`: the index key is removed.
 * - `left`: the call is as it was, and this node can do nothing for it.
 * - `lost`: another node has run the call, or a method has cancelled it.
 * - `postponed`: the call is as it was, and may run in a moment. It has used none of its tries.
 */
export type Tried = "ended" | "left" | "lost" | "postponed";

export class CallTries {
  readonly #options: TriesOptions;
  readonly #begun = new Set<Promise<Tried>>();
  readonly #deliveries: Deliveries;
  #pauseMsMin = 0;

  constructor(options: TriesOptions) {
    this.#options = options;
    this.#deliveries = new Deliveries(options.kv, options.layout ?? (() => null));
  }

  /** The tries that have begun and not ended. */
  get begun(): readonly Promise<Tried>[] {
    return [...this.#begun];
  }

  /** Call it when the node begins to stop. */
  stop(): void {
    this.#pauseMsMin = stoppedPauseMs;
  }

  /** Never rejects. */
  run(kind: AnyKind, due: DueCall, shard: RunnerShard): Promise<Tried> {
    const tried = this.#try(kind, due, shard);
    this.#begun.add(tried);
    void tried.then(() => this.#begun.delete(tried));
    return tried;
  }

  async #try(kind: AnyKind, due: DueCall, shard: RunnerShard): Promise<Tried> {
    const { at, ...place } = due.place;
    try {
      const fired = await (place.type === "outgoing"
        ? this.#options.pauses.outside(() => this.#deliveries.run(kind, place))
        : this.#fire(kind, place, due.isDoubted === true));
      return fired === null ? "postponed" : await this.#settle(fired, due, shard);
    } catch (error) {
      const { log, timeOfDay } = this.#options;
      log.waiting(kind.name, error, timeOfDay.nowMs() - at);
      return "postponed";
    }
  }

  async #fire(kind: AnyKind, place: CallPlace, isDoubted: boolean): Promise<Fired> {
    const { objects, trials } = this.#options;
    try {
      const doubted = isDoubted && trials !== undefined ? await this.#callAt(place) : null;
      if (doubted === null || trials === undefined) return await objects.fire(kind, place);
      const call = { object: keyOfObject(place.kind, place.id), record: recordOf(doubted) };
      return await trials.run(call, () => objects.fire(kind, place));
    } catch (error) {
      if (!isDoubted && needsTrial(error)) return this.#fire(kind, place, true);
      // No method of this object can run, such as if a program has overwritten its state. That is no outage.
      if (!KvError.is(error, "undecodable", "bad_request")) throw error;
      const call = await this.#callAt(place);
      return call === null || call.isFailed
        ? { is: "gone" }
        : { is: "thrown", call, error, isFinal: false };
    }
  }

  async #callAt(place: CallPlace): Promise<PendingCall | null> {
    const record = await this.#options.kv.get(recordKey(place));
    return record === undefined ? null : pendingCallOf(record);
  }

  async #settle(fired: Fired, due: DueCall, shard: RunnerShard): Promise<Tried> {
    const { counts, kv, timeOfDay } = this.#options;
    const replica = shard.replica();
    const nowMs = Math.floor(replica?.nowMs ?? timeOfDay.nowMs());
    const leadMs = due.leadMs ?? 0;
    switch (fired.is) {
      case "done":
        counts.ran(due.place.kind, Math.max(0, nowMs - leadMs - due.place.at));
        return "ended";
      case "gone":
        return this.#checkIndex(due);
      case "early": {
        const key = delayKey(fired.call);
        const leftMs = replica === null ? (await kv.get(key))?.ttlMs : replica.remainingMs(key);
        const at = nowMs + Math.max(moveMsMin, leftMs ?? 0);
        return this.#commit(replacingCall(fired.call, { ...fired.call, at }));
      }
      case "lacking":
        return this.#lack(fired.call, firstErrorLine(fired.lack), { nowMs, leadMs });
      case "thrown":
        return this.#fail(fired.call, fired, nowMs);
      default:
        return unreachable(fired);
    }
  }

  async #lack(
    call: PendingCall,
    error: string,
    { nowMs, leadMs }: { readonly nowMs: number; readonly leadMs: number },
  ): Promise<Tried> {
    const isNoted = call.error === error;
    if (nowMs - leadMs - call.at < (isNoted ? lackingMsMax : lackNoticeMs)) return "left";
    if (isNoted) return this.#fail(call, { error, isFinal: true }, nowMs);
    const tried = await this.#commit(replacingCall(call, { ...call, at: nowMs, error }));
    if (tried === "ended") reportWait(this.#options, call, error);
    return tried;
  }

  async #fail(
    call: PendingCall,
    { error, isFinal }: { readonly error: unknown; readonly isFinal: boolean },
    nowMs: number,
  ): Promise<Tried> {
    const { counts, log } = this.#options;
    const attempt = (call.attempt ?? 0) + 1;
    const usualMs = isFinal ? undefined : retryMsDefault[attempt - 1];
    const pauseMs = usualMs === undefined ? undefined : Math.max(usualMs, this.#pauseMsMin);
    const next =
      pauseMs === undefined ? { at: nowMs, isFailed: true as const } : { at: nowMs + pauseMs };
    const plan = replacingCall(call, { ...call, ...next, attempt, error: firstErrorLine(error) });
    if ((await this.#commit(plan)) === "lost") return "lost";
    counts.threw(call.kind, pauseMs === undefined);
    const then =
      pauseMs === undefined ? "it is kept as failed" : `the next try is in ${pauseMs} ms`;
    log.failed(`try ${attempt} of ${labelOf(call)} has failed, and ${then}`, error);
    return "ended";
  }

  /** The try has found no due call. Deletes the index key if it does not match its record. */
  async #checkIndex({ key, place }: DueCall): Promise<Tried> {
    if ((await this.#options.kv.get(key)) === undefined) return "lost";
    const call = await this.#callAt(place);
    if (call !== null && indexKey(place, call) === key) return "postponed";
    const when = [{ key: recordKey(place), revision: call?.revision ?? 0 }];
    const tried = await this.#commit({ when, do: [{ op: "delete", key }] });
    return tried === "lost" ? "postponed" : tried;
  }

  async #commit(plan: CallPlan): Promise<Tried> {
    return (await commitPlan(this.#options.kv, plan)) === null ? "lost" : "ended";
  }
}

export interface WaitReporters {
  readonly counts: Pick<CallCounts, "waits">;
  readonly log: Pick<RunnerLog, "failed">;
}

/** Counts and logs a call whose record has got `error`, because no process has its code. */
export function reportWait({ counts, log }: WaitReporters, call: CallPlace, error: string): void {
  counts.waits(call.kind);
  log.failed(`${labelOf(call)} waits for other code`, error);
}

const labelOf = ({ kind, id, type, name }: CallPlace): string =>
  `the ${type} ${JSON.stringify(name)} of ${JSON.stringify(`${kind}/${id}`)}`;
