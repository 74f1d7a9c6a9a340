/**
 * Requests below `/keyspaces/NAME` that have passed the gate and the guards. The dispatcher answers those for `default` itself,
 * and gives the others to a `KeyspaceRouter` (`server/app/keyspaces/keyspace-requests.ts`).
 */

import type { NodeId } from "../../raft/entry.ts";
import {
  defaultKeyspace,
  keyspaceNameForm,
  keyspaceNameRule,
} from "../../state/catalog/catalog.ts";
import { badRequest, invalidValue, shownValue, type Failure } from "../../store/failure.ts";
import type { KeyspacePath } from "../../store/format/keyspace-path.ts";
import type { KnownToken } from "../access/token-table.ts";
import type { RequestHead } from "../http/answer.ts";
import type { HttpOptions } from "./http-options.ts";
import type { Answering, Arrived, OperationAnswer } from "./operation.ts";
import type { Resource } from "./routes.ts";
import { withHeaders } from "./with-headers.ts";
import type { DomainPorts } from "../access/domain-ports.ts";

export interface KeyspaceRequest {
  /** Its target has no prefix. */
  readonly call: Arrived;
  readonly path: KeyspacePath;
  readonly resource: Resource;
  /** Null if the request needs none. */
  readonly token: KnownToken | null;
  /** The failure if the operation would drop a part of the request. It is reported if the keyspace exists. */
  readonly dropped?: Failure | null;
  /** Makes the answer for a failure, in the form of the request's protocol. */
  readonly refuse: (failure: Failure) => OperationAnswer;
  /** Answers with the port of `default`, in which `hosted` replaces ports of domains. */
  readonly answerHere: (hosted?: Partial<DomainPorts>) => Answering;
  /** If false, the answer depends on no data, so `answerHere` gives it for every keyspace that exists. */
  readonly needsReplica: boolean;
}

export interface KeyspaceRouter {
  /** The name is valid, and is not `default`. */
  answer(request: KeyspaceRequest): Answering;
  /** Answers `/readyz` for the keyspace with this id. Null if this node knows none. */
  probe(id: string, call: Arrived, resource: Resource): Answering | null;
  /** False if `answerInDefault` would only call `here`. */
  mayPassOn?(call: Arrived, resource: Resource): boolean;
  /** Answers a request for `default`: with `here`, or by another node if this one lacks the history or is left behind. */
  answerInDefault?(
    call: Arrived,
    resource: Resource,
    here: () => Answering,
    refuse?: KeyspaceRequest["refuse"],
  ): Answering;
}

/** Has the id of the keyspace, in every answer. A request may have it too. */
export const keyspaceIdHeader = "X-KV-Keyspace";
export const shardHeader = "X-KV-Shard";
/** Has the number of shards and the depth of their keys, in every answer of a keyspace with several shards. */
export const layoutHeader = "X-KV-Shards";

const defaultId = 0;

export const shardHeaderValue = (shard: number, leader: NodeId | null): string =>
  leader === null ? String(shard) : `${shard}; leader=${leader}`;

export const unknownKeyspace = (name: string): Failure => ({
  ok: false,
  code: "no_keyspace",
  detail: `there is no keyspace ${name}; see kv keyspace list, or make it with kv keyspace create ${name}`,
});

/** Returns the failure if the request is meant for another keyspace of this name, or for a shard that does not exist. */
export function otherKeyspace(
  { call, path }: Pick<KeyspaceRequest, "call" | "path">,
  { id, shards }: { readonly id: number; readonly shards: number },
): Failure | null {
  const meant = meantKeyspace(call.head);
  if (meant !== null && meant !== String(id)) {
    const detail = `the keyspace ${path.name} with the id ${meant} was deleted; the present one has the id ${id}`;
    return { ok: false, code: "no_keyspace", detail, field: keyspaceIdHeader.toLowerCase() };
  }
  if (path.shard === null || Number(path.shard) < shards) return null;
  const detail = `the keyspace ${path.name} has no shard ${path.shard}; its last shard is ${shards - 1}`;
  return { ok: false, code: "no_keyspace", detail, field: "shard" };
}

export const meantKeyspace = ({ headers }: RequestHead): string | null =>
  headers.get("x-kv-keyspace");

const numberForm = /^(?:0|[1-9]\d{0,9})$/;

function invalidPrefix({ call, path: { name, shard } }: KeyspaceRequest): Failure | null {
  if (!keyspaceNameForm.test(name)) {
    const detail = `${shownValue(name)} is not the name of a keyspace; use ${keyspaceNameRule}`;
    return badRequest(detail, "keyspace");
  }
  if (shard !== null && !numberForm.test(shard)) return invalidValue("shard", shard, "a number");
  const meant = meantKeyspace(call.head);
  return meant === null || numberForm.test(meant)
    ? null
    : invalidValue("x-kv-keyspace", meant, "the number in this header of an answer");
}

/** Returns the failure if a request without `/keyspaces/NAME` is meant for another keyspace than `default`. */
export function missingPrefix(head: RequestHead): Failure | null {
  const meant = meantKeyspace(head);
  if (meant === null || meant === String(defaultId) || meant === defaultKeyspace) return null;
  const advice = "to select a keyspace, put /keyspaces/NAME before the path";
  const field = keyspaceIdHeader.toLowerCase();
  if (!numberForm.test(meant)) {
    return badRequest(`\`${field}\` is ${shownValue(meant)}, which is not an id; ${advice}`, field);
  }
  const detail = `this path does not belong to the keyspace with the id ${meant}; ${advice}`;
  return { ok: false, code: "no_keyspace", detail, field };
}

export function answerInKeyspace(request: KeyspaceRequest, options: HttpOptions): Answering {
  const { path, refuse, answerHere } = request;
  const invalid = invalidPrefix(request);
  if (invalid !== null) return refuse(invalid);
  if (path.name !== defaultKeyspace) {
    return options.keyspaces?.answer(request) ?? refuse(unknownKeyspace(path.name));
  }
  const other = otherKeyspace(request, { id: defaultId, shards: 1 }) ?? request.dropped ?? null;
  return withHeaders(other === null ? answerHere() : refuse(other), {
    [keyspaceIdHeader]: String(defaultId),
    [shardHeader]: shardHeaderValue(0, options.leaderId?.() ?? null),
  });
}
