/** Delivers the values in the queue of a Deno KV database. Each value is a job (`client/jobs/`). */

import type { Job } from "../jobs/job.ts";
import { decodeV8 } from "../v8/reader.ts";
import { after } from "../values/time.ts";
import { failedChecksIn, mutationField } from "./atomic-write.ts";
import type { DenoConnection } from "./connection.ts";
import { enqueuedIn } from "./enqueued.ts";
import { valueEncodings } from "./stored-value.ts";

/** Values that are delivered at the same time, as in Deno. */
const deliveriesMax = 100;

/** Passes values to `handler` until the database is closed. */
export async function listenTo(
  connection: DenoConnection,
  handler: (value: unknown) => unknown,
): Promise<void> {
  const { closed, jobs } = connection;
  if (closed.aborted) throw new Error("Queue already closed");
  const untilClosed = (value: unknown): Promise<void> =>
    notLongAfter(closed, async () => void (await handler(value)));
  await jobs.work((job) => deliver(connection, job, untilClosed), {
    concurrency: deliveriesMax,
    signal: closed,
  });
}

/** The time that handlers have to return after the database was closed. Then their values go to another listener. */
const closingMs = 5_000;

/** Resolves with `run`, but rejects if it is still running a while after `signal` has aborted. */
async function notLongAfter(signal: AbortSignal, run: () => Promise<void>): Promise<void> {
  let cancel = (): void => {};
  let leave = (): void => {};
  const late = new Promise<never>((_, reject) => {
    const giveUp = (): void =>
      reject(new Error("the database was closed before the handler returned"));
    leave = () => void (cancel = after(closingMs, giveUp));
  });
  if (signal.aborted) leave();
  signal.addEventListener("abort", leave);
  try {
    await Promise.race([run(), late]);
  } finally {
    signal.removeEventListener("abort", leave);
    cancel();
  }
}

async function deliver(
  connection: DenoConnection,
  job: Job,
  handler: (value: unknown) => unknown,
): Promise<void> {
  const { payload, keysIfUndelivered, pausesMs } = enqueuedIn(job.value);
  let reason: unknown = "the listener has not ended its last try";
  // After the last try, its taker may have died.
  if (job.attempt <= pausesMs.length + 1) {
    try {
      await handler(decodeV8(payload));
      return;
    } catch (error) {
      console.error("Exception in queue handler", error);
      reason = error;
    }
    const delay = pausesMs[job.attempt - 1];
    if (delay !== undefined) return job.giveBack({ delay });
  }
  if (keysIfUndelivered.length === 0) return job.fail(reason);
  const stored = { value: payload, encoding: valueEncodings.v8 };
  // One write for each key, because all of them together may exceed the size of a write.
  for (const key of keysIfUndelivered) {
    failedChecksIn(
      await connection.write([mutationField({ type: "set", key, stored, expireAtMs: 0 })]),
    );
  }
}
