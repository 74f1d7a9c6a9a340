/** Some results hold only while the machine runs: if it or its disk stalls for an election timeout, an election is correct. */

import * as assert from "uvu/assert";
import { skipped } from "../harness/skipped.ts";
import { startWitness } from "../harness/stalls.ts";
import type { ClusterNode } from "./cluster.ts";
import type { Scope } from "./scope.ts";

/** Half an election timeout. */
const stallMs = 500;

/** The returned function runs a check once. It passes on a failure, unless the machine has stalled since this call. */
export async function watchMachine(scope: Scope): Promise<(check: () => void) => Promise<void>> {
  const witness = await startWitness(stallMs);
  scope.onEnd(witness.stop);
  let hasStalled = false;
  return async (check) => {
    if (hasStalled) return;
    try {
      check();
    } catch (error) {
      const stalls = await witness.stalls();
      if (stalls.length === 0) throw error;
      const longestMs = Math.max(...stalls.map(({ fromMs, toMs }) => toMs - fromMs));
      hasStalled = true;
      skipped(`one check, because the machine has stalled for ${Math.round(longestMs)} ms`);
    }
  };
}

/** The returned function asserts that the nodes are still in their term, unless the machine has stalled since this call. */
export async function watchTerm(
  scope: Scope,
  nodes: readonly ClusterNode[],
): Promise<() => Promise<void>> {
  const termsNow = () => Promise.all(nodes.map(async (node) => (await node.status()).term));
  const unlessStalled = await watchMachine(scope);
  const before = await termsNow();
  return async () => {
    const after = await termsNow();
    await unlessStalled(() => assert.equal(after, before, "there was an election"));
  };
}
