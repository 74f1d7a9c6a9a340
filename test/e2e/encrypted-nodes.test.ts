/** What travels between nodes with a shared secret. */

import { writeFileSync } from "node:fs";
import { connect, createServer } from "node:net";
import { join } from "node:path";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { Cluster } from "./cluster.ts";
import { type Scope, scenario } from "./scope.ts";

/** Stands before the peer port of each node, and keeps everything that passes. */
async function record(scope: Scope, cluster: Cluster): Promise<Buffer[]> {
  const seen: Buffer[] = [];
  for (const { raftPort, raftListenPort } of cluster.nodes) {
    const server = createServer((dialer) => {
      const target = connect({ host: "127.0.0.1", port: raftListenPort });
      for (const [one, other] of [[dialer, target] as const, [target, dialer] as const]) {
        one.on("data", (chunk: Buffer) => {
          seen.push(Buffer.from(chunk));
          other.write(chunk);
        });
        one.on("error", () => {});
        one.on("close", () => other.destroy());
      }
    });
    await new Promise<void>((resolve) => server.listen(raftPort, "127.0.0.1", resolve));
    scope.onEnd(() => void server.close());
  }
  return seen;
}

/** Writes keys on one node, reads them on the others, and returns all bytes between the nodes. */
async function recorded(scope: Scope, flags: readonly string[]): Promise<string> {
  const cluster = await Cluster.prepare(scope, { flags, behindProxies: true });
  const seen = await record(scope, cluster);
  cluster.startAll();
  await cluster.whole();
  for (const node of cluster.nodes) await node.mustPut(`customer/${node.id}`, "confidential text");
  for (const node of cluster.nodes)
    assert.is((await node.get("customer/1")).text, "confidential text");
  await cluster.stopAll();
  return Buffer.concat(seen).toString("latin1");
}

function secretFile(scope: Scope, ...secrets: readonly string[]): string {
  const path = join(scope.temporaryDirectory(), "secret");
  writeFileSync(path, `${secrets.join("\n")}\n`, { mode: 0o600 });
  return path;
}

scenario(
  "between three nodes with a secret, neither a key nor a value can be read",
  async (scope) => {
    const open = await recorded(scope, []);
    assert.ok(open.includes("customer/1") && open.includes("confidential text"));
    const encrypted = await recorded(scope, [
      "--secret-file",
      secretFile(scope, "a secret of three nodes"),
    ]);
    assert.ok(encrypted.length > 5_000, `${encrypted.length} bytes`);
    for (const text of ["customer", "confidential", "a secret of three nodes", "incarnation"])
      assert.not(encrypted.includes(text), text);
  },
);

test.run();
