/** A worker that takes one job of the queue `resize`, prints its attempt, and never finishes the job. */

import { connect } from "../../../../../client/client.ts";
import { loadTimeoutMs } from "../../../../faults/form.ts";

const [endpoint = ""] = process.argv.slice(2);
// The open input keeps the process alive.
process.stdin.on("end", () => process.exit()).resume();
const kv = connect(endpoint, { timeout: loadTimeoutMs });
await kv.jobs("resize").work(
  (job) => {
    console.log(`${job.text()}, attempt ${job.attempt}`);
    return new Promise<void>(() => {});
  },
  { concurrency: 1, ttl: "3s" },
);
