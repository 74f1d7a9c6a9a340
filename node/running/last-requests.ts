/** The end of a node without failed requests: another node takes over, and pending requests are answered. */

import type { Listener } from "../../server/api/http/server.ts";
import type { KeyspaceRequests } from "../../server/app/keyspaces/keyspace-requests.ts";
import type { ReplicaStore } from "../../server/app/replica-store.ts";
import type { Replica } from "../../server/replica/loop/replica.ts";
import type { Log } from "../process/log.ts";
import { keepingAlive, realTime } from "../process/real-time.ts";

/** Maximum time for the transfer of the leadership, and for the answers to pending requests. */
const transferMs = 1_000;
const drainMs = 1_000;
const leaveQueuesMs = 500;
/** Time for clients to learn that this node stops. */
const lingerMs = 300;
/** Time between two checks of a condition. */
const pollMs = 10;

/** One Raft group of a node. `node` is null before the cluster has formed. */
export interface EndingGroup {
  readonly replica: Replica | null;
  readonly store: Pick<ReplicaStore, "waits" | "endWatches">;
  readonly log: Log;
}

/** Ends the waits, transfers the leadership, waits until no write is pending, and ends the watches. Takes at most 2.5 s. */
export async function finishRequests(
  { replica, store, log }: EndingGroup,
  listener: Listener | null,
): Promise<void> {
  // Requests that wait for a lock leave their queues while this node can still write.
  store.waits.stop();
  await untilTrue(() => store.waits.count === 0, leaveQueuesMs);
  if (replica) await finishWrites(replica, { listener, log });
  store.endWatches();
}

/** Relays no further requests, and waits for the answers to short ones. */
export function finishRelayed(
  requests: Pick<KeyspaceRequests, "stop" | "shortCount">,
): Promise<void> {
  requests.stop();
  return untilTrue(() => requests.shortCount === 0, drainMs);
}

async function finishWrites(
  replica: Replica,
  { listener, log }: { readonly listener: Listener | null; readonly log: Log },
): Promise<void> {
  const successor = replica.transferLeadership();
  if (successor !== null) {
    await untilTrue(() => replica.leadership.leaderId === successor, transferMs);
    const { leaderId: leader, term } = replica.leadership;
    const result = leader === successor ? "is the new leader" : "did not become the leader in time";
    log.info(`node ${successor} ${result}`, { leader, term });
  }
  // New requests are sent to other nodes. Clients do not retry here before the port is closed.
  replica.rejectNewRequests();
  const endMs = realTime.monotonicMs() + (listener?.hasClients ? lingerMs : 0);
  await untilTrue(
    () => replica.pendingWriteCount === 0 && realTime.monotonicMs() >= endMs,
    drainMs,
  );
}

/** Waits for a condition, but at most `limitMs` of real time, whatever clock the node has. */
export function untilTrue(condition: () => boolean, limitMs: number): Promise<void> {
  const endMs = realTime.monotonicMs() + limitMs;
  const waiting = new Promise<void>((resolve) => {
    const look = (): void => {
      if (condition() || realTime.monotonicMs() >= endMs) resolve();
      else realTime.after(pollMs, look);
    };
    look();
  });
  return keepingAlive(waiting);
}
