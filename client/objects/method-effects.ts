/**
 * The *effects* of one run of a method: its alarms, messages and jobs, and the deletion or expiry of its object. They are only
 * noted here. `object-run.ts` keeps them if the method returns, and they go into the transaction that stores the state.
 *
 * A transaction has one shard key. A message or a job with that of the sender is written where it belongs. Any other one
 * becomes an `outgoing` call of the sender, which `delivery.ts` moves later.
 */

import { stringifyJson } from "../wire/users-json.ts";
import type { AnyOperation } from "../keys/transaction.ts";
import { shardKeyOfPrefix, type ShardLayout } from "../wire/shard-key.ts";
import { callError } from "./call-error.ts";
import { deletionPlace, isUnreadableCall, recordKey } from "./call-rows.ts";
import type { CallChange, CallPlace, JobTarget, PendingCall, StoredCall } from "./call-rows.ts";
import { accepts } from "./checked-arguments.ts";
import { dueAfter, EffectInputs } from "./effect-inputs.ts";
import type { AlarmTime, PendingAlarm, Self, AnyKind } from "./kind.ts";
import type { NotedReads } from "./noted-reads.ts";
import type { ObjectHost } from "./object-host.ts";
import { additionOfTarget, jobNameStart } from "./outgoing-jobs.ts";

/** Each alarm that a call reads is a condition of its transaction, which has at most 128. */
const alarmsPerCallMax = 100;
/** An alarm counts alike whether it replaces another one or not, so that a method does not fail only on some data. */
const alarmWrites = 4;
const jobWrites = 2;
const messageNameBytes = 16;

/** The change of one pending call. `before` is the stored call, whatever earlier calls of the batch have done. */
export interface CallEffect extends CallChange {
  readonly place: CallPlace;
}

/** The object whose method runs. */
export interface EffectScope {
  readonly kind: AnyKind;
  readonly id: string;
  /** The revision of the stored state. 0 if the object has no state. */
  readonly revision: number;
  readonly nowMs: number;
  /** See `ObjectData`. */
  readonly leadMs: number;
  readonly layout: ShardLayout | null;
  readonly reads: NotedReads;
  /** The effects of the earlier calls of the batch, by the key of the record. */
  readonly kept: ReadonlyMap<string, CallEffect>;
  readonly randomBytes: (count: number) => Uint8Array;
  readonly kindNamed: ObjectHost["kindNamed"] | undefined;
}

type Members = Pick<Self<object>, "alarms" | "send" | "addJob" | "delete" | "expire">;

/** The members of `self` that have effects. `effects` is asked at each use, so a method that uses none costs little. */
export const effectMembers = (effects: (member: string) => MethodEffects): Members => ({
  alarms: {
    set: (name: string, time: AlarmTime, method: string, ...args: unknown[]) =>
      effects("alarms.set").setAlarm(name, time, { method, args }),
    get: (name) => effects("alarms.get").alarm(name),
    delete: (name) => effects("alarms.delete").deleteAlarm(name),
  },
  send: (kind, id, options) =>
    effects("send").sending({ kind, id, options }, () => effects("send")) as never,
  addJob: (queue, value, options) => effects("addJob").addJob(queue, value, options),
  delete: () => effects("delete").delete(),
  expire: (delay) => effects("expire").expire(delay),
});

export class MethodEffects {
  /** By the key of the record. */
  readonly calls = new Map<string, CallEffect>();
  readonly jobs: AnyOperation<string>[] = [];
  readonly #scope: EffectScope;
  /** Such as `show.hold`. */
  readonly #method: string;
  readonly #alarmNames = new Set<string>();
  /** The removal of the pending call that runs. */
  #removal: CallEffect | null = null;
  #isDeleting = false;
  #characters = 0;

  constructor(scope: EffectScope, method: string) {
    this.#scope = scope;
    this.#method = method;
  }

  get isDeleting(): boolean {
    return this.#isDeleting;
  }

