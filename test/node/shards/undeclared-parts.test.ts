/** No operation drops a part of a request that could change its effect. The first test asks every operation, on every way to it. */

import { Agent } from "node:http";
import { connect } from "node:http2";
import { test } from "uvu";
import * as assert from "uvu/assert";
import {
  methodOf,
  templateOf,
  type HttpOperation,
} from "../../../server/api/operations/operation.ts";
import { servedOperations } from "../../../server/app/openapi.ts";
import { must } from "../../../server/base/assert.ts";
import { nodeId } from "../../../server/raft/entry.ts";
import { askPort } from "../../e2e/http.ts";
import { scenario, shared, type Scope } from "../../e2e/scope.ts";
import { examplePathOf, requestOf } from "../../server/api/access/valid-requests.ts";
import { keyspaceNodes } from "./keyspace-nodes.ts";

/** Node 1 has a replica of `near`, none of `far`, and one of the two shards of `shop`. */
const nodes = shared(async (scope) => {
  const started = await keyspaceNodes(scope);
  await started.create(
    { name: "near", on: [1] },
    { name: "far", on: [2] },
    { name: "shop", on: [[1], [2]] },
  );
  return started;
});

interface Sent {
  readonly method: string;
  readonly target: string;
  readonly headers: Readonly<Record<string, string>>;
  readonly body: string;
}

type Send = (sent: Sent) => Promise<{ readonly status: number; readonly text: string }>;

function overHttp1(scope: Scope): Send {
  const agent = new Agent({ keepAlive: true });
  scope.onEnd(() => agent.destroy());
  return ({ method, target, headers, body }) =>
    askPort(nodes().portOf(1), method, target, { headers, agent, ...(body !== "" && { body }) });
}

function overHttp2(scope: Scope): Send {
  const session = connect(`http://127.0.0.1:${nodes().portOf(1)}`);
  scope.onEnd(() => session.destroy());
  return ({ method, target, headers, body }) =>
    new Promise((resolve, reject) => {
      const head = { ":method": method, ":path": target, ...headers };
      const stream = session.request(head, { endStream: body === "" });
      const response = { status: 0, text: "" };
      stream.on("response", (fields) => (response.status = Number(fields[":status"])));
      stream.on("data", (chunk: Buffer) => (response.text += chunk.toString()));
      stream.on("end", () => resolve(response));
      stream.on("error", reject);
      if (body !== "") stream.end(body);
    });
}

function validRequest(operation: HttpOperation, prefix: string): Sent {
  const { query = "", headers = {}, body = "" } = requestOf(operation.id);
  const isJson = typeof body !== "string";
  return {
    method: methodOf(operation),
    target: prefix + examplePathOf(templateOf(operation)) + query,
    headers: { ...(isJson && { "content-type": "application/json" }), ...headers },
    body: isJson ? JSON.stringify(body) : body,
  };
}

const headersOfReads = {
  "if-match": '"1"',
  "x-kv-ttl": "1h",
  "x-kv-min-revision": "1",
  "x-keyspace": "far",
};
const headersOfWrites = { ...headersOfReads, "if-none-match": "*", "x-ttl": "1h", "x-lease": "1" };

/** These routes say the same about every keyspace and every revision. */
const probes = [
  "console",
  "live",
  "ready",
  "memberReady",
  "safeToStop",
  "safeToStopHost",
  "safeToStopZone",
  "version",
  "metrics",
  "describe",
];

/** Each request has one part that the operation does not obey. The key is the name of that part. */
function wrongRequests(operation: HttpOperation, prefix: string): Map<string, Sent> {
  const valid = validRequest(operation, prefix);
  const isRead = valid.method === "GET";
  const wrong = new Map<string, Sent>();
  if (probes.includes(operation.id)) return wrong;
  const obeyed = Object.keys(operation.headers ?? {}).map((name) => name.toLowerCase());
  if (operation.id === "deleteBelowInBase") obeyed.push("x-ttl");
  const headers: Record<string, string> = { ...(isRead ? headersOfReads : headersOfWrites) };
  if (!isRead || operation.scope !== undefined) headers["x-kv-keyspace"] = "far";
  for (const [name, value] of Object.entries(headers)) {
    if (obeyed.includes(name)) continue;
    wrong.set(name, { ...valid, headers: { ...valid.headers, [name]: value } });
  }
  const changesNothing = isRead || /^(?:denoRead|denoWatch|.*[dD]enoMetadata)$/.test(operation.id);
  for (const name of ["revision", "keyspace", ...(changesNothing ? [] : ["dry_run", "lease"])]) {
    if (name in (operation.query ?? {})) continue;
    const target = `${valid.target}${valid.target.includes("?") ? "&" : "?"}${name}=1`;
    wrong.set(name, { ...valid, target });
  }
  if (isRead || operation.access === "own") return wrong;
  const takesBody = operation.body !== undefined || operation.ownBody !== undefined;
  const json = { ...valid, headers: { ...valid.headers, "content-type": "application/json" } };
  if (!takesBody) wrong.set("body", { ...json, body: '{"only":"a"}' });
  else if (operation.body !== undefined || valid.body.startsWith("{"))
    wrong.set("only", { ...json, body: JSON.stringify({ ...parsed(valid.body), only: "a" }) });
  return wrong;
}

