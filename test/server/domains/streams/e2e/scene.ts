/** Requests that the tests of streams on real nodes share. */

import * as assert from "uvu/assert";
import type { ClusterNode } from "../../../../e2e/cluster.ts";

export const waitMs = 20_000;

export const asText = (body: string, headers = {}) => ({
  headers: { "content-type": "text/plain", ...headers },
  body,
});

export async function sendJson(node: ClusterNode, request: string, json: object) {
  const [method = "", path = ""] = request.split(" ");
  const headers = { "content-type": "application/json" };
  const answer = await node.ask(method, path, { headers, body: JSON.stringify(json) });
  assert.ok(answer.status < 300, `${request}: ${answer.text}`);
  return answer.json();
}

export const urlAt = ({ httpPort }: ClusterNode, path: string): string =>
  `http://127.0.0.1:${httpPort}${path}`;

/** The sum of the samples whose line begins with `name`. */
export async function metricAt(node: ClusterNode, name: string): Promise<number> {
  const lines = (await node.ask("GET", "/metrics")).text.split("\n");
  const own = lines.filter((line) => line.startsWith(`${name} `) || line.startsWith(`${name}{`));
  assert.ok(own.length > 0, `there is a metric ${name}`);
  return own.reduce((sum, line) => sum + Number(line.slice(line.lastIndexOf(" "))), 0);
}
