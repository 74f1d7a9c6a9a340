/**
 * `npm run bench -- warm-up`: whether the warm-up of a cold file delays syncs. One node has a disk of 25 MB/s with one queue for
 * reads and writes. One client gets random cold keys. Another puts one key, so that it waits only for syncs.
 */

import * as assert from "uvu/assert";
import { connect } from "../../client/client.ts";
import { Cluster } from "../e2e/cluster.ts";
import { Documents } from "../soak/life/documents.ts";
import { run } from "../soak/run.ts";
import { mountDisks } from "./disks/cluster-disks.ts";
import { cloudSpeed, fullSpeed } from "./disks/slow-disk.ts";
import { AwaitedConnection } from "./http-connection.ts";
import { randomBelow } from "./indexes/players.ts";
import { printColumns } from "./program/columns.ts";

const [mb, measuredMs] = [100, 8_000];
const documents = new Documents(mb, "3000:1");

/** The sorted times of one request after another. */
async function timesOf(port: number, ask: (connection: AwaitedConnection) => Promise<number>) {
  const connection = await AwaitedConnection.open(port);
  const times: number[] = [];
  for (const endMs = performance.now() + measuredMs; performance.now() < endMs;) {
    const startMs = performance.now();
    assert.ok((await ask(connection)) < 300);
    times.push(performance.now() - startMs);
  }
  connection.close();
  return times.sort((a, b) => a - b);
}

await run(async (scope) => {
  const cluster = await Cluster.prepare(scope, { size: 1, flags: ["--history", "off"] });
  const [disk] = await mountDisks(scope, cluster, mb);
  assert.ok(disk);
  cluster.startAll();
  const node = await cluster.whole();
  using kv = connect(`127.0.0.1:${node.httpPort}`);
  await documents.fill(kv);
  const rows = [["KV_WARM_UP", "puts", "median ms", "95 % ms", "99 % ms", "gets", "MB read"]];
  for (const warmUp of ["0", "1", "0", "1"]) {
    await disk.setSpeed(fullSpeed);
    await node.stop();
    node.environment["KV_WARM_UP"] = warmUp;
    node.start();
    await cluster.whole();
    disk.cool();
    await disk.setSpeed({ ...cloudSpeed, mbPerSecond: 25, hasOneQueue: true });
    const bytesBefore = disk.reads().bytes;
    const [puts, gets] = await Promise.all([
      timesOf(node.httpPort, (connection) => connection.put("lone", "x")),
      timesOf(node.httpPort, (connection) =>
        connection.get(`/v1/kv/${documents.at(0, randomBelow(documents.countPerQuarter)).key}`),
      ),
    ]);
    const quantiles = [0.5, 0.95, 0.99].map((part) =>
      puts[Math.floor(part * puts.length)]?.toFixed(1),
    );
    const readMb = Math.round((disk.reads().bytes - bytesBefore) / 1e6);
    rows.push([warmUp, puts.length, ...quantiles, gets.length, readMb].map(String));
  }
  printColumns(rows);
});
