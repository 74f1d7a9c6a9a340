/**
 * Checks that an event causes no election. If a slow disk or a busy machine stalls a node, an election is correct, so the
 * check accepts it. It is not for events that could block a node themselves, such as an overload.
 */

import * as assert from "uvu/assert";
import type { ClusterNode } from "./cluster.ts";

/** The number of timers on these nodes that were late by more than half an election timeout. */
async function stallsOf(nodes: readonly ClusterNode[]): Promise<number> {
  let stalls = 0;
  for (const node of nodes) {
    const { text } = await node.ask("GET", "/metrics");
    const [, all] = /^kv_event_loop_lag_seconds_count (\d+)$/m.exec(text) ?? [];
    const [, timely] = /^kv_event_loop_lag_seconds_bucket\{le="0.5"\} (\d+)$/m.exec(text) ?? [];
    assert.ok(all !== undefined && timely !== undefined, "the node measures its timers");
    stalls += Number(all) - Number(timely);
  }
  return stalls;
}

/** `nodes` are the leader and the followers that it needs. The returned function asserts that they are still in their term. */
export async function watchTerm(nodes: readonly ClusterNode[]): Promise<() => Promise<void>> {
  const termsNow = () => Promise.all(nodes.map(async (node) => (await node.status()).term));
  const stalls = await stallsOf(nodes);
  const before = await termsNow();
  return async () => {
    const after = await termsNow();
    if ((await stallsOf(nodes)) > stalls) return;
    assert.equal(after, before, "there was an election, although no node has stalled");
  };
}
