/**
 * Requests to change the cluster: members and leadership. An operator may ask any node:
 *
 *     operator -> asked node -- ask -----> leader      handles the request (`membership.ts`)
 *              <-            <- answer --              when the change is committed
 *
 * If the leader changes, the asked node asks the new one, but repeats only a transfer: a change may have been made. If
 * the answer is lost, the operator is told that the result is unknown.
 */

import * as v from "valibot";
import { isFailureCode, type Failure } from "../../store/failure.ts";
import type { ClusterAnswer, ClusterRequest, Membership, Verdict } from "./membership.ts";
import { asRequest, asResponse } from "../../protocol/envelope.ts";
import { memberOf, decodeConfiguration, type Configuration } from "../../raft/configuration.ts";
import type { Index, NodeId, Term } from "../../raft/entry.ts";
import { encodeJson, nodeIdShape } from "../../protocol/peer-json.ts";
import { knownFeatures } from "../../state/features/known-features.ts";
import type { ReplicaPorts } from "../../ports.ts";
import type { Raft } from "../../raft/raft.ts";

export interface ClusterRequestsOptions extends Pick<
  ReplicaPorts,
  "clock" | "limits" | "network" | "self"
> {
  readonly raft: Raft;
  readonly membership: Membership;
  /** Random, so that ids differ from those before a restart. */
  readonly firstRequestId: number;
}

/** Null means: this node does not lead any more; ask the next leader. */
type Reply = (answer: ClusterAnswer | null) => void;

/** A request that an operator has sent to this node. */
interface Asked {
  readonly request: ClusterRequest;
  readonly startMs: number;
  readonly done: (answer: ClusterAnswer) => void;
  /** Id of the message to the leader; 0 if no leader was asked, or if the next one must be asked. */
  requestId: number;
  /** Term of the leader that was asked. */
  term: Term | null;
  /** The leader has started the transfer. The request is done when this node sees the new leader. */
  isAgreed: boolean;
  /** This node has seen the new leader since the request. */
  hasLed: boolean;
}

/** A request that this node handles as the leader. */
interface Taken {
  readonly request: ClusterRequest;
  readonly startMs: number;
  readonly reply: Reply;
  /** The entry of the change; null before it is proposed. */
  place: { readonly index: Index; readonly term: Term } | null;
}

/** Pending requests, of operators and of other nodes. Further ones are rejected. */
const requestsMax = 64;

export class ClusterRequests {
  readonly #options: ClusterRequestsOptions;
  #asked: Asked[] = [];
  #taken: Taken[] = [];
  #lastRequestId: number;

  constructor(options: ClusterRequestsOptions) {
    this.#options = options;
    this.#lastRequestId = options.firstRequestId;
  }

  get isEmpty(): boolean {
    return this.#asked.length === 0 && this.#taken.length === 0;
  }

  /** When the oldest request that has no answer yet was made on this node. Null if there is none. */
  get oldestMs(): number | null {
    return this.#asked[0]?.startMs ?? null;
  }

