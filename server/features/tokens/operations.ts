/**
 * `/v1/tokens`: the access tokens of the cluster.
 *
 *     POST /v1/tokens          makes a token. Its text is in this answer, and nowhere else
 *     GET /v1/tokens           lists all tokens, without their texts
 *     GET /v1/tokens/self      the token of this request
 *     DELETE /v1/tokens/ID     revokes a token
 *
 * With `id` and `sha256` in the request, the client has made the text itself, and it never leaves the client.
 */

import { rightsIn } from "../../api/access/rights.ts";
import { durationForm } from "../../store/format/duration.ts";
import { Fields, reading } from "../../store/format/json-fields.ts";
import { pathOf, queryOf } from "../../store/format/key-path.ts";
import type { HttpAnswer } from "../../api/http/answer.ts";
import { methodNotAllowed, problemAnswer } from "../../api/http/problem.ts";
import { badRequest } from "../../store/failure.ts";
import type { Store } from "../../store/store.ts";
import type { NewToken, TokenInfo } from "../../store/tokens.ts";
import { bareIn, jsonAnswer, jsonIn, type JsonCall } from "../../api/json-request.ts";
import { parseQuery } from "../../api/query.ts";

const asWrite = { write: true };
const prefix = "/v1/tokens/";

/** Answers are remembered with their idempotency key, and this one would contain a secret. */
const unrepeatable = badRequest(
  "this request takes no `Idempotency-Key`; to repeat it safely, send `id` and `sha256` of your own token",
  "idempotency-key",
);

const tokenJson = ({ usedMs, ...token }: TokenInfo): object =>
  usedMs === null ? token : { ...token, usedMs };

export async function answerTokens(call: JsonCall, store: Store): Promise<HttpAnswer> {
  const { method } = call.head;
  if (method === "POST") return create(call, store);
  if (method !== "GET" && method !== "HEAD") return methodNotAllowed(method, "GET, HEAD, POST");
  const parsed = parseQuery(queryOf(call.target), []);
  if (!parsed.ok) return problemAnswer(parsed);
  const answer = await store.tokens.list();
  if (!answer.ok) return problemAnswer(answer);
  return jsonAnswer(200, { tokens: answer.tokens.map(tokenJson) });
}

export async function answerToken(call: JsonCall, store: Store): Promise<HttpAnswer> {
  const { method } = call.head;
  const id = pathOf(call.target).slice(prefix.length);
  if (id === "self") {
    if (method !== "GET" && method !== "HEAD") return methodNotAllowed(method, "GET, HEAD");
    const parsed = parseQuery(queryOf(call.target), []);
    const answer = parsed.ok ? await store.tokens.self() : parsed;
    if (!answer.ok) return problemAnswer(answer);
    return jsonAnswer(200, { token: answer.token && tokenJson(answer.token) });
  }
  if (method !== "DELETE") return methodNotAllowed(method, "DELETE");
  const read = bareIn(call);
  if (!read.ok) return problemAnswer(read, asWrite);
  const done = await store.tokens.revoke(id);
  if (!done.ok) return problemAnswer(done, asWrite);
  return jsonAnswer(200, { revoked: tokenJson(done.token), waitingFor: done.waitingFor });
}

async function create(call: JsonCall, store: Store): Promise<HttpAnswer> {
  if (call.head.headers.has("idempotency-key")) return problemAnswer(unrepeatable, asWrite);
  const read = jsonIn(call);
  if (!read.ok) return problemAnswer(read, asWrite);
  const asked = reading((): NewToken => {
    const fields = new Fields(read.value, "");
    const rights = rightsIn(fields.object("rights"));
    const ttlMs = fields.has("ttl")
      ? (fields.duration("ttl") ?? fields.wrong("ttl", durationForm))
      : undefined;
    const isMade = fields.has("id") || fields.has("sha256");
    const token = {
      name: fields.text("name"),
      rights,
      ...(ttlMs === undefined ? {} : { ttlMs }),
      ...(isMade ? { made: { id: fields.text("id"), sha256: fields.text("sha256") } } : {}),
    };
    fields.end();
    return token;
  });
  if (!asked.ok) return problemAnswer(asked, asWrite);
  const done = await store.tokens.create(asked.value);
  if (!done.ok) return problemAnswer(done, asWrite);
  const { token, text, waitingFor } = done;
  const secret = text === null ? {} : { token: text };
  return jsonAnswer(201, { ...tokenJson(token), ...secret, waitingFor });
}
