/**
 * # Traces
 *
 * A trace shows the way of one write through the cluster. Every node remembers when it did something with each
 * of the newest log entries. The node that is asked for a trace asks the others:
 *
 *   loop of the node ─► tracer.ts ─► entry-times.ts          on every node, for every entry
 *
 *   `trace(at)`  ── ask ──► the other members                only on request
 *                ◄─ answer ─ their records
 *                merged-trace.ts puts them on one time line
 *
 * Nothing here changes what a node does, and nothing is written to disk: after a restart, traces begin anew. A
 * node of a version without traces ignores the question.
 *
 * To read the clock costs more than everything else here. So steps that follow each other at once share a
 * reading, and the readings that the node needs anyway are used.
 */

import * as v from "valibot";
import { asRequest, asResponse, drawRequestIds } from "../../protocol/envelope.ts";
import type { PeerMessage } from "../../protocol/peer-message.ts";
import type { PeerIdentity } from "../../protocol/peer-identity.ts";
import type { Network, Timer, ReplicaPorts } from "../../ports.ts";
import { must } from "../../base/assert.ts";
import { voters, type Configuration } from "../../raft/configuration.ts";
import {
  index,
  isNodeId,
  nodeId,
  term,
  type Index,
  type LogEntry,
  type NodeId,
} from "../../raft/entry.ts";
import type { TraceAnswer, WriteTrace } from "../../store/trace.ts";
import { EntryTimes, ownSteps, type EntryRecord, type OwnStep } from "./entry-times.ts";
import type { Hooks } from "./hooks.ts";
import { mergedTrace, type NodeRecord } from "./merged-trace.ts";
import { operationOf } from "./traced-operation.ts";
import { isCount } from "../../base/json.ts";
import { encodeJson, objectOf } from "../../protocol/peer-json.ts";

export interface TracerOptions extends Pick<
  ReplicaPorts,
  "clock" | "limits" | "log" | "network" | "random" | "self" | "tracedEntries"
> {
  /** Functions that hear of each step too. */
  readonly hooks?: Hooks;
}

/** A trace that this node collects. */
interface Collection {
  readonly requestId: number;
  readonly at: Index;
  readonly askedMs: number;
  /** Members whose record is missing. This node is among them until it has done all its steps. */
  readonly awaited: Set<NodeId>;
  readonly records: NodeRecord[];
  readonly finish: () => void;
}

/** A question of another member that waits until this node has done all its steps for the entry. */
interface Question {
  readonly from: NodeId;
  readonly requestId: number;
  readonly at: Index;
  readonly arrivedMs: number;
  readonly timer: Timer;
}

/** Maximum number of traces that are collected, and of questions that wait. Further ones are not answered. */
const pendingMax = 64;

/** The clock of this node is the one that the others are compared with. */
const noLead = { from: 0, to: 0 };

/** It takes the place of the node's network, and so sees all messages that are sent. */
export class Tracer implements Network {
  readonly #options: TracerOptions;
  readonly #times: EntryTimes;
  readonly #collections = new Map<number, Collection>();
  readonly #questions = new Set<Question>();
  #lastRequestId: number | null = null;
  /** The time of the first append since the last flush; 0 if there is none. */
  #appendMs = 0;
  /** The end of the last log sync. */
  #syncedMs = 0;

  constructor(options: TracerOptions) {
    this.#options = options;
    this.#times = new EntryTimes(options.self, options.tracedEntries);
  }

  // ------------------------------------------------------------------ steps of this node

