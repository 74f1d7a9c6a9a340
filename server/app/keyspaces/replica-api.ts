/** The HTTP interface of one replica: the usual operations, on the store of this replica. */

import type { ClientPort } from "../../api/access/client-port.ts";
import { passedGate, type Gate } from "../../api/access/gate.ts";
import { KeyspaceGate } from "../../api/access/keyspace-gate.ts";
import { notValid } from "../../api/access/refusals.ts";
import type { TokenCurrency } from "../../api/access/token-currency.ts";
import type { KnownToken } from "../../api/access/token-table.ts";
import { isWrite } from "../../api/http/answer.ts";
import { streamUntil } from "../../api/access/stream-until.ts";
import { problemAnswer } from "../../api/http/problem.ts";
import { HttpDispatcher } from "../../api/operations/dispatcher.ts";
import type { HttpOptions } from "../../api/operations/http-options.ts";
import {
  shardHeader,
  shardHeaderValue,
  unknownKeyspace,
} from "../../api/operations/keyspace-request.ts";
import type { Answering, Arrived, OperationAnswer } from "../../api/operations/operation.ts";
import type { Resource } from "../../api/operations/routes.ts";
import { withHeaders } from "../../api/operations/with-headers.ts";
import { portsOfStore } from "../replica-store.ts";
import type { Backups } from "../../replica/requests/backups.ts";
import type { KeptReplica } from "../../replica/shards/replicas.ts";
import type { ShardPlace } from "../../state/catalog/catalog-table.ts";
import type { Failure, WriteOutcome } from "../../store/failure.ts";
import type { SourcePort } from "../../store/standby.ts";
import { ofShard, subjectOf } from "./keyspace-failures.ts";
import { ShardRules } from "./shard-rules.ts";
import type { ShardStore } from "./shard-store.ts";
import { portsOnShard, type DomainPorts } from "../../api/access/domain-ports.ts";

export interface ServedReplica extends KeptReplica {
  readonly store: ShardStore;
  readonly backups: Pick<Backups, "make">;
  /** Default: no standby can follow the replica. */
  readonly offer?: Pick<SourcePort, "source" | "follow">;
  /** Returns true, and repairs the replica, if the error says that its files are damaged. */
  repairs(error: unknown): boolean;
}

export interface ReplicaApiOptions {
  readonly place: ShardPlace;
  /** Whether the keyspace has been deleted, which ends the replica. */
  readonly isDeleted: () => boolean;
  readonly gate: Gate;
  /** Whether this node has reached group 0 lately. Unlike the gate, it binds every client. Default: it has. */
  readonly contact?: Pick<TokenCurrency, "check" | "isCurrent" | "doubted">;
  /** The ports that the program around the node hosts for this keyspace. */
  readonly hosted: Partial<DomainPorts> | null;
  /** The port and the options of `default`. A replica shares their parts that concern the node. */
  readonly port: ClientPort;
  readonly node: HttpOptions;
}

/**
 * How a request gets its port. `trusted`: it comes from the prompt, or from the program around the node. `unchecked`: it still has
 * to pass the gate of this node. Otherwise it has passed the gate, with this token or with none.
 */
export type Access = "trusted" | "unchecked" | KnownToken | null;

const noOffer: Failure = {
  ok: false,
  code: "not_implemented",
  detail: "this replica has no standbys",
};

export class ReplicaApi {
  readonly #replica: ServedReplica;
  readonly #options: ReplicaApiOptions;
  readonly #open: ClientPort;
  readonly #gate: KeyspaceGate;
  readonly #dispatcher: HttpDispatcher;

