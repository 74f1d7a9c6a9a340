/**
 * A simulated cluster whose disks can lose their cache, and a measure of what other clients notice then.
 *
 * Rows and files then cost time at their first read, unless they were prefetched.
 */

import type { Lab } from "../../lab/lab.ts";
import type { StoryCluster } from "../../lab/story-cluster.ts";
import { runStory } from "../../lab/story-run.ts";

export const coldReadMs = 1;

/** Runs `story` on three nodes. */
export async function withCluster(
  story: (lab: Lab, cluster: StoryCluster) => Promise<void>,
): Promise<void> {
  const { failure } = await runStory({ seed: 1, nodeCount: 3, kinds: [] }, story);
  if (failure !== null) throw failure.error;
}

export function dropCaches({ machines }: StoryCluster): void {
  for (const machine of machines) machine.dropCaches(coldReadMs);
}

/** Puts one key again and again until `work` has ended. Returns the time of the slowest put. */
export async function longestPutMs(lab: Lab, work: () => Promise<unknown>): Promise<number> {
  const state = { isWorking: true, longestMs: 0 };
  const write = async (): Promise<void> => {
    while (state.isWorking) {
      const startMs = lab.now;
      await lab.kv.put("other", "");
      state.longestMs = Math.max(state.longestMs, lab.now - startMs);
      await lab.sleep(10);
    }
  };
  await Promise.all([write(), work().finally(() => (state.isWorking = false))]);
  return state.longestMs;
}
