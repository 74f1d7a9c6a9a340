/**
 * A *waived* attempt does not count if its process dies (`requests/last-attempts.ts`). The worker lowers the number of attempts in
 * the state of the job, which is an ordinary key. Giving the job back would also do that, but would free its place in the
 * `concurrency` of the queue while its handler runs.
 */

import { queueOfPath, type HeldJob, type JobPort } from "./job-port.ts";

/** Each crash of a busy process makes new jobs that have lost a lease. Without this limit, a deadly job might never fail. */
const extraLeasesMax = 5;

export const mayBeWaived = ({ attempt, lostLeases = Infinity }: HeldJob): boolean =>
  lostLeases < attempt + extraLeasesMax;

/** Stores the number of attempts that a job has used. The token stays. Does nothing if no job has the token. */
export async function storeAttempts(
  port: JobPort,
  { path, token, attempt }: Pick<HeldJob, "path" | "token" | "attempt">,
): Promise<void> {
  const key = `${queueOfPath(path)}/due/${token}`;
  const { results } = await port.txn().do({ op: "get", key }).commit();
  const { entry } = results[0];
  if (entry === undefined) return;
  const value = JSON.stringify({ ...(entry.json() as object), attempt });
  const { succeeded } = await port
    .txn()
    .when({ key, revision: entry.revision })
    .do({ op: "put", key, value, contentType: "application/json" })
    .commit();
  if (!succeeded) await storeAttempts(port, { path, token, attempt });
}
