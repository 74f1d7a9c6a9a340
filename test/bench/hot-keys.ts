/**
 * `npm run bench -- hot --etcd FILE`: puts of hot keys on clusters that have just started.
 *
 * Each measurement starts a new cluster, and counts from its first request. One `h2load` sends the load. Its clients all write the
 * same keys of kv in step, on a connection each. They write one key of etcd, on 16 connections.
 */

import { resolve } from "node:path";
import { parseArgs } from "node:util";
import { BodyFiles, EtcdCluster } from "./etcd.ts";
import { measure, scratchDirectory, type Measured } from "./h2load.ts";
import { HttpWords } from "./http-words.ts";
import { OwnCluster } from "./own.ts";
import { summarize } from "./table.ts";

const { values: flags } = parseArgs({
  options: {
    etcd: { type: "string", default: "etcd" },
    clients: { type: "string", default: "64,256" },
    rounds: { type: "string", default: "3" },
    seconds: { type: "string", default: "5" },
  },
});
const etcdConnections = 16;
const scratch = scratchDirectory();
const [words, bodies] = [new HttpWords(scratch), new BodyFiles(scratch)];

async function loadOnce(cluster: OwnCluster | EtcdCluster, clients: number): Promise<Measured> {
  const isEtcd = cluster.name === "etcd";
  const connections = isEtcd ? etcdConnections : clients;
  const load = cluster.arguments({
    ...{ operation: "put", port: await cluster.port("leader"), part: 0, parts: 1 },
    ...{ valueBytes: 100, keyCount: isEtcd ? 1 : 1_000 },
  });
  const generator = { clients: connections, words: ["-m", `${clients / connections}`, ...load] };
  const seconds = Number(flags.seconds);
  const measured = await measure([generator], { scratch, seconds, warmUpSeconds: 0 });
  const writes = await cluster.writeCount();
  cluster.end();
  if (measured.failed > 0 || writes < measured.total) throw new Error("some puts have failed");
  return measured;
}

for (const clients of flags.clients.split(",").map(Number)) {
  const [own, others]: [Measured[], Measured[]] = [[], []];
  for (let round = 0; round < Number(flags.rounds); round++) {
    own.push(await loadOnce(await OwnCluster.start(words), clients));
    const directory = resolve(`kv-data-bench-etcd-${process.pid}-${clients}-${round}`);
    others.push(await loadOnce(await EtcdCluster.start(directory, bodies, flags.etcd), clients));
  }
  const compared = (name: "perSecond" | "p99Ms"): string => {
    const [a = 0, b = 0] = [own, others].map(
      (all) => summarize(all.map((each) => each[name])).median,
    );
    return `${a.toFixed(1)}, etcd ${b.toFixed(1)}, ratio ${(a / b).toFixed(2)}`;
  };
  console.log(`${clients} clients: puts/s ${compared("perSecond")}; p99 ms ${compared("p99Ms")}`);
}
process.exit(0);