  /** Sends a request to the leader. `done` is called exactly once, never before this call returns. */
  ask(request: ClusterRequest, done: (answer: ClusterAnswer) => void): void {
    // A leader that does not know the feature would not understand the request, so this node checks the versions too.
    const { membership } = this.#options;
    const obstacle = request.kind === "enable" ? membership.obstacleTo(request.feature) : null;
    const failure = this.#asked.length >= requestsMax ? overloaded : obstacle;
    if (failure !== null) {
      this.#options.clock.soon(() => done(failure));
      return;
    }
    const startMs = this.#nowMs();
    this.#asked.push({
      request,
      startMs,
      done,
      requestId: 0,
      term: null,
      isAgreed: false,
      hasLed: false,
    });
  }

  /** Call once a tick. Sends and retries requests, and times out late ones. */
  tick(): void {
    if (this.isEmpty) return;
    for (const asked of this.#asked) this.#pursue(asked);
    for (const taken of this.#taken) if (taken.place === null) this.#try(taken);
    const lateMs = this.#nowMs() - this.#options.limits.requestDeadlineMs;
    for (const asked of this.#asked.filter(({ startMs }) => startMs <= lateMs)) {
      this.#finish(asked, asked.requestId === 0 ? noLeader : unknown);
    }
    this.#taken = this.#taken.filter(({ startMs }) => startMs > lateMs);
  }

  /** Call it when the leader has changed. A sick node may hand the leadership over again before the next tick. */
  leadershipChanged(): void {
    for (const asked of this.#asked) {
      const { request } = asked;
      asked.hasLed ||= request.kind === "transfer" && request.to === this.#options.raft.leaderId;
    }
  }

  /** Answers the requests whose entry is committed, or was replaced by another leader. */
  settle(): void {
    if (this.#taken.length === 0) return;
    const { log, configurations } = this.#options.raft;
    for (const taken of [...this.#taken]) {
      const { place } = taken;
      if (place === null || log.commitIndex < place.index) continue;
      const found = log.term(place.index);
      // Another leader has replaced the entry, so the change was not made.
      if (found !== null && found !== place.term) this.#settled(taken, null);
      // A snapshot has replaced the log, and does not tell which entry was there.
      else if (found === null) this.#settled(taken, unknown);
      else this.#done(taken, configurations.newest.committed);
    }
  }

  /** Handles a request of another node. */
  asked(from: NodeId, requestId: number, request: ClusterRequest): void {
    this.#take(request, (answer) => {
      this.#options.network.send(from, asResponse(requestId, encodeJson(answer)));
      this.#options.network.flush();
    });
  }

  /** Handles the leader's response. */
  answered(requestId: number, answer: ClusterAnswer | null): void {
    const asked = this.#asked.find((each) => each.requestId === requestId);
    if (asked) this.#heard(asked, answer);
  }

  close(): void {
    for (const asked of [...this.#asked]) {
      this.#finish(asked, asked.requestId === 0 ? stopping : unknown);
    }
    this.#taken = [];
  }

  // ------------------------------------------------------------------ on the asked node

  #pursue(asked: Asked): void {
    const { self, network, raft } = this.#options;
    const { leaderId, configuration, term } = raft;
    const { request } = asked;
    if (asked.isAgreed) {
      if (request.kind === "transfer" && (asked.hasLed || leaderId === request.to)) {
        this.#finish(asked, { ok: true, configuration });
      }
      return;
    }
    if (leaderId === null) return;
    // The old leader may never answer. A transfer can be repeated; a change cannot, because it may have been made.
    if (request.kind === "transfer" && asked.term !== term) asked.requestId = 0;
    if (asked.requestId !== 0) return;
    asked.term = term;
    if (leaderId === self) {
      asked.requestId = ++this.#lastRequestId;
      this.#take(request, (answer) => this.#heard(asked, answer));
    } else if (network.isConnected(leaderId)) {
      const requestId = ++this.#lastRequestId;
      const body = encodeJson(request);
      if (network.send(leaderId, asRequest(requestId, body))) asked.requestId = requestId;
      network.flush();
    }
  }

  #heard(asked: Asked, answer: ClusterAnswer | null): void {
    if (answer === null) asked.requestId = 0;
    else if (answer.ok && asked.request.kind === "transfer") asked.isAgreed = true;
    else this.#finish(asked, answer);
  }

  #finish(asked: Asked, answer: ClusterAnswer): void {
    if (!this.#asked.includes(asked)) return;
    this.#asked = this.#asked.filter((other) => other !== asked);
    asked.done(answer);
  }

  // ------------------------------------------------------------------ on the leader

  #take(request: ClusterRequest, reply: Reply): void {
    if (this.#taken.length >= requestsMax) {
      reply(overloaded);
      return;
    }
    const taken: Taken = { request, startMs: this.#nowMs(), reply, place: null };
    this.#taken.push(taken);
    this.#try(taken);
  }

  #try(taken: Taken): void {
    const verdict: Verdict = this.#options.membership.handle(taken.request);
    switch (verdict.kind) {
      case "answered": {
        // A new leader has not heard from the members yet, and a learner may catch up: retry for a moment.
        const youngMs = this.#nowMs() - this.#options.limits.electionTimeoutMs;
        if (!verdict.mayPass || taken.startMs <= youngMs) this.#settled(taken, verdict.answer);
        break;
      }
      case "moved":
        this.#settled(taken, null);
        break;
      case "proposed":
        taken.place = verdict;
        break;
      case "later":
        break;
    }
  }

  /** A promotion is done after its second step. Only then may the operator rely on the new voter. */
  #done(taken: Taken, configuration: Configuration): void {
    const { request } = taken;
    const isHalf =
      request.kind === "change" &&
      request.change.kind === "promote" &&
      memberOf(configuration, request.change.id)?.role === "promoted";
    if (!isHalf) this.#settled(taken, { ok: true, configuration });
  }

  #settled(taken: Taken, answer: ClusterAnswer | null): void {
    this.#taken = this.#taken.filter((other) => other !== taken);
    taken.reply(answer);
  }

  #nowMs(): number {
    return this.#options.clock.monotonicMs();
  }
}

