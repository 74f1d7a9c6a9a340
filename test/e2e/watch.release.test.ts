/** Watchers of real nodes miss and repeat nothing while leaders are killed, and slow watchers are disconnected. */

import { readFileSync } from "node:fs";
import { connect, type Socket } from "node:net";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { promised } from "../faults/form.ts";
import { Cluster, type ClusterNode } from "./cluster.ts";
import { scenario, type Scope } from "./scope.ts";
import { until } from "./wait.ts";
import { watchersOf, watchUnderKills } from "./watchers.ts";

scenario(
  "watchers see every acknowledged change once, in order, while leaders are killed",
  async (scope) => {
    console.log(await watchUnderKills(scope, { watchers: 6, writers: 6, kills: 4, writes: 50 }));
  },
);

const rssOf = ({ process }: ClusterNode): number =>
  1_024 * Number(/^VmRSS:\s+(\d+)/m.exec(readFileSync(`/proc/${process.pid}/status`, "utf8"))?.[1]);

/** A client that asks for all changes and reads none of them. */
function deafWatcher(scope: Scope, port: number): Socket {
  const socket = connect(port, "127.0.0.1");
  scope.onEnd(() => void socket.destroy());
  socket.on("error", () => {});
  socket.write("GET /v1/watch HTTP/1.1\r\nHost: localhost\r\n\r\n");
  socket.pause();
  return socket;
}

scenario("watchers that read nothing are cut off, and take no memory that grows", async (scope) => {
  const cluster = await Cluster.start(scope, { size: 1, flags: ["--history", "10MB"] });
  const node = await cluster.leader();
  const [reader] = watchersOf(cluster, 1, await node.mustPut("begin", ""));
  assert.ok(reader);
  scope.onEnd(() => reader.stop());
  const deaf = Array.from({ length: 20 }, () => deafWatcher(scope, node.httpPort));
  const value = "x".repeat(256 << 10);
  const fill = async (cycles: number): Promise<void> => {
    for (let cycle = 0; cycle < cycles; cycle++) await node.mustPut("w/large", value);
  };
  // The history is full once.
  await fill(80);
  const before = rssOf(node);
  await fill(240);
  const grown = rssOf(node) - before;
  const last = await node.mustPut("w/last", "");
  await until("the reader has seen all", 10_000, () => reader.revision >= last);
  assert.is(reader.lines.length, 321);
  let cutOff = 0;
  for (const socket of deaf) {
    socket.on("close", () => cutOff++);
    socket.resume();
  }
  await until("all of the others are cut off", promised(10_000), () => cutOff === deaf.length);
  // Each of them would wait for 60 MiB.
  assert.ok(grown < 200 << 20, `${(grown / 2 ** 20).toFixed(0)} MiB more for 20 watchers`);
  console.log(`60 MiB written, 20 deaf watchers: ${(grown / 2 ** 20).toFixed(1)} MiB more`);
});

test.run();
