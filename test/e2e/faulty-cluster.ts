/** Three nodes of `faulty-service.ts`, on Node.js, Bun and Deno. */

import { join } from "node:path";
import { connect, type Client } from "../../client/client.ts";
import { Cluster } from "./cluster.ts";
import { root } from "./executable.ts";
import { createKeyspaceAt } from "./keyspaces.ts";
import type { Scope } from "./scope.ts";

export const runtimes = [["node"], ["bun"], ["deno", "run", "-A"]] as const;

export async function startFaulty(
  scope: Scope,
  keyspace = "default",
  variablesOf = (_at: number): string[] => [],
) {
  const cluster = await Cluster.prepare(scope);
  for (const [at, node] of cluster.nodes.entries()) {
    const [runtime, ...words] = runtimes[at] ?? runtimes[0];
    node.program = [
      ...["env", `FAULTY_KEYSPACE=${keyspace}`, ...variablesOf(at)],
      join(root, "node_modules/.bin", runtime),
      ...words,
      join(root, "test/e2e/faulty-service.ts"),
    ];
  }
  cluster.startAll();
  await cluster.whole();
  if (keyspace !== "default")
    await createKeyspaceAt(cluster.node(1), { name: keyspace, replicas: 3, shards: 2 });
  const clientOf = (ports: readonly number[]): Client => {
    const kv = connect(
      ports.map((port) => `127.0.0.1:${port}`),
      { timeout: "60s", discover: false, keyspace },
    );
    scope.onEnd(() => kv.close());
    return kv;
  };
  const ports = cluster.nodes.map(({ httpPort }) => httpPort);
  const countOf = (text: RegExp): number =>
    cluster.nodes.flatMap(({ process }) => process.errorLines).filter((line) => text.test(line))
      .length;
  return {
    cluster,
    kv: clientOf(ports),
    ofEachNode: ports.map((port) => clientOf([port])),
    countOf,
  };
}
