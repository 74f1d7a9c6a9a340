/** Reads with `level=lease` from real processes. */

import { test } from "uvu";
import * as assert from "uvu/assert";
import { nodeOrigins, observedClient } from "./client-scene.ts";
import { Cluster, electionMs, type ClusterNode } from "./cluster.ts";
import { commandLineOf } from "./executable.ts";
import { ScopedConnection } from "./http.ts";
import { KvProcess } from "./process.ts";
import { scenario } from "./scope.ts";
import { until } from "./wait.ts";

const path = "/v1/kv/colour?level=lease";

const whenLeased = (node: ClusterNode) =>
  until("the lease holds", electionMs, async () => {
    const answer = await node.ask("GET", path);
    return answer.headers["x-kv-level"] === "lease" && answer;
  });

scenario(
  "a frozen leader that thaws after a new leader has written gives no old value",
  async (scope) => {
    const cluster = await Cluster.start(scope);
    const frozen = await cluster.leader();
    const other = cluster.nodes.find((node) => node !== frozen) as ClusterNode;
    await frozen.mustPut("colour", "old");
    const atFollower = await other.ask("GET", path);
    assert.equal([atFollower.text, atFollower.headers["x-kv-level"]], ["old", "linearizable"]);
    const connection = await ScopedConnection.open(scope, frozen.httpPort);
    assert.is((await whenLeased(frozen)).text, "old");
    assert.match((await frozen.ask("GET", "/metrics")).text, /^kv_raft_lease_reads_total 1$/m);

    frozen.process.signal("SIGSTOP");
    // The end of this request follows the write. Its beginning wakes the node before the new leader's messages do.
    connection.write(`GET ${path} HTTP/1.1\r\n`);
    await other.mustPut("colour", "new", 3 * electionMs);
    connection.write(`Host: 127.0.0.1:${frozen.httpPort}\r\nConnection: close\r\n\r\n`);
    frozen.process.signal("SIGCONT");
    await until("the thawed node has answered", 2 * electionMs, () => connection.isClosed);
    assert.match(connection.received, /^HTTP\/1.1 200 [^]*\r\n\r\nnew$/);
    assert.is((await whenLeased(await cluster.leader())).text, "new");
  },
);

scenario(
  "the lease answers reads over HTTP, of the client, in a shell and at the prompt",
  async (scope) => {
    const cluster = await Cluster.prepare(scope, { size: 1 });
    const node = cluster.node(1);
    node.start({ input: "pipe" });
    await cluster.whole();
    await node.mustPut("colour", "red");
    await whenLeased(node);
    const leaseReads = async () =>
      Number(
        /^kv_raft_lease_reads_total (\d+)$/m.exec((await node.ask("GET", "/metrics")).text)?.[1],
      );
    // A busy machine may let the lease expire. Then the read is linearizable, and is repeated.
    const isLeased = (name: string, read: () => Promise<unknown>) =>
      until(`the lease answers ${name}`, electionMs, async () => {
        const before = await leaseReads();
        await read();
        return (await leaseReads()) > before;
      });

    for (const target of [
      `${path}&min_revision=1`,
      "/v1/kv?level=lease",
      "/v1/series/levels?level=lease",
    ]) {
      await isLeased(target, () => node.ask("GET", target));
    }
    const { kv } = observedClient(scope, nodeOrigins([node]));
    await isLeased("the client", () => kv.get("colour", { level: "lease" }));
    await isLeased("a count", () => kv.count({ level: "lease" }));
    const words = ["get", "colour", "--level", "lease"];
    const command = [
      ...commandLineOf("executable"),
      ...words,
      "--endpoints",
      `127.0.0.1:${node.httpPort}`,
    ];
    await isLeased("a shell", () =>
      new KvProcess(scope, { name: "kv get", command }).endsWithin(electionMs),
    );
    await isLeased("the prompt", async () => {
      const from = node.process.stdout.length;
      node.process.write(`${words.join(" ")}\n`);
      await node.process.says(/red/, { from });
    });
  },
);

test.run();