  send(to: NodeId, message: PeerMessage): boolean {
    if (message.type === "append" && message.entries.length > 0) {
      // Before the message leaves, because the clocks are compared by it.
      this.#appendMs ||= this.#nowMs();
      this.#times.sent(message.entries, to, this.#appendMs);
    } else if (message.type === "appendAccepted") {
      // Acknowledgements leave as soon as the log is synced.
      this.#times.acknowledged(message.matchIndex, this.#syncedMs);
      this.#answerWaiting();
    }
    const isSent = this.#options.network.send(to, message);
    if (isSent && this.#options.hooks) observeSent(this.#options.hooks, to, message);
    return isSent;
  }

  flush(): void {
    this.#appendMs = 0;
    this.#options.network.flush();
  }

  isConnected(peer: NodeId): boolean {
    return this.#options.network.isConnected(peer);
  }

  identityOf(peer: NodeId): PeerIdentity | null {
    return this.#options.network.identityOf(peer);
  }

  /** The entries were written to the log before `writtenMs`, and synced until `syncedMs`. */
  stored(entries: readonly LogEntry[], writtenMs: number, syncedMs: number): void {
    this.#syncedMs = syncedMs;
    this.#times.stored(entries, writtenMs, syncedMs);
    this.#answerWaiting();
    const { hooks, self } = this.#options;
    const [first] = entries;
    if (!hooks || !first) return;
    if (this.#times.recordOf(first.index)?.leader === self) hooks.proposed(entries);
    hooks.entries("written", entries);
    hooks.entries("synced", entries);
  }

  /** A snapshot has replaced the data of this node. */
  installed(lastIndex: Index): void {
    this.#options.hooks?.call("snapshot", lastIndex);
  }

  received(from: NodeId, message: PeerMessage): void {
    if (message.type === "append" && message.entries.length > 0) {
      this.#times.received(message.entries, from, this.#nowMs());
    } else if (message.type === "appendAccepted") {
      this.#times.accepted(from, message.matchIndex, this.#nowMs());
    }
  }

  applied(entries: readonly LogEntry[], nowMs: number): void {
    this.#times.applied(entries, nowMs);
    const { hooks, log } = this.#options;
    hooks?.entries("committed", entries);
    hooks?.entries("applied", entries);
    hooks?.logBegins(log.firstIndex);
    this.#answerWaiting();
  }

  answered(at: Index, write: { startMs: number; forwardedMs: number }, nowMs: number): void {
    this.#times.answered(at, write, nowMs);
    this.#options.hooks?.call("answered", at, nowMs - write.startMs);
  }

  // ------------------------------------------------------------------ traces

  /** Collects the steps of an applied entry from all members. `done` is called once, never before this call returns. */
  trace(at: Index, configuration: Configuration, done: (answer: TraceAnswer) => void): void {
    const { self, clock, limits } = this.#options;
    const own = this.#times.recordOf(at);
    if (own === null || this.#collections.size >= pendingMax) {
      clock.soon(() => done(own === null ? this.#forgotten(at) : overloaded));
      return;
    }
    this.#lastRequestId ??= drawRequestIds(this.#options.random);
    const requestId = ++this.#lastRequestId;
    const others = configuration.members.filter(({ id }) => id !== self).map(({ id }) => id);
    const finish = (): void => {
      if (!this.#collections.delete(requestId)) return;
      timer.cancel();
      done({ ok: true, trace: this.#merged(collection, configuration) });
    };
    // A follower at rest learns with the next heartbeat that an entry is committed.
    const timer = clock.after(3 * limits.restHeartbeatMs, finish);
    const collection: Collection = {
      requestId,
      at,
      finish,
      askedMs: this.#nowMs(),
      awaited: new Set([self, ...others]),
      records: [{ id: self, record: own, lead: noLead }],
    };
    this.#collections.set(requestId, collection);
    const body = encodeRecordQuestion(at);
    for (const to of others) {
      if (!this.send(to, asRequest(requestId, body))) collection.awaited.delete(to);
    }
    this.flush();
    this.#answerWaiting();
  }

  /** Handles a question of another member. */
  asked(from: NodeId, requestId: number, at: Index): void {
    if (this.#questions.size >= pendingMax) return;
    const { clock, limits } = this.#options;
    const timer = clock.after(2 * limits.restHeartbeatMs, () => this.#reply(question));
    const question: Question = { from, requestId, at, arrivedMs: this.#nowMs(), timer };
    this.#questions.add(question);
    if (this.#isComplete(at)) this.#reply(question);
  }

  /** Handles the response of another member. */
  heard(from: NodeId, requestId: number, answer: RecordAnswer): void {
    const collection = this.#collections.get(requestId);
    if (!collection?.awaited.delete(from)) return;
    const { record, arrivedMs, sentMs } = answer;
    const lead = { from: collection.askedMs - arrivedMs, to: this.#nowMs() - sentMs };
    if (record !== null) collection.records.push({ id: from, record, lead });
    if (collection.awaited.size === 0) collection.finish();
  }

  /** Ends pending collections with the answers that are there. */
  close(): void {
    for (const { timer } of this.#questions) timer.cancel();
    this.#questions.clear();
    for (const { finish } of this.#collections.values()) finish();
  }

  /** The answers follow the current turn, which may add further steps. */
  #answerWaiting(): void {
    if (this.#questions.size + this.#collections.size === 0) return;
    const { clock, self } = this.#options;
    clock.soon(() => {
      for (const question of this.#questions)
        if (this.#isComplete(question.at)) this.#reply(question);
      for (const { at, awaited, finish, records } of this.#collections.values()) {
        if (!this.#isComplete(at) || !awaited.delete(self)) continue;
        const record = this.#times.recordOf(at);
        if (record !== null) records[0] = { id: self, record, lead: noLead };
        if (awaited.size === 0) finish();
      }
    });
  }

  /** Whether no step is left to wait for. A question can arrive before its entry. */
  #isComplete(at: Index): boolean {
    const times = this.#times.recordOf(at)?.times;
    if (times === undefined) return at <= this.#options.log.lastIndex;
    if (times.received !== undefined && times.acknowledged === undefined) return false;
    return times.applied !== undefined && times.synced !== undefined;
  }

  #reply(question: Question): void {
    if (!this.#questions.delete(question)) return;
    const { from, requestId, at, arrivedMs, timer } = question;
    timer.cancel();
    const record = this.#times.recordOf(at);
    const body = encodeRecordAnswer({ record, arrivedMs, sentMs: this.#nowMs() });
    this.send(from, asResponse(requestId, body));
    this.flush();
  }

  #merged({ at, records }: Collection, configuration: Configuration): WriteTrace {
    const [first, ...others] = records;
    const trace = mergedTrace({
      at,
      records: [must(first, "the own record is the first"), ...others],
      voters: voters(configuration),
    });
    const { log } = this.#options;
    const isThere = at >= log.firstIndex && at <= log.lastIndex;
    const [entry] = isThere ? log.entries(at, at, Infinity) : [];
    const missing = configuration.members
      .map(({ id }) => id)
      .filter((id) => !trace.steps.some(({ node }) => node === id));
    return { ...trace, ...operationOf(entry), missing };
  }

  #forgotten(at: Index): TraceAnswer {
    const { oldest } = this.#times;
    const detail =
      oldest === 0
        ? "this node has no traces yet: they begin with the next write"
        : oldest > at
          ? `revision ${at} was too long ago: traces go back to ${oldest}`
          : `revision ${at} reached this node in a snapshot, without a trace; ask another node`;
    return { ok: false, code: "compacted", detail, oldestRevision: oldest };
  }

  #nowMs(): number {
    return this.#options.clock.monotonicMs();
  }
}

function observeSent(hooks: Hooks, to: NodeId, message: PeerMessage): void {
  if (message.type === "append" && message.entries.length > 0) {
    hooks.proposed(message.entries);
    hooks.entries("sent", message.entries, to);
  } else if (message.type === "appendAccepted") hooks.call("acknowledged", message.matchIndex, to);
}

const overloaded: TraceAnswer = {
  ok: false,
  code: "overloaded",
  detail: "this node is collecting too many traces; try again later",
  retryAfterSeconds: 1,
};

/** The record of one node. */
export interface RecordAnswer {
  /** Null if the node does not remember the entry. */
  readonly record: EntryRecord | null;
  /** When the question arrived and when the answer was sent, by the clock of the node. */
  readonly arrivedMs: number;
  readonly sentMs: number;
}

/** What nodes ask each other for a trace, as JSON in the messages `ask` and `answer`. Received ones are checked. */
export const recordQuestionShape = v.strictObject({
  kind: v.literal("trace"),
  at: v.pipe(v.number(), v.safeInteger(), v.minValue(1), v.transform(index)),
});

export const encodeRecordQuestion = (at: Index): Uint8Array => encodeJson({ kind: "trace", at });

export const encodeRecordAnswer = (answer: RecordAnswer): Uint8Array => encodeJson(answer);

/** Returns null if the fields are not a valid response. */
export function recordAnswerIn(fields: Record<string, unknown>): RecordAnswer | null {
  const { arrivedMs, sentMs, record: given } = fields;
  if (!isTime(arrivedMs) || !isTime(sentMs)) return null;
  if (given === null) return { record: null, arrivedMs, sentMs };
  const record = recordIn(given);
  return record && { record, arrivedMs, sentMs };
}

function recordIn(value: unknown): EntryRecord | null {
  const { term: inTerm, leader, times: given, peers: list } = objectOf(value) ?? {};
  const known = objectOf(given);
  if (!isCount(inTerm) || !isNodeId(leader) || known === null || !Array.isArray(list)) return null;
  const times: Partial<Record<OwnStep, number>> = {};
  for (const step of ownSteps) if (isTime(known[step])) times[step] = known[step];
  const peers = list.flatMap((each) => {
    const { id, sent, accepted } = objectOf(each) ?? {};
    if (!isNodeId(id) || !isTime(sent)) return [];
    return [{ id: nodeId(id), sent, ...(isTime(accepted) ? { accepted } : {}) }];
  });
  return { term: term(inTerm), leader: nodeId(leader), times, peers };
}

const isTime = (value: unknown): value is number =>
  typeof value === "number" && Number.isFinite(value);
