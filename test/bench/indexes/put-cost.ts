/**
 * The processor time of three nodes for a put that changes the fields of one index, beside a read and a transaction that move
 * an index key by hand. Each way has a cluster and a default client. The clusters take turns, so both meet similar noise.
 */

import { connect } from "../../../client/client.ts";
import { BenchCluster } from "../cluster.ts";
import type { Figures } from "../disks/cases.ts";
import { cpuUs } from "../processor-time.ts";
import { keyOf } from "../subject.ts";
import { buildIndex, randomPlayer, type Player } from "./players.ts";

type Write = (kv: ReturnType<typeof connect>, key: string, player: Player) => Promise<unknown>;

const recordKeyOf = (key: string, { team, score }: Player): string =>
  `ranking/${team}/${String(score).padStart(10, "0")}/${key}`;

const put: Write = (kv, key, player) => kv.put(key, JSON.stringify(player));

const putByHand: Write = async (kv, key, player) => {
  const old = await kv.get(key);
  const oldKeys = old ? [recordKeyOf(key, JSON.parse(old.text()) as Player)] : [];
  const { succeeded } = await kv
    .txn()
    .when(old ? { key, revision: old.revision } : { key, exists: false })
    .do(
      ...oldKeys.map((each) => ({ op: "delete", key: each }) as const),
      { op: "put", key, value: JSON.stringify(player) },
      { op: "put", key: recordKeyOf(key, player), value: "" },
    )
    .commit();
  if (!succeeded) throw new Error("a transaction has met a conflict");
};

interface PutLoad {
  readonly keyCount: number;
  readonly calls: number;
  readonly rounds: number;
  readonly valueBytes: number;
}

async function start(write: Write, { keyCount, calls, valueBytes }: PutLoad) {
  const cluster = await BenchCluster.start(3);
  process.once("exit", () => cluster.end());
  const { httpPort } = await cluster.leader();
  if (write === put) await buildIndex(httpPort, 0);
  const kv = connect(`127.0.0.1:${httpPort}`, { timeout: "60s" });
  const processIds = cluster.nodes.map(({ process: { pid = 0 } }) => pid);
  /** Writes each key once, in a scattered order. */
  async function writeAll(): Promise<void> {
    let next = 0;
    const call = async (): Promise<void> => {
      while (next < keyCount)
        await write(kv, keyOf((7_919 * next++) % keyCount), randomPlayer(valueBytes));
    };
    await Promise.all(Array.from({ length: calls }, call));
  }
  return { cluster, kv, processIds, writeAll };
}

export async function putCost(load: PutLoad): Promise<Figures> {
  const ways = [await start(put, load), await start(putByHand, load)];
  // The first rounds create the keys, and let the runtime compile.
  for (let round = 0; round < 3; round++) for (const { writeAll } of ways) await writeAll();
  // A flush may follow during the turn of the other cluster, so the whole time counts.
  const before = ways.map(({ processIds }) => cpuUs(processIds));
  for (let round = 0; round < load.rounds; round++)
    for (const { writeAll } of ways) await writeAll();
  const [own = NaN, byHand = NaN] = ways.map(
    ({ processIds }, at) =>
      (cpuUs(processIds) - (before[at] ?? NaN)) / (load.rounds * load.keyCount),
  );
  for (const { cluster, kv } of ways) {
    kv.close();
    cluster.end();
  }
  return { "µs with an index": own, "µs by hand": byHand, ratio: own / byHand };
}
