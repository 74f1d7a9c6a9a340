/**
 * Every operation of `/openapi.json` is asked without a token, with a token that lacks the right, and with the right
 * one. An operation that is new in the document fails here until it is in the table.
 */

import { test } from "uvu";
import * as assert from "uvu/assert";
import { clusterNeeds, type NeedsOf } from "../../../../server/api/access/needs.ts";
import { allows, rightsFor } from "../../../../server/api/access/rights.ts";
import type { ClusterPort } from "../../../../server/store/cluster.ts";
import type { Rights } from "../../../../server/store/tokens.ts";
import { asJson } from "../../asker.ts";
import { fastClient } from "./fast-clock.ts";
import { examplePathOf, requestIds, requestOf } from "./valid-requests.ts";

interface Operation {
  readonly method: string;
  readonly path: string;
  readonly operationId: string;
  /** Takes the place of what the table has. */
  readonly other?: { readonly query: string; readonly body?: unknown };
}

async function operationsOf(): Promise<Operation[]> {
  const { json } = await fastClient().ask("GET", "/openapi.json");
  const paths = json["paths"] as Record<string, Record<string, { operationId: string }>>;
  return Object.entries(paths).flatMap(([template, item]) =>
    Object.entries(item).map(([method, { operationId }]) => ({
      method: method.toUpperCase(),
      path: examplePathOf(template),
      operationId,
    })),
  );
}

/** The status of the answer to a fresh node, with a token that has `rights`; null: without a token. */
async function ask(operation: Operation, rights: Rights | null, node = fastClient()) {
  const { method, path, operationId, other } = operation;
  const { ask: send, store } = node;
  const name = "walker";
  const made = await store.tokens.create({ name, rights: rights ?? { admin: true } });
  assert.ok(made.ok);
  const { body, query = "", headers = {} } = { ...requestOf(operationId), ...other };
  const authorization = rights === null || !made.ok ? {} : { authorization: `Bearer ${made.text}` };
  const json: RequestInit = typeof body === "string" ? { body } : body ? asJson(body) : {};
  const all = { ...json.headers, ...headers, ...authorization } as Record<string, string>;
  return send(method, path + query, { ...json, headers: all });
}

test("each operation needs a token, and the right that the table names", async () => {
  const operations = await operationsOf();
  const ids = operations.map(({ operationId }) => operationId.replace(/Head$/, ""));
  assert.equal([...new Set(ids)].sort(), [...requestIds].sort());
  for (const operation of operations) {
    const { right } = requestOf(operation.operationId);
    const what = `${operation.method} ${operation.path}`;
    const without = await ask(operation, null);
    assert.is(
      without.status === 401,
      right !== "free",
      `${what} without a token: ${without.status}`,
    );
    if (right === "free") continue;
    assert.is(without.headers.get("www-authenticate"), "Bearer", what);
    const other = await ask(operation, { watch: ["other/"] });
    assert.is(
      other.status === 403,
      right !== null,
      `${what} without the right: ${other.status} ${other.text}`,
    );
    const rightful = await ask(operation, right ?? { watch: ["other/"] });
    assert.not.ok(
      [401, 403].includes(rightful.status),
      `${what}: ${rightful.status} ${rightful.text}`,
    );
  }
});

/** The queue has a job, because a request that finds nothing to take only reads. */
async function askForBackups(operation: Operation, prefix: string) {
  const node = fastClient();
  const queue = `/v1/jobs/${encodeURIComponent(`${prefix}mail`)}`;
  assert.ok((await node.ask("POST", queue, asJson({ value: "v" }))).status < 300);
  return ask(operation, { backup: true }, node);
}

test("a token for backups may read and back up, and gets 403 from every other operation", async () => {
  const wrong: string[] = [];
  for (const operation of await operationsOf()) {
    const { method, path, operationId } = operation;
    const { right } = requestOf(operationId);
    if (right === "free") continue;
    const isAllowed = operationId.startsWith("backup") || !(right?.admin || right?.write);
    const { status, text } = await askForBackups(operation, "app/");
    assert.is.not(status, 401);
    if ((status !== 403) !== isAllowed) wrong.push(`${method} ${path}: ${status} ${text}`);
  }
  assert.equal(wrong, []);
});

test("among the names of reports, a token for backups changes only elections", async () => {
  const allowed: string[] = [];
  for (const operation of await operationsOf()) {
    const { right } = requestOf(operation.operationId);
    const report = onOtherKeys(operation, "kv-archive/");
    if (report === null || right === "free" || !right?.write) continue;
    if ((await askForBackups(report, "kv-archive/")).status !== 403)
      allowed.push(report.operationId);
    if (report.operationId !== "campaign") continue;
    const other = { query: "", body: { lease: 1, value: "v" } };
    assert.is((await ask({ ...report, other }, { backup: true })).status, 403);
  }
  assert.equal(allowed.sort(), ["campaign", "proclaim", "resign"]);
  const need = { kind: "key", action: "write", key: "kv-archive/a", isReport: true } as const;
  assert.not(allows(rightsFor({ backup: true }, "shop"), need));
});

/** The same request about keys that begin with `prefix`. Null if it names no key. */
function onOtherKeys(operation: Operation, prefix = "other/"): Operation | null {
  const { path, operationId } = operation;
  const { query = "", body = null } = requestOf(operationId);
  const text = JSON.stringify({ path, query, body });
  const other = JSON.parse(text.replaceAll("app/", prefix)) as { path: string; query: string };
  return text.includes("app/") ? { ...operation, path: other.path, other } : null;
}

test("a token for app/ gets 403 from every operation on another key", async () => {
  const others = (await operationsOf()).flatMap((operation) => onOtherKeys(operation) ?? []);
  assert.ok(others.length > 30, `${others.length} operations`);
  for (const operation of others) {
    const { status, text } = await ask(operation, { write: ["app/"] });
    assert.is(status, 403, `${operation.method} ${operation.path}: ${status} ${text}`);
  }
});

test("a read at a revision needs the right to read its keys", async () => {
  const reads = [
    { operationId: "get", path: "/v1/kv/app/k", query: "?revision=2" },
    { operationId: "list", path: "/v1/kv", query: "?prefix=app/&revision=2" },
    { operationId: "list", path: "/v1/kv", query: "?prefix=app/&count=true&revision=2" },
  ];
  for (const { query, ...read } of reads) {
    const operation = { ...read, method: "GET", other: { query } };
    assert.is((await ask(operation, { read: ["other/"] })).status, 403, query);
    const { status, text } = await ask(operation, { read: ["app/"] });
    assert.ok([200, 404, 410].includes(status), `${query}: ${status} ${text}`);
  }
});

test("a method without a stated right does not compile", () => {
  type Extended = ClusterPort & { readonly secretly: () => Promise<void> };
  // @ts-expect-error `secretly` is missing.
  const needs: NeedsOf<Extended> = clusterNeeds;
  assert.not("secretly" in needs);
});

test.run();
