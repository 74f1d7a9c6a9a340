/**
 * Makes the nodes of `kv cluster` members, with the requests that an operator would send.
 *
 *   1. If all ports are free, the voters and the nodes with a directory are started. At the first start, the voters form the cluster.
 *   2. Each node without a directory is added as a learner, unless it is a member, and is then started.
 *   3. A learner that should vote is promoted when it has caught up. That happens if a cluster gets more voters.
 *
 * A node that has a directory and is no member was removed, so it is not added again.
 */

import { createServer } from "node:net";
import { KvError } from "../../client/client.ts";
import { systemClock } from "../../node/process/system.ts";
import type { NodeConfig } from "../../node/config/node-config.ts";
import { portError } from "../../node/config/start-errors.ts";
import { formatAddress } from "../../server/socket/address.ts";
import { delay } from "../../server/base/delay.ts";
import { unjoinedNodeIn } from "../../server/replica/members/rejection-reasons.ts";
import { directClient } from "../remote/direct-client.ts";
import type { LocalNode } from "./cluster-layout.ts";

export interface JoiningOptions {
  readonly nodes: readonly LocalNode[];
  readonly endpointOf: (node: LocalNode) => string;
  /** Does nothing if the node was started before. */
  readonly start: (node: LocalNode) => void;
  readonly isRunning: (node: LocalNode) => boolean;
  /** Called once, when the nodes have answered. So they have their ports and directories. */
  readonly formed: () => void;
  readonly warn: (text: string) => void;
  /** Aborts when the nodes are stopped. */
  readonly signal: AbortSignal;
}

const againMs = 100;
/** A step that fails for this time is reported, and then tried less often. */
const patienceMs = 20_000;
const againLaterMs = 2_000;

/** Throws a `StartError` if a port is taken. Another cluster may have it, and its members must not be changed. */
export async function requireFreePorts({
  raftListen,
  httpListen,
  nodeId,
}: NodeConfig): Promise<void> {
  for (const address of [httpListen, raftListen]) {
    await new Promise((resolve, reject) => {
      const server = createServer();
      const purpose = `node ${nodeId} (--cluster)`;
      server.once("error", (error) => reject(portError(error, formatAddress(address), purpose)));
      server.listen(address.port, address.host, () => server.close(resolve));
    });
  }
}

/** Whether a log line only says that one of these nodes is not accepted yet. Each pair of nodes has such warnings. */
export function isAboutJoining(line: string, nodes: readonly LocalNode[]): boolean {
  const id = unjoinedNodeIn(line);
  return nodes.some((node) => !node.hasDirectory && node.id === id);
}

/** Resolves when all running nodes are members and ready. Never resolves after `signal` has aborted. */
export async function joinNodes(options: JoiningOptions): Promise<void> {
  const { nodes, endpointOf, start, isRunning, formed } = options;
  const { cluster } = directClient(nodes.map(endpointOf));
  const roleOf = async ({ id }: LocalNode): Promise<string | undefined> =>
    (await cluster.members()).members.find((member) => member.id === id)?.role;
  await untilDone("the cluster has no leader yet", options, () => cluster.members());
  formed();
  for (const node of nodes.filter(({ hasDirectory }) => !hasDirectory)) {
    await untilDone(`node ${node.id} is not added yet`, options, async () => {
      if ((await roleOf(node)) === undefined) await cluster.add(node);
    });
    start(node);
  }
  for (const node of nodes) {
    const own = directClient([endpointOf(node)]);
    await untilDone(`node ${node.id} has not joined yet`, options, async () => {
      if (!isRunning(node)) return;
      await own.request({ method: "GET", path: "/readyz" });
      if (node.isVoter && (await roleOf(node)) === "learner") await cluster.promote(node.id);
    });
  }
}

async function untilDone(
  what: string,
  { warn, signal }: JoiningOptions,
  step: () => Promise<unknown>,
): Promise<void> {
  const lateMs = systemClock.monotonicMs() + patienceMs;
  for (
    let isLate = false;
    !signal.aborted;
    await delay(systemClock, isLate ? againLaterMs : againMs)
  ) {
    try {
      await step();
      if (!signal.aborted) return;
    } catch (error) {
      if (!KvError.is(error)) throw error;
      if (isLate || signal.aborted || systemClock.monotonicMs() < lateMs) continue;
      isLate = true;
      warn(`${what}: ${error.message}`);
    }
  }
  return new Promise(() => {});
}