const parsed = (text: string) => JSON.parse(text || "{}") as Record<string, unknown>;

function prefixesOf({ scope }: HttpOperation): string[] {
  const ofShards = ["/keyspaces/shop/shards/1"];
  const ofKeyspaces = ["default", "near", "far"].map((name) => `/keyspaces/${name}`);
  if (scope === undefined) return [""];
  return scope === "shard" ? ["", ...ofShards] : ["", ...ofKeyspaces];
}

scenario("every operation rejects the parts that it does not declare", async (scope) => {
  const [http1, http2] = [overHttp1(scope), overHttp2(scope)];
  const missed: string[] = [];
  const check = async (send: Send, operation: HttpOperation, [name, sent]: [string, Sent]) => {
    const { status, text } = await send(sent);
    const isProblem = operation.access !== "own";
    const needsOutcome =
      isProblem && !/^GET |batch\/(?:read|queries)|v1\/query$/.test(operation.route);
    const isRejected = status === 400 && text.includes(name);
    if (!isRejected || (needsOutcome && parsed(text)["outcome"] !== "not_applied"))
      missed.push(`${sent.method} ${sent.target} with ${name}: ${status} ${text.slice(0, 200)}`);
  };
  for (const operation of servedOperations) {
    for (const wrong of wrongRequests(operation, "")) await check(http2, operation, wrong);
    for (const prefix of prefixesOf(operation)) {
      for (const wrong of wrongRequests(operation, prefix)) await check(http1, operation, wrong);
    }
    if (operation.scope !== "keyspace") continue;
    // The fields of a body are checked after the shard is chosen, and some examples span shards.
    for (const wrong of wrongRequests(operation, "/keyspaces/shop")) {
      if (wrong[0] !== "only") await check(http1, operation, wrong);
    }
  }
  assert.equal(missed, []);
});

test("a compaction with its revision in the query keeps the history", async () => {
  const { ask } = nodes();
  const revisions: number[] = [];
  for (const body of ["1", "2", "3"])
    revisions.push(Number((await ask(1, "PUT /v1/kv/a", { body })).json()["revision"]));
  const rejected = await ask(1, `POST /v1/compact?revision=${revisions[0]}`);
  assert.equal([rejected.status, rejected.json()["outcome"]], [400, "not_applied"]);
  assert.match(rejected.text, "send it as a field of the JSON body");
  assert.is((await ask(1, `GET /v1/kv/a?revision=${revisions[1]}`)).text, "2");
});

test("a request without a prefix that names another keyspace does not reach default", async () => {
  const { ask, serverOf } = nodes();
  const { id } = must(serverOf(1).shards.catalog.table.find("far"), "it exists").keyspace;
  const naming = (meant: number) => ({ headers: { "x-kv-keyspace": String(meant) } });
  assert.is((await ask(1, "PUT /v1/kv/kept", { ...naming(0), body: "v" })).status, 201);
  for (const request of ["DELETE /v1/kv?all=true", "PUT /v1/kv/kept", "GET /v1/kv/kept"]) {
    const rejected = await ask(1, request, naming(id));
    assert.equal([rejected.status, rejected.json()["code"]], [404, "no_keyspace"], request);
  }
  assert.is((await ask(1, "GET /v1/kv/kept")).text, "v");
});

test("a transaction in a batch of requests is rejected if it has a condition in a header", async () => {
  const transaction = '{"then":[{"op":"put","key":"batched","value":"v"}]}';
  const headers = { "Idempotency-Key": "k", "Content-Type": "application/json", "If-Match": '"1"' };
  const body = `${JSON.stringify([["POST", "/v1/txn", transaction.length, headers]])}\n${transaction}`;
  const { text } = await nodes().ask(1, "POST /v1/batch/requests", { body });
  assert.match(text, /"status":400.*"outcome":"not_applied","field":"if-match"/);
  assert.is((await nodes().ask(1, "GET /v1/kv/batched")).status, 404);
});

