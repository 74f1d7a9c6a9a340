/** `/v1/objects`: calls of replicated objects (`node/service/`). `cmd/requests/call.ts` has the command. */

import * as v from "valibot";
import { parseJson } from "../../../../client/wire/users-json.ts";
import { jsonAnswer, writtenKind } from "../../../api/operations/answer-kinds.ts";
import { operation, type Declaration } from "../../../api/operations/command.ts";
import { jsonOfBody } from "../../../api/operations/input.ts";
import { badRequest } from "../../../store/failure.ts";
import { documented, withTraits } from "../../../store/field.ts";
import { decodedPath, pathOf } from "../../../store/format/key-path.ts";
import { hasCode, hasText } from "../../../api/http/problem.ts";
import type { OperationAnswer } from "../../../api/operations/operation.ts";

const idBytesMax = 512;

/** The service checks the length of an id. */
const idSegment = withTraits(v.string(), {
  jsonSchema: { type: "string", minLength: 1, maxLength: idBytesMax },
});

const completePath = /^\/v1\/objects(?:\/[^/]+){3}$/;
const incompletePath = badRequest(
  "the path has to name a kind, an id and a method, as in /v1/objects/counter/visits/add",
);
const notAnArray = badRequest(
  "the body is not an array; send the arguments as one, such as [5]",
  "body",
);

/** Only the size of the body limits the number of values. */
const anyArguments = { parse: parseJson, valuesMax: Infinity };

/** Whether a node has not run a call, because its code lacks the method, or rejects the arguments or the state. */
function lacksMethod(answer: OperationAnswer): boolean {
  if (answer.status === 400) return hasText(answer, '"field":"args[');
  return answer.status === 404 && hasCode(answer, "not_found");
}

export const callObject = operation({
  id: "call",
  summary: "Calls a method of a replicated object",
  description: "Only nodes inside a service have the methods.",
  route: "POST /v1/objects/{kind}/{id}/{method}",
  rightKind: "write",
  hosted: { lacksCode: lacksMethod },
  patterns: ["/v1/objects/*"],
  path: {
    kind: documented(v.string(), "Such as `counter`."),
    id: documented(idSegment, "The name of the object, percent-encoded."),
    method: documented(v.string(), "Such as `add`."),
  },
  headers: {
    "KV-Resent": documented(
      v.optional(v.string()),
      "Send `1` with a retry after a closed connection, so that a method that ends its process does not end every node. Needs an `Idempotency-Key`.",
    ),
  },
  ownBody: {
    description: "The arguments. Without a body there are none.",
    types: { "application/json": v.array(v.unknown()) },
  },
  answer: writtenKind("What the method returned, or `null`.", v.unknown()),
  errors: {
    400: "An argument is invalid. `field` names it, such as `args[0]`.",
    404: "This node has no objects of this kind, or they have no such method.",
    409: "The method has refused the call. `refusal` has its code and data, if it has given any.",
    413: "The object would be too large.",
    415: "The body is not `application/json`.",
  },
  shardBy({ kind, id }) {
    const decoded = decodedPath(id);
    return decoded.ok ? { key: `${kind}/${decoded.text}` } : decoded;
  },
  async run({ objects }, { kind, id, method }, { head, target, body, once, requester }) {
    if (!completePath.test(pathOf(target))) return incompletePath;
    const decoded = decodedPath(id);
    if (!decoded.ok) return decoded;
    const json =
      body.length === 0 ? ({ ok: true, value: [] } as const) : jsonOfBody(head, body, anyArguments);
    if (!json.ok) return json;
    if (!Array.isArray(json.value)) return notAnArray;
    const called = await objects.call({
      kind,
      id: decoded.text,
      method,
      args: json.value,
      isResent: head.headers.has("kv-resent"),
      hasLeft: () => requester.disconnectSignal().aborted,
      ...once,
    });
    if (!called.ok) return called;
    // The result is JSON already.
    const answer = jsonAnswer(200, {}, { "X-KV-Revision": String(called.revision) });
    return { ...answer, body: called.result };
  },
});

export const objectDeclarations: readonly Declaration[] = [callObject];
