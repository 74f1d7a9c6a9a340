/** The end of a node without failed requests: another node takes over, and pending requests are answered. */

import type { Listener } from "../../server/api/http/server.ts";
import type { Node } from "../../server/replica/loop/node.ts";
import type { Log } from "../process/log.ts";
import { systemClock } from "../process/system.ts";

/** Maximum time for the transfer of the leadership, and for the answers to pending requests. */
const transferMs = 1_000;
const drainMs = 1_000;
/** Time for clients to learn that this node stops. */
const lingerMs = 300;
/** Time between two checks of a condition. */
const pollMs = 10;

/** Transfers the leadership, and waits until no write is pending. Takes at most two seconds. */
export async function finishRequests(
  node: Node,
  { listener, log }: { readonly listener: Listener | null; readonly log: Log },
): Promise<void> {
  const successor = node.transferLeadership();
  if (successor !== null) {
    await untilTrue(() => node.leadership.leaderId === successor, transferMs);
    const { leaderId: leader, term } = node.leadership;
    const result = leader === successor ? "is the new leader" : "did not become the leader in time";
    log.info(`node ${successor} ${result}`, { leader, term });
  }
  // New requests are sent to other nodes. Clients do not retry here before the port is closed.
  node.rejectNewRequests();
  const endMs = systemClock.monotonicMs() + (listener?.hasClients ? lingerMs : 0);
  await untilTrue(
    () => node.pendingWriteCount === 0 && systemClock.monotonicMs() >= endMs,
    drainMs,
  );
}

/** Waits for a condition, but at most `limitMs` of real time, whatever clock the node has. */
export function untilTrue(condition: () => boolean, limitMs: number): Promise<void> {
  const endMs = systemClock.monotonicMs() + limitMs;
  return new Promise((resolve) => {
    const look = (): void => {
      if (condition() || systemClock.monotonicMs() >= endMs) resolve();
      else setTimeout(look, pollMs);
    };
    look();
  });
}
