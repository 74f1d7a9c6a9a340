/** The programs of the table that send one HTTP request. */

import type { ClusterNode } from "../../e2e/cluster.ts";
import type { TableProgram } from "./stage.ts";

/** The result is the status. The key `k` exists. */
function requesting(
  line: string,
  options: Parameters<ClusterNode["ask"]>[2],
  results: TableProgram["results"],
): TableProgram {
  const [method = "", path = ""] = line.split(" ");
  return {
    name: `${line} ${JSON.stringify(options)}`,
    async run({ node }) {
      await node.mustPut("k", "1");
      return (await node.ask(method, path, options)).status;
    },
    results,
  };
}

const harmlessPart = { "5eab9d2": 200, "4ab1c1f5": 400, "6755b4cf": 200 };
const possibleLimit = { "5eab9d2": 200, "4ab1c1f5": 400 };

export const requestPrograms: readonly TableProgram[] = [
  ...["/v1/kv/k", "/livez", "/readyz", "/metrics"].map((path) =>
    requesting(`GET ${path}`, { headers: { "X-KV-Client": "shop" } }, harmlessPart),
  ),
  requesting("GET /v1/kv/k", { headers: { "X-KV-Keyspace": "default" } }, harmlessPart),
  requesting("GET /readyz?wait=1", {}, harmlessPart),
  requesting("GET /v1/status?keyspace=default", {}, harmlessPart),
  requesting("GET /v1/members?limit=100", {}, harmlessPart),
  requesting(
    "DELETE /v1/kv/k",
    { headers: { "Content-Length": "14" }, body: '{"reason":"x"}' },
    harmlessPart,
  ),
  requesting(
    "DELETE /v1/kv/k",
    { headers: { "Content-Length": "16" }, body: '{"preview":true}' },
    possibleLimit,
  ),
  requesting("DELETE /v1/kv/k", { headers: { "X-KV-Preview": "true" } }, possibleLimit),
];
