/** `POST /v1/objects/KIND/ID/METHOD`: calls a method of a replicated object. The body is the list of its arguments. */

import { decodedPath, objectPathPrefix, pathOf } from "../../store/format/key-path.ts";
import type { HttpAnswer } from "../../api/http/answer.ts";
import { methodNotAllowed, problemAnswer } from "../../api/http/problem.ts";
import { badRequest, type Result } from "../../store/failure.ts";
import type { AskedCall, ObjectPort } from "../../store/objects.ts";
import { jsonIn, writeIn, type JsonCall } from "../../api/json-request.ts";

const asWrite = { write: true };

export async function answerObject(call: JsonCall, objects: ObjectPort): Promise<HttpAnswer> {
  const { method } = call.head;
  if (method !== "POST") return methodNotAllowed(method, "POST");
  const read = callIn(call);
  if (!read.ok) return problemAnswer(read, asWrite);
  const answer = await objects.call(read.asked);
  if (!answer.ok) return problemAnswer(answer, asWrite);
  const headers = {
    "Content-Type": "application/json",
    "X-Content-Type-Options": "nosniff",
    "Cross-Origin-Resource-Policy": "same-origin",
    "Cache-Control": "no-store",
    "X-KV-Revision": String(answer.revision),
  };
  return { status: 200, headers, body: answer.result };
}

function callIn(call: JsonCall): Result<{ readonly asked: AskedCall }> {
  const parts = pathOf(call.target).slice(objectPathPrefix.length).split("/");
  const [kind = "", rawId = "", method = ""] = parts;
  if (parts.length !== 3 || parts.includes("")) {
    const example = "/v1/objects/counter/visits/add";
    return badRequest(`the path has to name a kind, an id and a method, as in ${example}`);
  }
  const id = decodedPath(rawId);
  if (!id.ok) return id;
  const write = writeIn(call);
  if (!write.ok) return write;
  const json = write.bytes.length === 0 ? { ok: true as const, value: [] } : jsonIn(call);
  if (!json.ok) return json;
  if (!Array.isArray(json.value)) {
    return badRequest("the body is not an array; send the arguments as one, such as [5]", "body");
  }
  const args: readonly unknown[] = json.value;
  return { ok: true, asked: { kind, id: id.text, method, args, ...write.idempotency } };
}
