/** Advice for the operator of a node whose version or hold is rejected. */

import type { NodeId } from "../../raft/entry.ts";

interface VersionAdvice {
  /** Whether the rejected node runs with `--features-of`. */
  readonly isHeld: boolean;
  /** The node that rejects it. Default: the node that prints the advice. */
  readonly self?: NodeId;
  /** Whether the cluster already uses a feature that the rejected node lacks. Then there is no way back. */
  readonly isClusterAhead?: boolean;
}

export function versionAdvice({ isHeld, self, isClusterAhead = false }: VersionAdvice): string {
  const node = self === undefined ? "this node" : `node ${self}`;
  if (isClusterAhead)
    return isHeld
      ? "start the node without that setting"
      : `start it with the version that ${node} runs`;
  const [step, hold] = isHeld
    ? ["end the hold by restarting each node on 2.0.0 without it", " without the hold"]
    : ["upgrade each node to 2.0.0", ""];
  // The older nodes may be the whole majority, so the advice begins with the newer node.
  return `put the earlier version back on ${node}, and ${step} first; or stop all nodes, and start all of them on the new version${hold}`;
}
