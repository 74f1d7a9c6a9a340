/**
 * Each replica has a history of its own, and the histories begin at different revisions. A client behind a proxy cannot choose
 * the node. So if a request needs more history than its replica has, that node relays it to the member with the most:
 *
 *   - a read at a revision, or a watch, that the replica has answered with 410
 *   - a read that waits after an earlier revision than the replica has, and finds no row
 *   - the versions of a key, because they end where the history begins
 *
 * The second node checks the token again, and does not relay the request further. This holds for `default` and for shards.
 */

import { lastEventId, positionIn } from "../../api/event-id.ts";
import { isPlainKeyPath } from "../../store/format/key-path.ts";
import type { Answering, Arrived, OperationAnswer } from "../../api/operations/operation.ts";
import type { Resource } from "../../api/operations/routes.ts";
import { keyHistory } from "../../domains/keys/key-history.ts";
import { getOperation } from "../../domains/keys/key.ts";
import type { NodeId } from "../../raft/entry.ts";
import type { Replica } from "../../replica/loop/replica.ts";
import type { RelayedRequest, RelayResult } from "../../replica/relay/relay.ts";
import { attemptOf } from "./relayed-forms.ts";

export interface PastRequest {
  /** Its target has no prefix. */
  readonly call: Arrived;
  readonly resource: Resource;
  readonly replica: Pick<Replica, "historyFloor" | "historyFloors">;
  /** Executes the request on that replica. */
  readonly here: () => Answering;
  /** Relays the request to another member, with further headers. */
  readonly send: (to: NodeId, headers: RelayedRequest["headers"]) => Promise<RelayResult>;
}

/** Marks a request that a replica with less history has relayed. */
const pastHeader = "kv-relay-past";

const pastParameter = /[?&](?:revision|after)=/;

/** Whether the answer may depend on how far back the history reaches. It is asked for every request. */
export function readsPast({ operations }: Resource, { head, target }: Arrived): boolean {
  if (isPlainKeyPath(target)) return false;
  const operation = operations.get(head.method);
  if (operation?.readsHistory !== true) return false;
  const isPlainGet = operation.id === getOperation.id && !pastParameter.test(target);
  return !isPlainGet && !head.headers.has(pastHeader);
}

export async function answerFromLongest(request: PastRequest): Promise<OperationAnswer> {
  const { call, here, replica, resource } = request;
  const { id } = resource.operations.get(call.head.method) ?? {};
  const query = new URLSearchParams(call.target.split("?").slice(1).join("?"));
  const floor = replica.historyFloor;
  // Another replica may lack the newest versions, which a local read of this one has.
  if (id === keyHistory.id && (query.get("level") !== "local" || query.has("revision")))
    return (await fromLonger(request, { floor, needed: null })) ?? here();
  const answer = await here();
  const failure = answer instanceof Response ? undefined : answer.failure;
  if (failure?.code === "compacted") {
    const given = call.head.headers.get(lastEventId) || query.get("since");
    const needed = Number(given === null ? query.get("revision") : positionIn(given));
    const lack = { floor: failure.oldestRevision ?? floor, needed };
    return (await fromLonger(request, lack)) ?? answer;
  }
  const after = id === getOperation.id ? Number(query.get("after") ?? Infinity) : Infinity;
  if (answer.status !== 404 || after >= floor) return answer;
  return (await fromLonger(request, { floor, needed: after })) ?? answer;
}

interface Lack {
  /** The history of the replica began here when it got the request. */
  readonly floor: number;
  /** The revision that the request needs. Null if a short history serves it too. */
  readonly needed: number | null;
}

/** The statuses of a request that a replica has executed on its data. */
const executed: ReadonlySet<number> = new Set([200, 304, 404, 410, 412]);

/** Null if no replica with a longer history has answered. */
async function fromLonger(
  { here, replica, send }: PastRequest,
  { floor, needed }: Lack,
): Promise<OperationAnswer | null> {
  if (floor === 0) return null;
  const floors = [...(await replica.historyFloors())].sort(([, a], [, b]) => a - b);
  // The replica may have copied more history meanwhile.
  const ownFloor = Math.min(floor, replica.historyFloor);
  /** The answer of a replica that has the revision, but cannot serve now. After a 410 the client would not retry. */
  let passing: OperationAnswer | null = null;
  for (const [to, reached] of floors.filter(([, each]) => each < ownFloor)) {
    const attempt = attemptOf(await send(to, [[pastHeader, "1"]]));
    if (!("answer" in attempt)) continue;
    const { status } = attempt.answer;
    if (executed.has(status)) return (status === 410 ? passing : null) ?? attempt.answer;
    if (needed !== null && reached <= needed && (status === 429 || status === 503))
      passing = attempt.answer;
  }
  return ownFloor < floor ? here() : passing;
}
