/**
 * A *waived* attempt does not count if its process dies (`requests/last-attempts.ts`). The worker lowers the number of attempts in
 * the state of the job, which is an ordinary key. Giving the job back would also do that, but would free its place in the
 * `concurrency` of the queue while its handler runs.
 */

import { isOutage } from "../values/error.ts";
import { queueOfPath, type HeldJob, type JobPort } from "./job-port.ts";

/** Each crash of a busy process makes new jobs that have lost a lease. Without this limit, a deadly job might never fail. */
const extraLeasesMax = 5;

const mayBeWaived = ({ attempt, lostLeases = Infinity }: HeldJob): boolean =>
  lostLeases < attempt + extraLeasesMax;

/** The attempts of a job that this client has. */
export class AttemptCount {
  wantsWaiver = false;
  readonly #port: JobPort;
  #held: HeldJob;
  /** Whether the nodes have stored the attempt as waived. Null if a request may have changed that. */
  #isWaived: boolean | null = false;

  constructor(port: JobPort, held: HeldJob) {
    this.#port = port;
    this.#held = held;
  }

  /** The number of attempts after this one. Undefined if there is no limit. */
  get left(): number | undefined {
    return this.#held.attemptsLeft;
  }

  /** The number of attempts before this one that count. */
  get failed(): number {
    return this.#held.attempt - 1;
  }

  /** Whether the nodes certainly count the running attempt. */
  get counts(): boolean {
    return this.#isWaived === false;
  }

  /** Call it when a stored step has made the running attempt the first one, and has cleared the lost leases. */
  restore(): void {
    const { attempt, attemptsLeft: left } = this.#held;
    const attemptsLeft = left === undefined ? undefined : left + attempt - 1;
    this.#held = { ...this.#held, attempt: 1, attemptsLeft, lostLeases: undefined };
    this.#isWaived = false;
  }

  /** Rejects only after an outage. If the nodes reject the write, the job must still be given back. */
  async store(
    token: string,
    isWaived = this.wantsWaiver && mayBeWaived(this.#held),
  ): Promise<void> {
    if (this.#isWaived === isWaived) return;
    const { path, attempt } = this.#held;
    this.#isWaived = null;
    try {
      await storeAttempts(this.#port, { path, token, attempt: isWaived ? attempt - 1 : attempt });
      this.#isWaived = isWaived;
    } catch (error) {
      if (isOutage(error)) throw error;
    }
  }
}

/** Stores the number of attempts that a job has used. The token stays. Does nothing if no job has the token. */
async function storeAttempts(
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
