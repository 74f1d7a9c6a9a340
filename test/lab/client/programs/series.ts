/** Clients that count events. After `flush` the cluster has every event of the client, and none counts twice. */

import type { Client } from "../../../../client/client.ts";
import { claim } from "../../../../lab/world/trace.ts";
import type { Program, ClientScene } from "../scene.ts";

export const seriesCounters: Program = async (scene) => {
  await Promise.all(["first", "second"].map((name) => keepCounting(scene, name)));
};

async function keepCounting(scene: ClientScene, name: string): Promise<void> {
  const kv = scene.connect();
  let total = 0;
  /** The events that were counted since the current cluster has started. */
  let recent = { history: scene.history, count: 0 };
  const check = async (): Promise<void> => {
    const sum = await flushedSum(scene, kv, name);
    if (sum === null || recent.history !== scene.history) return;
    const { count } = recent;
    claim(sum >= count && sum <= total, () => `${count} to ${total} events have the sum ${sum}`);
    scene.coverage.add("a series has its sum");
  };
  await scene.repeat(2_000, async () => {
    if (recent.history !== scene.history) recent = { history: scene.history, count: 0 };
    const by = 1 + scene.random.below(5);
    kv.series.count(name, by);
    total += by;
    recent.count += by;
    if (scene.chance(0.2)) await check();
  });
  await check();
}

/** Null if a call has failed. */
async function flushedSum(scene: ClientScene, kv: Client, name: string): Promise<number | null> {
  if ("error" in (await scene.ending("a flush", kv.series.flush()))) return null;
  const names = [name];
  const options = { points: 5, ...scene.sometimesAborted(0.1) };
  const reading = kv.series.get(names, options);
  names.fill("changed-later");
  const read = await scene.ending(`the series ${name}`, reading, { signal: options.signal });
  if ("error" in read) return null;
  return (read.value.series[name] ?? []).reduce((sum, bucket) => sum + bucket.sum, 0);
}
