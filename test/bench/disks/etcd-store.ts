/**
 * etcd on slow disks. The image has the directories of three nodes that got the keys in random order. All three have applied
 * the same entries, so they share one copy of the database. Measured nodes run with the default flags and a larger quota.
 *
 * A page fault blocks one of the `GOMAXPROCS` threads of etcd, so its cold gets depend on the number of cores.
 */

import { Buffer } from "node:buffer";
import { once } from "node:events";
import { linkSync, readdirSync, rmSync } from "node:fs";
import { connect, type ClientHttp2Session } from "node:http2";
import { join, resolve } from "node:path";
import { setTimeout as pause } from "node:timers/promises";
import { BodyFiles, EtcdCluster, field, grpcFrame, type EtcdOptions } from "../etcd.ts";
import { shuffled } from "../http-words.ts";
import { keyOf } from "../subject.ts";
import { GrpcCaller } from "./grpc-caller.ts";
import { storedValueBytes, type Contender } from "./store.ts";

const keysPerTransaction = 1_000;
const attemptsMax = 10;
/** The entries are large. Frequent snapshots keep them out of memory, and out of the log that a start reads. */
const seedFlags = [
  ...[
    "--unsafe-no-fsync",
    "--max-txn-ops",
    String(keysPerTransaction),
    "--election-timeout",
    "5000",
  ],
  ...["--snapshot-count", "10", "--snapshot-catchup-entries", "20"],
];

async function putAll(
  session: ClientHttp2Session,
  numbers: readonly number[],
  valueBytes: number,
): Promise<void> {
  const value = field(2, Buffer.alloc(valueBytes, "x"));
  // TxnRequest { success: RequestOp { request_put: PutRequest { key, value } } }
  const puts = numbers.map((number) =>
    field(2, field(2, Buffer.concat([field(1, Buffer.from(keyOf(number))), value]))),
  );
  for (let attempt = 0; attempt < attemptsMax; attempt++) {
    const stream = session.request({
      ":method": "POST",
      ":path": "/etcdserverpb.KV/Txn",
      "content-type": "application/grpc",
      te: "trailers",
    });
    const response: unknown[] = [];
    stream.on("data", (chunk) => response.push(chunk)).end(grpcFrame(puts));
    await once(stream, "close");
    if (response.length > 0) return;
  }
  throw new Error("etcd does not store the keys");
}

async function fillShuffled(cluster: EtcdCluster, keyCount: number): Promise<void> {
  const session = connect(`http://127.0.0.1:${await cluster.port("leader")}`);
  const readers = await Promise.all(
    cluster.ports.map((port) => GrpcCaller.open(port, storedValueBytes)),
  );
  const numbers = shuffled(0, keyCount);
  for (let first = 0; first < keyCount; first += keysPerTransaction) {
    await putAll(session, numbers.slice(first, first + keysPerTransaction), storedValueBytes);
    // A linearizable read waits until its node has applied the keys.
    for (const reader of readers) {
      while (!(await reader.call("get", keyOf(numbers[first] ?? 0)))) await pause(100);
    }
  }
  for (const reader of readers) reader.close();
  session.close();
}

/** Keeps one database, and the last two files of each log. */
function shrink(directory: string): void {
  const databaseOf = (node: string): string => join(directory, node, "member", "snap", "db");
  for (const node of ["n0", "n1", "n2"]) {
    const log = join(directory, node, "member", "wal");
    const names = readdirSync(log).sort();
    const kept = names.filter((name) => name.endsWith(".wal")).slice(-2);
    for (const name of names) if (!kept.includes(name)) rmSync(join(log, name));
    if (node === "n0") continue;
    rmSync(databaseOf(node));
    linkSync(databaseOf("n0"), databaseOf(node));
  }
}

export function etcdContender(executable: string, keyCount: number): Contender {
  // The image contains these ports. They are below those that the system gives out, and differ between images.
  const peerPorts = [0, 1, 2].map((node) => 12_000 + 3 * (keyCount % 997) + node);
  const start = (options: EtcdOptions): Promise<EtcdCluster> => {
    const directory = resolve(`kv-data-bench-etcd-${process.pid}`);
    const bodies = new BodyFiles(directory);
    bodies.end();
    return EtcdCluster.start(directory, bodies, executable, options);
  };
  return {
    name: "etcd",
    kind: "etcd",
    async seed(directory) {
      const cluster = await start({
        parents: peerPorts.map(() => directory),
        peerPorts,
        flags: seedFlags,
      });
      await fillShuffled(cluster, keyCount);
      // etcd commits its database every 100 ms.
      await pause(1_000);
      cluster.end();
      shrink(directory);
    },
    async start(disks) {
      const cluster = await start(
        disks.length === 0 ? {} : { parents: disks.map(({ directory }) => directory), peerPorts },
      );
      return {
        processIds: cluster.processIds,
        ports: cluster.ports,
        leaderPort: () => cluster.port("leader"),
        term: () => cluster.term(),
        connect: (port, valueBytes) => GrpcCaller.open(port, valueBytes),
        fill: (count, valueBytes) => cluster.fill(count, valueBytes),
        compact: () => cluster.compact(),
        end: () => cluster.end(),
      };
    },
  };
}
