/** The requests of the simulated clients, as the relay carries them: `GET` reads a counter, and `POST` increments it. */

import type { NodeStore } from "../../../server/app/node-store.ts";
import type { NodeId } from "../../../server/raft/entry.ts";
import type {
  Relay,
  RelayedAnswer,
  RelayedRequest,
  RelayResult,
} from "../../../server/replica/relay/relay.ts";
import type { ShardRouting } from "../../../server/replica/relay/routing.ts";
import type { CatalogAccess } from "../../../server/replica/shards/catalog-access.ts";
import { integerOfBytes } from "../../../server/state/commands/integer.ts";
import type { Result } from "../../../server/store/failure.ts";

type CallAnswer = Result<{ readonly value: number }>;

/** The parts of a node that bring a request to a replica. */
interface Router {
  readonly id: NodeId;
  readonly catalog: CatalogAccess;
  readonly relay: Relay;
  readonly routing: ShardRouting;
  execute(request: RelayedRequest): Promise<RelayedAnswer> | null;
}

const { signal: never } = new AbortController();

export async function sendCall(
  router: Router,
  { group, key, isWrite }: { group: number; key: string; isWrite: boolean },
): Promise<CallAnswer> {
  const request: RelayedRequest = {
    ...{ group, method: isWrite ? "POST" : "GET", target: `/${key}`, headers: [] },
    ...{ body: new Uint8Array(), address: null, isTrusted: true },
  };
  const ask = async (to: NodeId): Promise<RelayResult> => {
    if (to !== router.id) return router.relay.send(to, request, never);
    const answer = await router.execute(request);
    return answer === null ? { kind: "rejected" } : { kind: "answered", answer };
  };
  const routed = await router.routing.route<CallAnswer>({
    ...{ isWrite, signal: never },
    shard: () => router.catalog.table.shard(group),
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

export async function executeCall(
  store: NodeStore,
  request: RelayedRequest,
): Promise<RelayedAnswer> {
  const key = request.target.slice(1);
  const answer = await (request.method === "GET" ? read(store, key) : increment(store, key));
  return { status: 200, headers: {}, body: Buffer.from(JSON.stringify(answer)) };
}

const callAnswerOf = ({ body }: RelayedAnswer): CallAnswer =>
  JSON.parse(Buffer.from(body as Uint8Array).toString()) as CallAnswer;

async function read(store: NodeStore, key: string): Promise<CallAnswer> {
  const answer = await store.get(key);
  if (!answer.ok) return answer;
  return { ok: true, value: answer.row === null ? 0 : Number(integerOfBytes(answer.row.value)) };
}

async function increment(store: NodeStore, key: string): Promise<CallAnswer> {
  const answer = await store.atomic({ op: "incr", key, by: 1n, min: null, max: null });
  return answer.ok
    ? { ok: true, value: Number("value" in answer.result && answer.result.value) }
    : answer;
}
