/** The course of a story about an example: bursts of calls, each with a fault in its midst, and then time to recover. */

import { KvError } from "kv/client";
import { Refusal } from "kv/service";
import type { Lab, LabNode } from "kv/testing";

/** Counts an event of a story, so that a story in which nothing happens is noticed. */
export type Saw = (event: string) => void;

/** After the faults, the cluster has this time for its pending calls. It covers the longest pause of a delivery. */
const recoveryMs = 60_000;

export const drawnFrom = <T>(lab: Lab, items: readonly T[]): T =>
  items[Math.floor(items.length * lab.random())] as T;

const outages = [
  "unreachable",
  "timeout",
  "no_leader",
  "overloaded",
  "no_space",
  "conflict",
] as const;

/** Counts the error of a call. Throws it unless the method or a fault explains it. */
export function isRefusal(error: unknown, saw: Saw): boolean {
  const isRefused = error instanceof Refusal;
  const hasDied = /node \d is down|the connection was closed/.test(String(error));
  if (!isRefused && !hasDied && !KvError.is(error, ...outages)) throw error;
  saw(isRefused ? `refusals: ${String(error.code)}` : "calls without an answer");
  return isRefused;
}

/** `heal` and `start` end each of them. */
const faults: Record<string, (lab: Lab, node: LabNode, ms: number) => unknown> = {
  "a power failure": (_lab, node) => node.kill(),
  "a power failure of all nodes": (lab) => lab.nodes.forEach((node) => node.kill()),
  "a pause": (_lab, node, ms) => node.pause(ms),
  "a partition": (lab, { id }) =>
    lab.partition(
      [id],
      lab.nodes.flatMap((other) => (other.id === id ? [] : other.id)),
    ),
  "a slow disk": (_lab, node) => node.slowDisk("100ms"),
  "a full disk": (_lab, node) => node.fullDisk(),
};
/** Pauses and power failures leave most work half done. */
const likelyFaults = [...Object.keys(faults), "a pause", "a pause", "a power failure"];

export interface Burst {
  /** The key of the object whose leader gets the fault. */
  readonly key: string;
  /** The fault begins within this time. */
  readonly withinMs: number;
  readonly calls: Promise<unknown>;
}

/** Resolves when all calls have ended, and all nodes run again. */
export async function underFaults(lab: Lab, saw: Saw, begin: () => Burst): Promise<void> {
  const pending: Promise<unknown>[] = [];
  // Most seeds are short, so that thousands of them can run.
  const bursts = lab.seed % 10 === 1 ? 4 : 1;
  for (let burst = 0; burst < bursts; burst++) {
    const { key, withinMs, calls } = begin();
    pending.push(calls);
    const shard = lab.shards.length > 0 ? lab.shardOf(key) : null;
    if (shard !== null && lab.random() < 0.15) {
      const [first, ...others] = lab.nodes
        .map(({ id }) => id)
        .filter((id) => id !== shard.leader.id);
      pending.push(shard.move([first ?? 1, ...others]).then(() => saw("fault: a shard moves")));
    }
    await lab.sleep(withinMs * lab.random());
    const [name, ms] = [drawnFrom(lab, likelyFaults), 300 + 2_200 * lab.random()];
    faults[name]?.(lab, lab.random() < 0.8 ? (shard ?? lab).leader : drawnFrom(lab, lab.nodes), ms);
    saw(`fault: ${name}`);
    await lab.sleep(ms);
    lab.heal();
    for (const node of lab.nodes) node.start();
    await lab.sleep(300 * lab.random());
  }
  await Promise.all(pending);
}

/** Resolves when no alarm or message of the kind is pending. A receipt that expires by itself does not count. */
export async function untilNoCallIsPending(lab: Lab, kind: string): Promise<void> {
  for (const endMs = lab.now + recoveryMs; ; await lab.sleep(250)) {
    const entries = await Array.fromAsync(lab.kv.list({ prefix: `${kind}///` }));
    const left = entries.filter(({ key, ttlMs }) => !(key.includes("/receipt/") && ttlMs));
    if (left.length === 0) return;
    if (lab.now > endMs) throw new Error(`${left[0]?.key} is still there: ${left[0]?.text()}`);
  }
}
