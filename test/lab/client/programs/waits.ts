/** `get` with `wait`, in clients that make no other calls. A wait ends in time with a change, and never without one. */

import { textOf } from "../../../../client/values/bytes.ts";
import { claim } from "../../../../lab/world/trace.ts";
import type { Client } from "../../../../client/client.ts";
import type { Program, ClientScene } from "../scene.ts";
import { keepWriting, nextChanges } from "./writer.ts";

const prefix = "waits/";

export const waitingGets: Program = async (scene) => {
  const readers = [0, 3].map((number) => {
    const kv = scene.connect();
    return scene.repeat(500, () => waitOnce(scene, kv, prefix + number));
  });
  await Promise.all([keepWriting(scene, prefix), ...readers]);
};

async function waitOnce(scene: ClientScene, kv: Client, key: string): Promise<void> {
  const listedMs = performance.now();
  const listing = kv.keys({ prefix: key });
  const { history, ...read } = await scene.ending(`a list of ${key}`, Array.fromAsync(listing));
  if ("error" in read || history === null) return;
  const after = listing.revision ?? 0;
  const owed = (): string | null => {
    const next = nextChanges(scene.history, key, scene.history === history ? after : 0);
    return (
      next &&
      `a get that waits after revision ${after} misses the change of ${key} at ${next.revision}`
    );
  };
  const stop = new AbortController();
  const { signal } = stop;
  if (scene.chance(0.15)) scene.atAnyStep(() => stop.abort());
  void scene.until(() => signal.aborted || (scene.isOver && !owed())).then(() => stop.abort());
  const waitMs = scene.random.pick([2_000, 600_000, 600_000]);
  const options = { wait: waitMs, after, signal };
  const [sinceMs, release] = [performance.now(), scene.demand(owed)];
  const waiting = kv.get(key, options);
  Object.assign(options, { wait: 1, after: 0 });
  const ended = await scene.ending(`a wait for ${key}`, waiting, {
    signal,
    isWait: waitMs > 2_000,
  });
  release();
  stop.abort();
  if ("error" in ended || ended.history === null) return;
  const { value: entry } = ended;
  if (entry === null) {
    const ms = Math.ceil(performance.now() - sinceMs);
    claim(ms >= waitMs, () => `a wait of ${waitMs} ms for ${key} ends after ${ms} ms`);
    return;
  }
  // A node whose history does not reach back to `after` cannot rule out that a missing key was deleted since.
  if (entry === undefined && scene.faults.restartMs >= listedMs) return;
  claim(owed() !== null, () => `a wait for ${key} ends without a change after revision ${after}`);
  if (entry === undefined) return;
  const row = history.rowAt(key, entry.revision);
  const isTrue = entry.revision > after && row !== null && textOf(row.value) === entry.text();
  claim(isTrue, () => `a wait for ${key} after revision ${after} returns ${JSON.stringify(entry)}`);
  scene.coverage.add("a wait ends with a change");
}
