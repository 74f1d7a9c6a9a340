/** The requests of the simulated clients, as the relay carries them: `GET` reads a counter, and `POST` increments it. */

import { GroupCluster } from "../../../lab/groups/group-cluster.ts";
import type { GroupProcess } from "../../../lab/groups/group-process.ts";
import type { ReplicaStore } from "../../../server/app/replica-store.ts";
import { assert, must } from "../../../server/base/assert.ts";
import { index, type Index, type NodeId } from "../../../server/raft/entry.ts";
import {
  Relay,
  type RelayedAnswer,
  type RelayedRequest,
  type RelayResult,
} from "../../../server/replica/relay/relay.ts";
import { ShardRouting } from "../../../server/replica/relay/routing.ts";
import { integerOfBytes } from "../../../server/state/commands/integer.ts";
import type { Result } from "../../../server/store/failure.ts";

type CallAnswer = Result<{ readonly value: number }>;

/** Called with the revision of each successful write. */
type Acknowledged = (revision: Index) => void;

interface CounterCall {
  readonly group: number;
  readonly key: string;
  readonly isWrite: boolean;
}

/** The parts of a node that bring a request to a replica. */
interface Router {
  readonly process: GroupProcess;
  readonly relay: Relay;
  readonly routing: ShardRouting;
  /** Returns null if the node rejects the request. */
  readonly execute: (request: RelayedRequest) => Promise<RelayedAnswer> | null;
}

/** A cluster whose nodes take these requests, without HTTP. */
export class CountingCluster extends GroupCluster {
  readonly #routers = new WeakMap<GroupProcess, Router>();

  serve(process: GroupProcess): Relay {
    const { id, clock, life, network, random, replicas } = process;
    const execute: Router["execute"] = (request) =>
      this.servesKeyspaces(process) ? this.#execute(process, request) : null;
    const relay = new Relay({
      ...{ clock, random, network, onBug: life.fatal },
      execute,
    });
    const routing = new ShardRouting({
      ...{ clock, limits: this.options.limits },
      nodesFor: (shard) => replicas.nodesFor(shard),
      isSilent: (node) => node !== id && relay.isSilent(node),
    });
    this.#routers.set(process, { process, relay, routing, execute });
    return relay;
  }

  /** Whether the node executes requests for its replicas. */
  protected servesKeyspaces(_process: GroupProcess): boolean {
    return true;
  }

  #execute({ id, replicas }: GroupProcess, request: RelayedRequest): Promise<RelayedAnswer> | null {
    const { group } = request;
    const acknowledged = (revision: Index): void => {
      // The relay would turn a failed check into a response.
      try {
        this.checks.acknowledged(group, id, revision);
      } catch (error) {
        this.fail(error);
      }
    };
    const replica = replicas.serving(group);
    return replica && executeCall(replica.store, request, acknowledged);
  }

  call(process: GroupProcess, call: CounterCall): Promise<CallAnswer> {
    return sendCall(must(this.#routers.get(process), "the process has started"), call);
  }
}

const { signal: never } = new AbortController();

async function sendCall(router: Router, { group, key, isWrite }: CounterCall): Promise<CallAnswer> {
  const request: RelayedRequest = {
    ...{ group, method: isWrite ? "POST" : "GET", target: `/${key}`, headers: [] },
    ...{ body: new Uint8Array(), address: null, isTrusted: true },
  };
  const ask = async (to: NodeId): Promise<RelayResult> => {
    if (to !== router.process.id) return router.relay.send(to, request, never);
    const answer = await router.execute(request);
    return answer === null ? { kind: "rejected" } : { kind: "answered", answer };
  };
  const routed = await router.routing.route<CallAnswer>({
    ...{ isWrite, signal: never },
    shard: () => router.process.catalog.table.shard(group),
    async attempt(to) {
      const result = await ask(to);
      if (result.kind !== "answered") return result;
      const answer = callAnswerOf(result.answer);
      const isDone = answer.ok || answer.outcome === "unknown";
      return isDone ? { kind: "answered", answer, leader: null } : { kind: "unavailable", answer };
    },
  });
  if (routed.kind === "answered") return routed.answer;
  const outcome = routed.kind === "unknown" ? "unknown" : "not_applied";
  return { ok: false, code: "no_leader", detail: routed.kind, outcome };
}

async function executeCall(
  store: ReplicaStore,
  request: RelayedRequest,
  acknowledged: Acknowledged,
): Promise<RelayedAnswer> {
  const key = request.target.slice(1);
  const answer = await (request.method === "GET"
    ? read(store, key)
    : increment(store, key, acknowledged));
  return { status: 200, headers: {}, body: Buffer.from(JSON.stringify(answer)) };
}

const callAnswerOf = ({ body }: RelayedAnswer): CallAnswer =>
  JSON.parse(Buffer.from(body as Uint8Array).toString()) as CallAnswer;

async function read(store: ReplicaStore, key: string): Promise<CallAnswer> {
  const answer = await store.get(key);
  if (!answer.ok) return answer;
  return { ok: true, value: answer.row === null ? 0 : Number(integerOfBytes(answer.row.value)) };
}

async function increment(
  store: ReplicaStore,
  key: string,
  acknowledged: Acknowledged,
): Promise<CallAnswer> {
  const answer = await store.atomic({ op: "incr", key, by: 1n, min: null, max: null });
  if (!answer.ok) return answer;
  const { result } = answer;
  assert("value" in result && "revision" in result, "an increment has a value and a revision");
  acknowledged(index(result.revision));
  return { ok: true, value: Number(result.value) };
}
