/**
 * Keeps a call that ends its process from ending one node after the other. Only the dead node can know the cause (`method-note.ts`),
 * and it may never return. So a call that a dead node may have run is *doubted*, and runs again, but *on trial*:
 *
 *   1. The node writes its id into the key `KIND///trial.{KIND/ID}/HASH`. While that key exists, other nodes postpone the call.
 *   2. The node writes its note, runs the call, and deletes the key.
 *   3. If the process ends instead, the next start stores the *verdict*: "fatal" in the key of the call that the note names.
 *      That call then fails on every node without a run. The other keys of the node are deleted.
 *
 * The first death cannot be the last one. The other nodes could tell it from a lost machine only if every call wrote to the log
 * before it ran, and a call must go on after the loss of a machine.
 *
 * After a change of the leader, the first overdue alarms and messages of each kind and shard are doubted (`../runner/duty.ts`).
 * A trial costs two writes. Other calls cost nothing more.
 */

import { createHash } from "node:crypto";
import type { Client } from "../../../client/client.ts";
import {
  callError,
  postponedError,
  PostponedRun,
  withOutcome,
} from "../../../client/objects/call-error.ts";
import { callsPrefix, commitPlan, recordKey } from "../../../client/objects/call-rows.ts";
import type { PendingCall } from "../../../client/objects/call-rows.ts";
import type { OnceCall } from "../../../client/objects/object-host.ts";
import { isPassing, KvError } from "../../../client/values/error.ts";
import type { RunNote } from "./method-note.ts";

/** The time for which the nodes remember a call that was ended, or that has ended its process. */
export const suspicionMs = 600_000;
/** Maximum time for which a call waits for the verdict of a node that has died during its trial. */
const verdictWaitMs = 30_000;
const fatal = '"fatal"';
const contentType = "application/json";

export interface TrialsOptions {
  readonly kv: Pick<Client, "get" | "list" | "txn">;
  readonly nodeId: () => number;
  readonly note: () => RunNote | null;
}

export interface DoubtedCall {
  /** The key of the object. */
  readonly object: string;
  /** Names the call on every node. Each try of a pending call has another name. */
  readonly record: string;
}

export const recordOf = (call: PendingCall): string => `${recordKey(call)} ${call.revision}`;

export const recordOfOnce = ({ fingerprint, key }: OnceCall): string => `${fingerprint} ${key}`;

/** After another error of a lock, the call runs without it. A standby or a full disk takes no write, and the call may need none. */
export const isOutage = (error: unknown): boolean =>
  !KvError.is(error) || isPassing(error) || error.code === "aborted";

const trialPrefix = (kind: string): string => `${callsPrefix(kind)}trial.`;

/** It has the shard key of the object, so that a trial needs no other shard. */
function trialKey({ object, record }: DoubtedCall): string {
  const [kind = ""] = object.split("/", 1);
  return `${trialPrefix(kind)}{${object}}/${createHash("sha256").update(record).digest("hex")}`;
}

class TrialNeeded extends PostponedRun {}

/** The guard throws it in place of a run, because the runner does not read the records of its calls. */
export const trialNeededError = (): KvError =>
  callError(
    "overloaded",
    "the last try has ended its process, so this try needs a trial",
    new TrialNeeded("the run was postponed"),
  );

export const needsTrial = (error: unknown): boolean =>
  KvError.is(error, "overloaded") && error.cause instanceof TrialNeeded;

export class Trials {
  readonly #options: TrialsOptions;
  /** The calls that are on trial in this process, by their `record`. */
  readonly #open = new Map<string, { readonly key: string; isFatal: boolean }>();

  constructor(options: TrialsOptions) {
    this.#options = options;
  }

  /** Undefined if the call is not on trial in this process. */
  find(record: string): { readonly isFatal: boolean } | undefined {
    return this.#open.get(record);
  }

  /** Rejects with `overloaded` if the call is on trial already. If the verdict is "fatal", the guard fails the call within `run`. */
  async run<T>(call: DoubtedCall, run: () => Promise<T>): Promise<T> {
    if (this.#open.has(call.record)) throw onTrialError(call);
    const trial = { key: trialKey(call), isFatal: false };
    this.#open.set(call.record, trial);
    let begun: number | "fatal" | null = null;
    try {
      begun = await this.#begin(trial.key, call);
      trial.isFatal = begun === "fatal";
      return await run();
    } finally {
      this.#open.delete(call.record);
      // If that fails, the key expires.
      if (typeof begun === "number") void this.#end(trial.key, begun).catch(() => null);
    }
  }

  /** Stores the verdicts on the trials of the last process. Never rejects. */
  async report(kinds: readonly string[], stopping: AbortSignal): Promise<void> {
    while (!stopping.aborted) {
      try {
        return await this.#report(kinds);
      } catch (error) {
        // The client has paused between its tries.
        if (!KvError.is(error) || !isPassing(error)) return;
      }
    }
  }

  async #report(kinds: readonly string[]): Promise<void> {
    const { kv, nodeId } = this.#options;
    const note = this.#options.note();
    if (note?.isLeftOver !== true) return;
    const { object = null, record = null } = note.fatal ?? {};
    if (object !== null && record !== null) {
      const key = trialKey({ object, record });
      const verdict = { op: "put", key, value: fatal, contentType, ttl: suspicionMs } as const;
      await commitPlan(kv, { when: [], do: [verdict] });
    }
    // Otherwise the next start would name this run again, whatever has ended the process.
    note.create();
    for (const kind of kinds) {
      for await (const entry of kv.list({ prefix: trialPrefix(kind) })) {
        const isOpen = [...this.#open.values()].some(({ key }) => key === entry.key);
        if (entry.text() === String(nodeId()) && !isOpen)
          await this.#end(entry.key, entry.revision);
      }
    }
  }

  /** Resolves to the revision of the key, or to null if the key cannot be written. */
  async #begin(key: string, call: DoubtedCall): Promise<number | "fatal" | null> {
    const { kv, nodeId, note } = this.#options;
    const value = String(nodeId());
    note()?.create();
    try {
      const entry = await kv.get(key);
      if (entry?.text() === fatal) return "fatal";
      if (entry === undefined || entry.text() === value) {
        const revision = await commitPlan(kv, {
          when: [{ key, revision: entry?.revision ?? 0 }],
          do: [{ op: "put", key, value, contentType, ttl: verdictWaitMs }],
        });
        if (revision !== null) return revision;
      }
    } catch (error) {
      return isOutage(error) ? withOutcome("not_applied")(error) : null;
    }
    throw onTrialError(call);
  }

  #end(key: string, revision: number): Promise<unknown> {
    return commitPlan(this.#options.kv, { when: [{ key, revision }], do: [{ op: "delete", key }] });
  }
}

const onTrialError = ({ object }: DoubtedCall): KvError =>
  postponedError(
    `this call of ${JSON.stringify(object)} runs already, or its node has died and not restarted yet; try again later`,
  );
