/**
 * The end of the background work in the program of a node. A stop must not use up a try of a job, or leave it to its lease. It stores
 * the results of alarms and messages that have run, because a method that stops its process would otherwise stop every node in turn.
 */

import type { LocalWorkers } from "../../client/requests/local-workers.ts";
import { within } from "../../server/base/delay.ts";
import type { Clock } from "../../server/ports.ts";
import type { Log } from "../process/log.ts";

/** With the 3 s of the node itself, a stop fits into the 10 s after which Docker kills a container. */
export const handlersMs = 5_000;
const giveBackMs = 1_500;
export const begunCallsMs = 1_250;

/** Waits for the running handlers, and gives back the jobs of slower ones. */
export async function finishJobs(
  workers: LocalWorkers,
  { clock, log }: { readonly clock: Clock; readonly log: Log },
): Promise<void> {
  await within(clock, handlersMs, workers.stop());
  const count = await within(clock, giveBackMs, workers.abandon());
  if (count === 0) return;
  const jobs = count === null ? "return when their leases end" : "were given back";
  const advice = "to wait longer, abort the signal of `work` and await it before `stop`";
  log.warn(`handlers still ran after ${handlersMs / 1_000} s, and their jobs ${jobs}; ${advice}`);
}

/** Waits until the alarms and messages that have begun are stored. A slower one runs again on another node. */
export async function finishCalls(calls: readonly Promise<unknown>[], clock: Clock): Promise<void> {
  await within(clock, begunCallsMs, Promise.all(calls));
}