const overloaded: Failure = {
  ok: false,
  code: "overloaded",
  detail: "too many changes are pending; try again later",
  outcome: "not_applied",
  retryAfterSeconds: 1,
};

const noLeader: Failure = {
  ok: false,
  code: "no_leader",
  detail:
    "there is no leader: most of the nodes must be up and able to reach each other; try again",
  outcome: "not_applied",
  retryAfterSeconds: 1,
};

const stopping: Failure = {
  ...noLeader,
  detail: "this node is stopping; ask another node",
};

const unknown: Failure = {
  ok: false,
  code: "timeout",
  detail:
    "the leader has not answered in time; the change may still happen: list the members to see",
  outcome: "unknown",
};

/** Encodes requests to change the cluster, and their answers, as JSON. Received ones are checked. */
const changeShape = v.union([
  v.strictObject({ kind: v.picklist(["promote", "remove"]), id: nodeIdShape }),
  v.strictObject({ kind: v.literal("handOver"), id: nodeIdShape, to: nodeIdShape }),
  v.strictObject({
    kind: v.picklist(["add", "replace", "update"]),
    id: nodeIdShape,
    raft: v.string(),
    http: v.string(),
  }),
]);

export const clusterRequestShape = v.variant("kind", [
  v.strictObject({ kind: v.literal("transfer"), to: nodeIdShape }),
  v.strictObject({ kind: v.literal("enable"), feature: v.picklist(knownFeatures) }),
  v.strictObject({ kind: v.literal("change"), change: changeShape, revision: v.number() }),
]);

/** Null means that the node does not lead. Returns undefined if the value is not a valid response. */
export function clusterAnswerIn(value: unknown): ClusterAnswer | null | undefined {
  if (value === null) return null;
  if (typeof value !== "object") return undefined;
  const fields = value as Record<string, unknown>;
  if (fields["ok"] === true) {
    try {
      const configuration = decodeConfiguration(encodeJson(fields["configuration"]));
      return { ok: true, configuration };
    } catch {
      return undefined;
    }
  }
  const { code, detail, outcome, revision, retryAfterSeconds } = fields;
  if (!isFailureCode(code) || typeof detail !== "string") return undefined;
  return {
    ok: false,
    code,
    detail,
    outcome: outcome === "not_applied" ? outcome : "unknown",
    ...(typeof revision === "number" ? { revision } : {}),
    ...(typeof retryAfterSeconds === "number" ? { retryAfterSeconds } : {}),
  };
}
