/**
 * A barrier waits until every member has applied an entry, and has answered the writes, the calls of objects and the
 * changes of the cluster that it had accepted before. After it, none appears that was allowed by the state before the
 * entry. So when a token is revoked, the answer can say that it has no effect any more.
 *
 *     this node -- ask {"kind": "barrier", "revision"} --> each member
 *               <-- answer, when the member is past it --
 *
 * Members that have not answered are asked again, because messages can be lost. A member that does not answer in time is
 * named in the result.
 */

import * as v from "valibot";
import { asRequest, asResponse } from "../../protocol/envelope.ts";
import type { Configuration } from "../../raft/configuration.ts";
import type { Index, NodeId } from "../../raft/entry.ts";
import { encodeJson } from "../../protocol/peer-json.ts";
import type { ReplicaPorts } from "../../ports.ts";

export interface BarriersOptions extends Pick<
  ReplicaPorts,
  "clock" | "network" | "oldestCallMs" | "self"
> {
  readonly raft: { readonly configuration: Configuration };
  readonly machine: { readonly applied: { readonly appliedIndex: Index } };
  readonly writes: Unanswered;
  readonly clusterRequests: Unanswered;
  /** Random, so that ids differ from those before a restart. */
  readonly firstRequestId: number;
}

interface Unanswered {
  /** When the oldest one that has no answer yet was accepted, by the monotonic clock. Null if there is none. */
  readonly oldestMs: number | null;
}

/** A barrier of this node. */
interface Asked {
  readonly requestId: number;
  readonly revision: Index;
  readonly startMs: number;
  /** When the members were asked for the last time. */
  askedMs: number;
  readonly missing: Set<NodeId>;
  /** Members that were connected. Only these are waited for. */
  readonly awaited: Set<NodeId>;
  readonly done: (missing: readonly NodeId[]) => void;
}

/** A barrier that this node has to pass, for itself or for another member. */
interface Passing {
  /** The member that asks, and its id for the barrier. A repeated question changes nothing. */
  readonly from: NodeId;
  readonly requestId: number;
  readonly revision: number;
  readonly startMs: number;
  /** When this node was found to have applied the entry. Null before. */
  appliedMs: number | null;
  readonly passed: () => void;
}

/** Maximum time for which a barrier waits. */
export const barrierMs = 5_000;
/** Time after which a question is repeated. */
const repeatMs = 500;
/** Maximum barriers that this node has to pass. Further ones are not answered. */
const passingMax = 256;

export const barrierShape = v.strictObject({ kind: v.literal("barrier"), revision: v.number() });

export class Barriers {
  readonly #options: BarriersOptions;
  #asked: Asked[] = [];
  #passing: Passing[] = [];
  #lastRequestId: number;

  constructor(options: BarriersOptions) {
    this.#options = options;
    this.#lastRequestId = options.firstRequestId;
  }

  get isEmpty(): boolean {
    return this.#asked.length === 0 && this.#passing.length === 0;
  }

  /** `done` gets the members that have not confirmed. It is called once, never before this call returns. */
  ask(revision: Index, done: (missing: readonly NodeId[]) => void): void {
    const { self, raft } = this.#options;
    const requestId = ++this.#lastRequestId;
    const startMs = this.#nowMs();
    const missing = new Set(raft.configuration.members.map(({ id }) => id));
    const isAsked = (id: NodeId): boolean => id === self || this.#send(id, requestId, revision);
    const awaited = new Set([...missing].filter(isAsked));
    this.#options.network.flush();
    this.#asked.push({ requestId, revision, startMs, askedMs: startMs, missing, awaited, done });
    this.#pass({ from: self, requestId, revision }, () => this.heard(self, requestId));
  }

  #send(to: NodeId, requestId: number, revision: Index): boolean {
    const { network } = this.#options;
    const body = encodeJson({ kind: "barrier", revision });
    return network.isConnected(to) && network.send(to, asRequest(requestId, body));
  }

  #repeat(asked: Asked, nowMs: number): void {
    if (nowMs - asked.askedMs < repeatMs) return;
    asked.askedMs = nowMs;
    const { self, network } = this.#options;
    for (const id of asked.awaited) {
      if (id !== self) this.#send(id, asked.requestId, asked.revision);
    }
    network.flush();
  }

  /** Handles the barrier of another node. */
  asked(from: NodeId, requestId: number, revision: number): void {
    this.#pass({ from, requestId, revision }, () => {
      const { network } = this.#options;
      network.send(from, asResponse(requestId, encodeJson({ kind: "passed" })));
      network.flush();
    });
  }

  /** Called when a member has passed a barrier of this node. */
  heard(from: NodeId, requestId: number): void {
    const asked = this.#asked.find((each) => each.requestId === requestId);
    asked?.missing.delete(from);
    asked?.awaited.delete(from);
  }

  /** Call it once a turn, after entries were applied. */
  settle(): void {
    if (this.isEmpty) return;
    const nowMs = this.#nowMs();
    const { machine, writes, clusterRequests, oldestCallMs } = this.#options;
    const begunMs = [writes.oldestMs, clusterRequests.oldestMs, oldestCallMs?.() ?? null];
    const oldestMs = Math.min(...begunMs.map((ms) => ms ?? Infinity));
    this.#passing = this.#passing.filter((passing) => {
      if (machine.applied.appliedIndex >= passing.revision) passing.appliedMs ??= nowMs;
      // A write that was accepted in the same millisecond may have been accepted before.
      const isPast = passing.appliedMs !== null && oldestMs > passing.appliedMs;
      if (isPast) passing.passed();
      return !isPast && nowMs - passing.startMs < barrierMs;
    });
    for (const asked of [...this.#asked]) {
      const isLate = nowMs - asked.startMs >= barrierMs;
      if (isLate || asked.awaited.size === 0) this.#finish(asked);
      else this.#repeat(asked, nowMs);
    }
  }

  close(): void {
    this.#passing = [];
    for (const asked of [...this.#asked]) this.#finish(asked);
  }

  #pass(barrier: Pick<Passing, "from" | "requestId" | "revision">, passed: () => void): void {
    const { from, requestId } = barrier;
    const isKnown = this.#passing.some(
      (passing) => passing.from === from && passing.requestId === requestId,
    );
    if (isKnown || this.#passing.length >= passingMax) return;
    this.#passing.push({ ...barrier, startMs: this.#nowMs(), appliedMs: null, passed });
  }

  #finish(asked: Asked): void {
    this.#asked = this.#asked.filter((other) => other !== asked);
    asked.done([...asked.missing]);
  }

  #nowMs(): number {
    return this.#options.clock.monotonicMs();
  }
}