  constructor(replica: ServedReplica, options: ReplicaApiOptions) {
    const { store, backups, offer } = replica;
    const { gate, hosted, place, port, node } = options;
    const { keyspace } = place;
    this.#replica = replica;
    this.#options = options;
    const ports = { ...portsOfStore(store), ...hosted };
    const open: ClientPort = {
      ...ports,
      ...(place.shards > 1 && portsOnShard(ports, new ShardRules(place))),
      keyspaces: port.keyspaces,
      operations: {
        ...port.operations,
        backup: (_, level) => backups.make(level),
        source: async (...asked) => offer?.source(...asked) ?? noOffer,
        follow: async (asked) => offer?.follow(asked) ?? noOffer,
      },
    };
    this.#open = open;
    this.#gate = new KeyspaceGate(gate, {
      keyspace,
      open,
      storeOf: (token) => store.ownedBy(token, notValid, keyspace),
    });
    this.#dispatcher = new HttpDispatcher({
      ...node,
      keyspace,
      gate: this.#gate,
      replica: store,
      lead: () => store.lead,
      notReady: () => store.notReady,
      onBug: (error) => void (replica.repairs(error) || node.onBug?.(error)),
    });
  }

  #gateFor(access: Access, { requester }: Arrived): HttpOptions["gate"] {
    const gate = this.#gate;
    if (access === "trusted") return passedGate(this.#open, gate);
    // The cluster may have got its first token while the request waited.
    if (access === "unchecked" || (access === null && !gate.isOpen)) return gate;
    return passedGate(gate.portOf(access, requester), gate);
  }

  /** `call` has a target without the prefix. Never rejects. */
  async answer(resource: Resource, call: Arrived, access: Access): Promise<OperationAnswer> {
    const checking = this.#contactFor(call)?.check() ?? null;
    const failure = checking && (await checking);
    if (failure !== null)
      return this.#ofShard(call, withoutContact(call, failure, "not_applied"), access);
    const executing = this.#dispatcher.execute(resource, call, this.#gateFor(access, call));
    return this.finish(call, await executing, access);
  }

  /** The steps of `answer` after the operation. */
  finish(call: Arrived, answer: Answering, access: Access): Answering {
    if (answer instanceof Promise) {
      const caught = Promise.resolve(this.#dispatcher.caught(call, () => answer));
      return caught.then((late) => this.finish(call, late, access));
    }
    const checking = this.#contactFor(call)?.check() ?? null;
    if (checking === null) return this.#ofShard(call, answer, access);
    return checking.then((failure) =>
      this.#ofShard(call, unlessDisconnected(call, answer, failure), access),
    );
  }

  #contactFor(call: Arrived): ReplicaApiOptions["contact"] {
    return isLocalRead(call) ? undefined : this.#options.contact;
  }

  #ofShard(call: Arrived, given: OperationAnswer, access: Access): Answering {
    const { place, gate, isDeleted } = this.#options;
    const doubted = access === "trusted" ? undefined : gate.doubted;
    const answer = answerUntil(given, doubted ?? this.#contactFor(call)?.doubted);
    const { replica, store } = this.#replica;
    const leader = store.isStandby ? null : (replica?.leadership.leaderId ?? null);
    const failure = answer instanceof Response ? undefined : answer.failure;
    const isOfState = failure !== undefined && answer.status >= 503;
    if (isOfState && failure.outcome !== "unknown" && isDeleted()) {
      const write = isWrite(call.head.method, call.target);
      return problemAnswer(unknownKeyspace(place.keyspace), { write });
    }
    return withHeaders(isOfState ? problemAnswer(namingShard(place, failure)) : answer, {
      [shardHeader]: shardHeaderValue(place.shard, leader),
    });
  }
}

const isLocalRead = ({ head, target }: Arrived): boolean =>
  !isWrite(head.method, target) && /[?&]level=local(?:&|$)/.test(target);

/**
 * A node that is disconnected may have been removed, and its shard restored elsewhere (`last-removal.ts`). So it neither begins a
 * request, nor sends the result of one that has waited, as for a lock.
 */
const withoutContact = (
  { head, target }: Arrived,
  failure: Failure,
  outcome: WriteOutcome,
): OperationAnswer =>
  problemAnswer(isWrite(head.method, target) ? { ...failure, outcome } : failure);

function unlessDisconnected(
  call: Arrived,
  answer: OperationAnswer,
  failure: Failure | null,
): OperationAnswer {
  if (failure === null) return answer;
  if (answer.body instanceof ReadableStream) void answer.body.cancel().catch(() => {});
  return withoutContact(call, failure, "unknown");
}

/** The sentences of a store speak of "the nodes" and "the leader", which are those of the shard here. */
function namingShard(place: ShardPlace, failure: Failure): Failure {
  const name = place.shards > 1 ? subjectOf(place) : `keyspace ${place.keyspace}`;
  const { detail } = failure;
  return ofShard(
    place,
    detail.includes(name) ? failure : { ...failure, detail: `${name}: ${detail}` },
  );
}

/** An answer without an end, such as a watch, breaks off when `ended` aborts. */
function answerUntil(answer: OperationAnswer, ended: AbortSignal | undefined): OperationAnswer {
  if (!(answer instanceof Response) || answer.body === null || ended === undefined) return answer;
  if (!answer.headers.has("x-accel-buffering")) return answer;
  return new Response(streamUntil(answer.body, ended), answer);
}
