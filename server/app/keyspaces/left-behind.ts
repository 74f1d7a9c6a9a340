/**
 * A replica of `default` whose disk had no room is left behind (`server/replica/loop/space/group-space.ts`), and cannot serve. A client
 * behind a proxy, or in the process of the node, cannot choose another node. So the node relays requests for data to the other
 * voters, which check the token again. Shards need nothing of this, because their requests go to any replica that has caught up.
 */

import { isWrite } from "../../api/http/answer.ts";
import type { OperationAnswer } from "../../api/operations/operation.ts";
import type { Resource } from "../../api/operations/routes.ts";
import { voters } from "../../raft/configuration.ts";
import type { NodeId } from "../../raft/entry.ts";
import type { Replica } from "../../replica/loop/replica.ts";
import { mayStillHappen, type Failure } from "../../store/failure.ts";
import type { PastRequest } from "./past-requests.ts";
import { attemptOf } from "./relayed-forms.ts";

interface RequestForOthers extends Omit<PastRequest, "replica"> {
  readonly self: NodeId;
  readonly refuse: (failure: Failure) => OperationAnswer;
  readonly replica: Pick<Replica, "configuration" | "leadership">;
}

/** Every keyspace has these operations, but in `default` they concern the asked node. */
const ofAskedNode: ReadonlySet<string> = new Set(["ready", "compact", "shardMap"]);

/** These operations on the cluster need the newest state of `default`, and help to empty a node. */
const ofCluster: ReadonlySet<string> = new Set([
  "keyspaces",
  "keyspace",
  "setKeyspace",
  "deleteKeyspace",
  "repair",
  "setRepair",
  "endRepair",
]);

/** Whether every replica of `default` can answer the request. */
export function isForAnyReplica({ operations }: Resource, method: string): boolean {
  const operation = operations.get(method);
  if (operation === undefined) return false;
  return operation.scope === "keyspace"
    ? !ofAskedNode.has(operation.id)
    : ofCluster.has(operation.id);
}

const broken: Failure = {
  ok: false,
  code: "timeout",
  detail: `this node has passed the write to another node, which did not answer; it ${mayStillHappen}`,
  outcome: "unknown",
};

/** Asks the leader first. If no voter executes the request, this node answers it. */
export async function answerFromOthers(request: RequestForOthers): Promise<OperationAnswer> {
  const { call, here, replica, resource, self, send } = request;
  const operation = resource.operations.get(call.head.method);
  const leads = (id: NodeId): number => Number(id === replica.leadership.leaderId);
  const others = voters(replica.configuration).filter((id) => id !== self);
  for (const to of others.sort((a, b) => leads(b) - leads(a))) {
    const attempt = attemptOf(await send(to, []), operation?.hosted?.lacksCode);
    if (attempt.kind === "answered") return attempt.answer;
    if (attempt.kind === "broken" && isWrite(call.head.method, call.target))
      return request.refuse(broken);
  }
  return here();
}
