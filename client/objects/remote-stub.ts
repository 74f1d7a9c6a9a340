/**
 * An object whose methods run on the nodes of its service. Each call is one `POST /v1/objects/KIND/ID/METHOD`, with the
 * idempotency key and the retries of the client. The caller has only the type of the kind, so a proxy stands for the methods.
 *
 * If a node rejects the arguments, each other node is asked, because it may have newer code. A node that is silent or has a
 * temporary error is tried up to three times. A node that refuses connections is skipped.
 */

import { parseJson } from "../wire/users-json.ts";
import type { Reply } from "../requests/call.ts";
import { checkOptions } from "../requests/option-checks.ts";
import type { RequestOptions } from "../requests/options.ts";
import type { RequestPort } from "../requests/port.ts";
import { notOfNode, revisionOf } from "../requests/reply.ts";
import { jsonHeaders } from "../requests/request-parts.ts";
import { textOf } from "../values/bytes.ts";
import { badArgument, KvError } from "../values/error.ts";
import { argumentsJson } from "./checked-arguments.ts";
import type { JsonArguments, JsonOf, NullForUndefined } from "../values/json-types.ts";
import type { Kind } from "./kind.ts";
import { isMethodName, kindNameProblem, remoteIdProblem } from "./object-id.ts";
import { Refusal } from "./refusal.ts";

/** The methods of an object without `self`. Arguments and results are JSON, so a result `undefined` arrives as null. */
export type RemoteStub<M> = unknown extends M
  ? Readonly<Record<string, (...args: unknown[]) => Promise<unknown>>>
  : {
      readonly [N in keyof M as Exclude<N, ImplicitName>]: M[N] extends (
        self: never,
        ...args: infer A
      ) => infer R
        ? (...args: JsonArguments<A>) => Promise<NullForUndefined<JsonOf<R>>>
        : never;
    };

/** The language calls these by itself, for example when a program logs the stub. That must not send a request. */
type ImplicitName = keyof typeof Object.prototype | "toJSON";

interface RemoteObject {
  readonly kind: Kind | string;
  readonly id: string;
  readonly options: RequestOptions;
}

export function remoteStub(port: RequestPort, { kind, id, options }: RemoteObject): object {
  checkOptions("remote", options);
  const name = typeof kind === "object" ? kind?.name : kind;
  const { signal, idempotencyKey } = options;
  const asked = { signal, idempotencyKey } as RequestOptions;
  const call = async (method: string, args: readonly unknown[]): Promise<unknown> => {
    const path = `${pathOfObject(name, id)}/${method}`;
    const body = argumentsJson(`${name}.${method}`, args);
    const request = { method: "POST", path, headers: jsonHeaders, body } as const;
    const routing = { needsMethod: true, shardHint: `${name}/${id}` };
    return resultIn(await port.request({ ...request, ...routing }, asked).catch(throwRefusal));
  };
  return new Proxy(Object.freeze({}), {
    get: (target, method) =>
      typeof method === "string" &&
      isMethodName(method) &&
      !(method in target) &&
      method !== "toJSON"
        ? (...args: readonly unknown[]) => call(method, args)
        : (Reflect.get(target, method) as unknown),
  });
}

function pathOfObject(kind: string, id: string): string {
  const fields = { outcome: "not_applied" } as const;
  const ofKind = kindNameProblem(kind);
  if (ofKind !== null) throw badArgument(ofKind, "kind", fields);
  const ofId = remoteIdProblem(id);
  if (ofId !== null) throw badArgument(ofId, "id", fields);
  return `/v1/objects/${kind}/${encodeURIComponent(id)}`;
}

function throwRefusal(error: unknown): never {
  if (!KvError.is(error, "refused")) throw error;
  throw new Refusal(error.message, error.refusal);
}

function resultIn(reply: Reply): unknown {
  // A server that is not a node may answer 200 with JSON too.
  revisionOf(reply, "unknown");
  try {
    return parseJson(textOf(reply.bytes));
  } catch {
    throw notOfNode("unknown");
  }
}
