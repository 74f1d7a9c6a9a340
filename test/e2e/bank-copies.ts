/** Runs `examples/transfers.ts` on four shards under load, and counts the money in it or in its copies. */

import { join } from "node:path";
import { serve } from "kv/service";
import * as assert from "uvu/assert";
import { connect, type Client } from "../../client/client.ts";
import { callsPrefix } from "../../client/objects/call-rows.ts";
import { restore } from "../../cmd/directory/restore.ts";
import { account } from "../../examples/transfers.ts";
import { NodeSettings } from "../../node/config/node-settings.ts";
import { loadTimeoutMs } from "../faults/form.ts";
import { freeCluster } from "../node/embedded-nodes.ts";
import { Cluster, formationMs } from "./cluster.ts";
import { root } from "./executable.ts";
import type { Scope } from "./scope.ts";
import { scripts } from "./shell-scripts.ts";
import { until } from "./wait.ts";

export const ids = Array.from({ length: 30 }, (_, at) => `${at}`);
export const firstCents = 100_000;
export const settleMs = 30_000;

export const accountOf = (kv: Client, id: number | string) =>
  kv.remote<typeof account>("account", `${id}`);

export async function keysOf(kv: Client, prefix: string): Promise<string[]> {
  const keys: string[] = [];
  for await (const key of kv.keys({ prefix })) keys.push(key);
  return keys;
}

/** The command line of a program in this folder. */
export const programOf = (file: string): string[] => [
  join(root, "node_modules/.bin/bun"),
  join(root, "test/e2e", file),
];

/** Starts three processes of `program`, and opens the accounts on four shards. */
export async function startBank(scope: Scope, program: string, replicas: number) {
  const cluster = await Cluster.prepare(scope);
  for (const node of cluster.nodes) node.program = programOf(program);
  cluster.startAll();
  await cluster.leader(formationMs);
  const endpoints = cluster.nodes.map(({ httpPort }) => `127.0.0.1:${httpPort}`).join();
  const run = scripts(scope, endpoints);
  await until("all nodes have reported", formationMs, async () => {
    return (await cluster.node(1).status()).features?.length;
  });
  const created = await run(`$kv keyspace create bank --shards 4 --replicas ${replicas}`);
  assert.is(created.code, 0, created.err);
  const kv = connect(endpoints, { keyspace: "bank", timeout: loadTimeoutMs });
  scope.onEnd(() => kv.close());
  await Promise.all(ids.map((id) => accountOf(kv, id).deposit(firstCents)));
  return { cluster, kv, run };
}

export interface Payment {
  readonly from: string;
  readonly to: string;
  readonly cents: number;
}

/** Keeps eight calls of `pay` in flight while `work` runs. Rejects if a payment fails. */
export async function underLoad(
  kv: Client,
  pay: (payment: Payment) => Promise<unknown>,
  work: () => Promise<void>,
): Promise<void> {
  let begun = 0;
  const ended = new AbortController();
  // Transfers are faster than deliveries, so the backlog would grow without a limit.
  // A count reads all shards, so the payers share one.
  let counting: Promise<unknown> | null = null;
  const deliveriesKeepUp = (): Promise<unknown> =>
    (counting ??= until("the deliveries keep up", settleMs, async () => {
      return (await kv.count({ prefix: `${callsPrefix("account")}due.send` })) < 16;
    }).finally(() => (counting = null)));
  async function keepPaying(): Promise<void> {
    while (!ended.signal.aborted) {
      const nth = begun++;
      await pay({ from: `${nth % 30}`, to: `${(nth * 7) % 29}`, cents: 1 + (nth % 97) });
      await deliveriesKeepUp();
    }
  }
  await Promise.all([
    ...Array.from({ length: 8 }, keepPaying),
    work().finally(() => ended.abort()),
  ]);
}

/** A node of the bank in this process. It has the data of `backup`, or none. */
export async function loneBank(scope: Scope, backup?: string) {
  const [cluster = ""] = (await freeCluster()).split(",");
  const dataDir = join(scope.temporaryDirectory(), "data");
  const plan = new NodeSettings({ cluster }, {}).value("cluster");
  if (backup !== undefined) await restore({ file: backup, dataDir, plan, keepsTokens: true });
  const service = await serve([account], { id: 1, cluster, dataDir, keyspace: "bank", log() {} });
  scope.onEnd(() => service.stop());
  return { service, kv: service.kv.keyspace("bank"), endpoint: cluster.split("/")[1] ?? "" };
}

/** Waits until all messages have run. Returns the money that has appeared, and the keys of deliveries that are left. */
export async function surplusOf(kv: Client): Promise<{ cents: number; keys: string[] }> {
  const prefix = callsPrefix("account");
  // A message may move to a shard that was listed already, but only while its record is at the sender.
  await until("all messages have run", settleMs, async () => {
    const isSent = (await keysOf(kv, `${prefix}due.send`)).length === 0;
    return isSent && (await keysOf(kv, `${prefix}due.call`)).length === 0;
  });
  const balances = await Promise.all(ids.map((id) => accountOf(kv, id).balance()));
  const cents = balances.reduce((sum, each) => sum + each - firstCents, 0);
  // The receipt of a late deliverer expires.
  const keys: string[] = [];
  for await (const { key, ttlMs } of kv.list({ prefix })) if (ttlMs === undefined) keys.push(key);
  return { cents, keys };
}