test("a replica checks a relayed request itself, because the first node may be older", async () => {
  const { shards } = nodes().serverOf(1);
  const group = must(shards.catalog.table.find("far"), "it exists").keyspace.id;
  const request = {
    ...{ group, method: "DELETE", target: "/keyspaces/far/v1/kv?all=true", body: new Uint8Array() },
    ...{ headers: [["if-match", '"1"']] as [string, string][], address: null, isTrusted: true },
  };
  const { relay } = nodes().serverOf(1).http.keyspaces;
  const sent = await relay.send(nodeId(2), request, new AbortController().signal);
  assert.is(sent.kind === "answered" && sent.answer.status, 400);
});

test("an append does not store a part of a value, or an encoded one, as if it were plain", async () => {
  const append = (headers: Record<string, string>) =>
    nodes().ask(1, "POST /v1/kv/log?op=append", { headers, body: "v" });
  assert.is((await append({ "content-range": "bytes 0-0/9" })).status, 400);
  assert.is((await append({ "content-encoding": "gzip" })).status, 415);
});

test("a deletion rejects a body or a header that may limit it", async () => {
  const bodies = ['{"reason":"x","dryRun":true}', '{"options":{"if_match":1}}', '["a"]', "a=1"];
  const names = ["x-kv-dry-run", "x-kv-revision", "x-ttl-ms", "x-lease-id", "x-keyspace"];
  bodies.push('{"pattern":"x*"}', '{"preview":true}', '{"note":{"keep":1}}', '{"users":["a"]}');
  names.push("x-kv-preview", "x-kv-pattern", "x-ttl-minutes", "x-kv-keyspace");
  for (const sent of [
    ...bodies.map((body) => ({ body })),
    ...names.map((name) => ({ headers: { [name]: "default" } })),
  ]) {
    const { status } = await nodes().ask(1, "DELETE /keyspaces/near/v1/kv?all=true", sent);
    assert.is(status, 400, JSON.stringify(sent));
  }
});

test("harmless parts are accepted", async () => {
  const ofProxies = {
    ...{ "x-forwarded-for": "10.0.0.1", "x-request-id": "1", traceparent: "00-1-1-01" },
    ...{ "if-modified-since": "Sat, 01 Jan 2000 00:00:00 GMT", "cache-control": "no-cache" },
  };
  const harmless: [request: string, headers?: Record<string, string>, body?: string][] = [
    ["PUT /v1/unstorage/app/k", { ...ofProxies, "x-ttl": "60" }, "v"],
    ["GET /v1/unstorage/app/k", { ...ofProxies, "x-ttl": "60" }],
    ["GET /keyspaces/shop/v1/kv?prefix=", { "if-none-match": '"1"', "x-lease": "1" }],
    ["DELETE /v1/unstorage/app/:", { "x-ttl": "60" }],
    ["DELETE /v1/kv/absent", { "content-type": "application/json" }, "{}"],
    ["DELETE /keyspaces/shop/v1/kv/absent/:", {}, "null\n"],
    ["POST /v1/followers/absent/resume", { "idempotency-key": "k" }, "{}"],
    ["GET /v1/status?_=1700000000"],
    ["GET /v1/members?t=1&t=2", { "x-kv-keyspace": "7" }],
    ["GET /readyz?verbose"],
    ["GET /v1/members?level=local"],
    ["GET /livez?level=1"],
    ["GET /metrics?node=1", { "x-prometheus-scrape-timeout-seconds": "10" }],
    ["GET /openapi.json?v=2"],
    ["PUT /v1/kv/k", { "x-kv-keyspace": "default" }, "v"],
    ["GET /v1/kv/k", { "x-keyspace": "default", "x-leaseholder": "a" }],
    ["PUT /keyspaces/far/v1/kv/k", {}, "v"],
    ["GET /readyz?wait=1", { "x-kv-keyspace": "far", "if-match": '"1"' }],
    ["GET /metrics?revision=1", { "x-kv-ttl": "1h" }],
    ["GET /v1/status?keyspace=default"],
    ["GET /v1/members?limit=100"],
    ["DELETE /v1/kv/k", {}, '{"reason":"x"}'],
    ["DELETE /keyspaces/far/v1/kv?prefix=absent", {}, '{"reason":"x","by":{"user":"a"}}'],
  ];
  for (const [request, headers = {}, body] of harmless) {
    const sent = { headers: { ...headers, "x-kv-client": "shop" }, ...(body && { body }) };
    const { status, text } = await nodes().ask(1, request, sent);
    assert.ok(status < 300, `${request}: ${text}`);
  }
});

test.run();