  /** False if a pending call has only been removed because it has run. */
  get changesObject(): boolean {
    return this.jobs.length > 0 || [...this.calls.values()].some((each) => each !== this.#removal);
  }

  /** The part of the writes of a call that its effects take. */
  get writeCount(): number {
    let count = this.jobs.length * jobWrites;
    for (const effect of this.calls.values()) {
      if (effect === this.#removal) continue;
      const { place, delayMs = 0 } = effect;
      const isSent = place.type === "message" || place.type === "outgoing";
      count += isSent ? 2 + Math.sign(delayMs) : alarmWrites;
    }
    return count;
  }

  /** The most operations that the effects add to a transaction. */
  get operationCount(): number {
    return this.writeCount + (this.#removal === null ? 0 : alarmWrites);
  }

  /** About the size of the values that the effects write. */
  get characters(): number {
    return this.#characters;
  }

  /** Removes the pending call that is about to run. */
  takeDue(call: PendingCall): void {
    this.#removal = { place: call, before: call, after: null };
    this.calls.set(recordKey(call), this.#removal);
  }

  // ------------------------------------------------------------------ alarms

  setAlarm(name: unknown, time: unknown, given: { method: string; args: unknown[] }): number {
    const inputs = this.#inputs("alarms.set");
    const place = this.#alarmPlace(inputs.alarmName(name));
    const { delayMs, ...due } = inputs.alarmTime(time, this.#scope.nowMs, this.#scope.leadMs);
    const args = inputs.callArguments(this.#scope.kind, given.method, given.args);
    this.#replace(place, { ...due, method: given.method, args }, delayMs);
    return this.#timeOfDay(due);
  }

  #timeOfDay({ at, isDate }: Pick<StoredCall, "at" | "isDate">): number {
    return isDate ? at : at - this.#scope.leadMs;
  }

  alarm(name: unknown): PendingAlarm | undefined {
    const call = this.#current(this.#alarmPlace(this.#inputs("alarms.get").alarmName(name)));
    if (call === null || call.isFailed || isUnreadableCall(call)) return undefined;
    return {
      at: this.#timeOfDay(call),
      method: call.method,
      args: structuredClone(call.args) as unknown[],
    };
  }

  deleteAlarm(name: unknown): void {
    this.#remove(this.#alarmPlace(this.#inputs("alarms.delete").alarmName(name)));
  }

  #alarmPlace(name: string): CallPlace {
    const { kind, id } = this.#scope;
    if (this.#alarmNames.size >= alarmsPerCallMax && !this.#alarmNames.has(name)) {
      const detail = `${this.#method} uses more than ${alarmsPerCallMax} alarms of ${kind.name}/${id}`;
      throw callError("too_large", `${detail}; spread them over several calls`);
    }
    this.#alarmNames.add(name);
    return { kind: kind.name, id, type: "alarm", name };
  }

  // ------------------------------------------------------------------ the end of the object

  delete(): void {
    const { at } = dueAfter(0, this.#scope.nowMs);
    this.#replace(this.#deletionPlace, { at, method: "", args: [] }, 0);
    this.#isDeleting = true;
  }

  expire(delay: unknown): void {
    const delayMs = delay === null ? null : this.#inputs("expire").delayMs(delay);
    // The deletion of a deleted object removes its rows, so it stays due.
    if (this.#isDeleting) return;
    if (delayMs === null) return this.#remove(this.#deletionPlace);
    const { at } = dueAfter(delayMs, this.#scope.nowMs);
    this.#replace(this.#deletionPlace, { at, method: "", args: [] }, delayMs);
  }

  get #deletionPlace(): CallPlace {
    return deletionPlace(this.#scope.kind.name, this.#scope.id);
  }

  // ------------------------------------------------------------------ messages and jobs

  /** Returns the methods of the receiver. `checkUse` throws if the method that got them has returned. */
  sending(given: { kind: unknown; id: unknown; options: unknown }, checkUse: () => void): object {
    const inputs = this.#inputs("send");
    const { kind: sender, id: senderId, layout, nowMs, kindNamed } = this.#scope;
    const kind = inputs.receiverKind(given.kind, sender);
    const kindName = typeof kind === "string" ? kind : kind.name;
    // The sender exists, so its id is possible, even if no URL can have it.
    const isOwn = kindName === sender.name && given.id === senderId;
    const to = { kind: kindName, id: isOwn ? senderId : inputs.receiverId(given.id, layout) };
    const { delay = 0 } = inputs.options(given.options, ["delay"]);
    const { at, delayMs } = dueAfter(inputs.delayMs(delay), nowMs);
    const isDirect = layout === null || isOwn;
    const send = (method: string, args: readonly unknown[]): void => {
      checkUse();
      const stored = inputs.callArguments(kind, method, args);
      const isChecked = typeof kind !== "string" || accepts(kindNamed?.(kind), method, stored);
      const call: StoredCall = {
        at,
        method,
        args: stored,
        ...(!isChecked && { isUnchecked: true }),
      };
      if (isDirect) this.#add({ ...to, type: "message" }, call, delayMs);
      else this.#addOutgoing({ ...call, to }, delayMs);
    };
    // `await` and `JSON.stringify` look for these names on any object.
    const isMethod = (name: string | symbol): name is string =>
      typeof name === "string" && name !== "then" && name !== "toJSON";
    return new Proxy(
      {},
      { get: (_, name) => (isMethod(name) ? (...args: unknown[]) => send(name, args) : undefined) },
    );
  }

  addJob(name: unknown, given: unknown, options: unknown): void {
    const inputs = this.#inputs("addJob");
    const { kind, id, layout } = this.#scope;
    const queue = inputs.queue(name, kind, layout);
    const value = inputs.jobValue(given);
    const { delayMs, retryMs, others } = inputs.jobOptions({ queue, value }, options);
    const timing = { ...(delayMs > 0 && { delay: delayMs }), ...(retryMs && { retry: retryMs }) };
    const to: JobTarget =
      Object.keys(others).length === 0
        ? { queue, value, delayMs, ...(retryMs && { retryMs }) }
        : { queue, value, delayMs, options: { ...timing, ...others } };
    if (layout !== null && shardKeyOfPrefix(`${queue}/`, layout.depth) !== `${kind.name}/${id}`)
      return this.#addOutgoingJob(to);
    this.jobs.push(additionOfTarget(to));
    this.#characters += value.length + (others.keysIfFailed?.join().length ?? 0);
  }

  #addOutgoingJob(to: JobTarget): void {
    const { kind, id, nowMs, revision, kept } = this.#scope;
    const earlier = [...kept.values(), ...this.calls.values()].filter(
      ({ place }) => place.type === "outgoing",
    );
    const name = this.#newName(
      jobNameStart(`${kind.name}/${id}/${to.queue}`, revision, earlier.length),
    );
    const after = { at: dueAfter(0, nowMs).at, method: "", args: [], to };
    this.#note({ place: { kind: kind.name, id, type: "outgoing", name }, before: null, after });
  }

  #addOutgoing(call: StoredCall, delayMs: number): void {
    const { kind, id } = this.#scope;
    this.#add({ kind: kind.name, id, type: "outgoing" }, call, delayMs);
  }

  #add(where: Omit<CallPlace, "name">, after: StoredCall, delayMs: number): void {
    this.#note({ place: { ...where, name: this.#newName() }, before: null, after, delayMs });
  }

  /** Random digits follow `start`. */
  #newName(start = ""): string {
    const bytes = this.#scope.randomBytes(messageNameBytes);
    const digits = Array.from(bytes, (byte) => byte.toString(16).padStart(2, "0")).join("");
    return start + digits.slice(start.length);
  }

  // ------------------------------------------------------------------ records

  /** The last change of a pending call in this batch. */
  #changeOf(place: CallPlace): CallEffect | undefined {
    const key = recordKey(place);
    return this.calls.get(key) ?? this.#scope.kept.get(key);
  }

  #current(place: CallPlace): StoredCall | null {
    const changed = this.#changeOf(place);
    return changed === undefined ? this.#scope.reads.call(place) : changed.after;
  }

  #remove(place: CallPlace): void {
    const changed = this.#changeOf(place);
    const current = changed === undefined ? this.#scope.reads.replacedCall(place) : changed.after;
    if (current !== null) this.#replace(place, null, 0);
  }

  #replace(place: CallPlace, after: StoredCall | null, delayMs: number): void {
    this.#note({ place, before: this.#scope.reads.replacedCall(place), after, delayMs });
  }

  #note(effect: CallEffect): void {
    this.calls.set(recordKey(effect.place), effect);
    this.#characters += stringifyJson(effect.after).length;
  }

  #inputs(member: string): EffectInputs {
    return new EffectInputs(`${member} in ${this.#method}`);
  }
}
