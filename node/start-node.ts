/**
 * A node of the cluster inside another program:
 *
 *   await using node = await startNode({ id: 1, dataDir: "data" });
 *   await node.kv.put("greeting", "hello");
 *
 * The node never ends the process and catches no signal. An error that ends `kv --nodeid` rejects `node.failed`, with
 * the sentence that `kv` prints.
 */

import type { Duration } from "../client/values/time.ts";
import { setupOf } from "./flags.ts";
import { prepareNode } from "./prepare-node.ts";
import type { EmbeddedNode, NodeOptions } from "./options.ts";
import { asksForFreePort, withFreePort } from "./single/free-port.ts";
import { skipOn } from "./single/time-skips.ts";

export type { Clock, EmbeddedNode, EmbeddedNodeOptions, SingleNodeOptions } from "./options.ts";
export type { NodeObserver, ObservedEntry, Timer } from "./options.ts";

/**
 * Starts a node. Resolves when its ports are open. The cluster may need other nodes before it is `ready`. Rejects with
 * an `Error` if the options are wrong, or if a port or the directory cannot be used.
 */
export async function startNode(options: NodeOptions): Promise<EmbeddedNode> {
  // A program without types may pass nothing.
  options ??= {} as NodeOptions;
  if (asksForFreePort(options)) options = await withFreePort(options);
  const { node, start } = prepareNode(setupOf(options));
  await start();
  return node;
}

/**
 * Moves the clocks of a node or a service ahead, so that keys expire, and jobs and alarms become due. It stops whenever a worker
 * of `node.kv` has a job, and waits for its handler. It does not move the clocks of the program. Resolves to the time of the node
 * in milliseconds since 1970.
 * Rejects unless the node has `single: true` and no `dataDir`.
 */
export async function skipTime(
  node: Pick<EmbeddedNode, "kv">,
  duration: Duration,
): Promise<number> {
  return skipOn(node.kv, duration);
}
