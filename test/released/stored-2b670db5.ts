/**
 * Checks the content of `2b670db5.tgz`: the data directories of three nodes and of their standby, a backup and an
 * export, with every kind of data. `2b670db5.json` has the rows, and requests with their answers. Its tokens open
 * nothing but these files.
 */

import * as assert from "uvu/assert";
import { type ClusterNode, kvPath } from "../e2e/cluster.ts";
import allKinds from "./2b670db5.json" with { type: "json" };

export { allKinds };

interface StoredRequest {
  readonly what: string;
  readonly path: string;
  readonly method?: string;
  /** The name of a token. Default: that of the operator. Null: none. */
  readonly token?: keyof typeof allKinds.tokens | null;
  readonly headers?: Readonly<Record<string, string>>;
  readonly json?: unknown;
  readonly bodyHex?: string;
  readonly status?: number;
  readonly answerHeaders?: Readonly<Record<string, string>>;
  /** A part of the answer's JSON. `{"between": [a, b]}` stands for a number. */
  readonly has?: unknown;
  readonly containsHex?: string;
}

/** The part of `actual` that `expected` speaks of. */
function partOf(actual: unknown, expected: unknown): unknown {
  if (typeof expected !== "object" || expected === null) return actual;
  if ("between" in expected) {
    const [least, most] = expected.between as [number, number];
    return Number(actual) >= least && Number(actual) <= most ? expected : actual;
  }
  if (Array.isArray(actual) && Array.isArray(expected))
    return actual.map((item, at) => partOf(item, expected[at]));
  const fields = (actual ?? {}) as Record<string, unknown>;
  const parts = Object.entries(expected).map(([key, each]) => [key, partOf(fields[key], each)]);
  return Object.fromEntries(parts);
}

async function assertAnswer(node: ClusterNode, request: StoredRequest, query = ""): Promise<void> {
  const { what, path, method = "GET", token = "ops", json, bodyHex, status = 200 } = request;
  const headers = {
    authorization: token === null ? "" : `Bearer ${allKinds.tokens[token]}`,
    ...(json === undefined ? {} : { "Content-Type": "application/json" }),
    ...(bodyHex === undefined ? {} : { "x-denokv-version": "2" }),
    ...request.headers,
  };
  const body = bodyHex === undefined ? (JSON.stringify(json) ?? "") : Buffer.from(bodyHex, "hex");
  const target = query === "" ? path : `${path}${path.includes("?") ? "&" : "?"}${query}`;
  const answer = await node.ask(method, target, { headers, body });
  assert.is(answer.status, status, `${what}: ${answer.text}`);
  for (const [name, value] of Object.entries(request.answerHeaders ?? {}))
    assert.is(answer.headers[name.toLowerCase()], value, `${what}: ${name}`);
  if (request.has !== undefined)
    assert.equal(partOf(answer.json(), request.has), request.has, what);
  assert.ok(answer.body.toString("hex").includes(request.containsHex ?? ""), what);
}

/** Compares the values of the plain keys. `hasLater`: also those that were written after backup and export. */
export async function assertValues(
  node: ClusterNode,
  { hasLater }: { readonly hasLater: boolean },
): Promise<void> {
  const { rows, laterRows, bytes, binaryHex, absent } = allKinds;
  const expected = new Map<string, string | Buffer | null>([
    ...Object.entries(rows),
    ...Object.entries(laterRows).map(([key, value]) => [key, hasLater ? value : null] as const),
    ...absent.map((key) => [key, null] as const),
    ["large", "x".repeat(bytes.large)],
    ["binary", Buffer.from(binaryHex.binary, "hex")],
  ]);
  for (const [key, value] of expected) {
    const { status, body } = await node.ask("GET", `${kvPath(key)}?level=local`);
    assert.is(status, value === null ? 404 : 200, `${key} on node ${node.id}`);
    if (value !== null) assert.ok(body.equals(Buffer.from(value)), `${key} on node ${node.id}`);
  }
}

/** Revisions, times to live, tokens, series and objects. A standby can answer these requests too. */
export async function assertReads(node: ClusterNode): Promise<void> {
  for (const request of allKinds.reads as StoredRequest[])
    await assertAnswer(node, request, "level=local");
}

/** Leases, locks, remembered answers, jobs and Deno KV. These requests change the data, so they work once. */
export async function assertChanges(node: ClusterNode): Promise<void> {
  for (const request of allKinds.changes as StoredRequest[]) await assertAnswer(node, request);
}
