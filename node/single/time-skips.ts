/**
 * Lets time pass on a single node:
 *
 *   1. Wait for *calm*: no write is pending for several turns of the event loop. So the retry of a job that has just failed counts
 *      from before the leap. A pending write would also time out, and be retried after its idempotency key has expired.
 *   2. Leap to shortly before the end. The node takes that for a pause of its process, and rejects writes for `backlogMs`.
 *   3. Leap over that time too, before any request can arrive.
 *   4. Wait for calm again, while the node deletes keys and hands out jobs.
 *
 * Workers settle before and after the leap (`worker-settling.ts`). If one of their jobs becomes due earlier, the leap ends there,
 * and another one follows. So a job can sleep or be retried several times within one skip.
 *
 * An alarm that sets itself to a past time never allows calm. So a long wait *holds* the alarms and messages: none begins until it ends.
 */

import type { Client } from "../../client/client.ts";
import type { LocalWorkers } from "../../client/requests/local-workers.ts";
import { livesMsMax, millisecondsOf, type Duration } from "../../client/values/time.ts";
import { backlogMs } from "../../server/replica/loop/ticker.ts";
import type { Clock } from "../../server/ports.ts";
import type { RunningReplica } from "../running/running-replica.ts";
import type { NodeShards } from "../shards/node-shards.ts";
import type { Log } from "../process/log.ts";
import { nextTurn } from "../process/real-time.ts";
import type { SkippingClock } from "./skipping-clock.ts";
import { WorkerSettling } from "./worker-settling.ts";

const calmTurns = 20;
/** Counts the turns of the event loop in which writes were applied. */
const busyTurnsBeforeHold = 20;
/** A program that writes without a pause has no calm. After this many writes, any moment without a pending write is enough. */
const busyEntries = 1_000;
const entriesMax = 100_000;

interface SkippedNode {
  /** The result of the option `clock`, if that is given. */
  readonly clock: Clock;
  readonly isOver: boolean;
  readonly log: Log;
  readonly running: RunningReplica | null;
  readonly shards: NodeShards;
}

export interface Skippable {
  readonly clock: SkippingClock;
  readonly server: SkippedNode;
  readonly workers: LocalWorkers;
  /** The waits that hold the alarms and messages. */
  readonly holds: Set<object>;
}

/** The nodes by their clients, because a service is a copy of its node with the same client. */
export const skippables: WeakMap<object, Skippable> = new WeakMap();

export const areCallsHeld = (kv: object): boolean => (skippables.get(kv)?.holds.size ?? 0) > 0;

/** Resolves to the time of day of the node. */
export async function skipOn(kv: Client, duration: Duration): Promise<number> {
  const found = skippables.get(kv);
  if (found === undefined) {
    throw new Error(
      "`skipTime` needs a node with `single: true` and without `dataDir`, because stored times would stay ahead; for other nodes, use the option `clock`",
    );
  }
  const ms = millisecondsOf(duration, "duration");
  if (ms > livesMsMax) throw new Error("`duration` is too long; use at most 3650d");
  const { clock, server, workers } = found;
  const settling = new WorkerSettling({
    kv,
    workers,
    calm: () => whenCalm(found, () => {}),
    warn: (message) => server.log.warn(message),
  });
  for (let leftMs = ms; ;) {
    const leapMs = Math.min(leftMs, Math.max(1, Math.ceil(await settling.settle())));
    if (leapMs === 0) break;
    await whenCalm(found, () => {
      const lastMs = Math.min(leapMs, backlogMs);
      clock.leap(leapMs - lastMs);
      clock.leap(lastMs);
    });
    leftMs -= leapMs;
  }
  return whenCalm(found, () => server.clock.wallMs());
}

async function whenCalm<T>({ server, holds }: Skippable, run: () => T): Promise<T> {
  const first = writesOf(server);
  try {
    for (let turns = 0, busyTurns = 0, last = first; ;) {
      await nextTurn();
      if (server.isOver)
        throw new Error("`skipTime` needs a running node, but the node has stopped");
      const now = writesOf(server);
      const hasApplied = now.applied !== last.applied;
      turns = now.isPending || hasApplied ? 0 : turns + 1;
      if (hasApplied && ++busyTurns === busyTurnsBeforeHold) holds.add(run);
      last = now;
      const isBusy = now.applied - first.applied >= busyEntries;
      if (turns >= calmTurns || (isBusy && !now.isPending)) return run();
      if (now.applied - first.applied >= entriesMax)
        throw new Error(
          "`skipTime` needs a moment without pending writes; pause the writers first",
        );
    }
  } finally {
    holds.delete(run);
  }
}

/** The writes of all keyspaces. */
function writesOf({ running, shards }: SkippedNode): { applied: number; isPending: boolean } {
  const replicas = [running, ...shards.replicas.running.values()].flatMap(
    (each) => each?.replica ?? [],
  );
  return {
    applied: replicas.reduce((sum, { appliedIndex }) => sum + appliedIndex, 0),
    isPending: replicas.some(({ pendingWriteCount }) => pendingWriteCount > 0),
  };
}
