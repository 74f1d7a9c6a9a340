/** A service whose methods have the worst bugs. As a program, it takes the flags of a node. */

import type { Job } from "../../client/client.ts";
import { object, serve, type Service } from "../../node/service/service.ts";
import { blockThread } from "../node/service/lone-service.ts";

const faultyKind = (name: string) =>
  object(
    name,
    { count: 0 },
    {
      add: ({ state }) => ++state.count,
      /** Changes the object, and then reads for `ms`, or for ever. */
      spin({ state, rows }, ms: number | null = null) {
        state.count += 100;
        const endMs = performance.now() + (ms ?? Infinity);
        while (performance.now() < endMs) rows.list();
        return state.count;
      },
      exit: () => process.exit(7),
      die: () => void process.kill(process.pid, "SIGKILL"),
      later: ({ alarms }, method: string, ...args: number[]) =>
        alarms.set(method, { delay: 100 }, method, ...args),
      count: ({ state }) => state.count,
    },
    { timeout: "3s" },
  );

export type Faulty = ReturnType<typeof faultyKind>;

/** The nodes remember an ended run by its kind, so tests that share a cluster use different kinds. */
const kinds = ["faulty", "ringing", "retried", "slow", "crowd"].map(faultyKind);

/** The job `endless` blocks the node, and each job `beside` runs until then. Without using the processor, the node can stay blocked. */
function work({ kv }: Service): Promise<void> {
  const isFirst = process.env["FAULTY_WORKER"] === "first";
  const handler = async (job: Job): Promise<void> => {
    await kv.incr(`begun/${job.text()}`);
    if (job.text() === "beside" && isFirst) await new Promise(() => {});
    while (job.text() === "endless") blockThread(50);
  };
  return kv.jobs("mail").work(handler, { concurrency: 4, ttl: "3s" });
}

if (import.meta.main) {
  const service = await serve(kinds, { keyspace: process.env["FAULTY_KEYSPACE"] ?? "default" });
  if (process.env["FAULTY_WORKER"] === "later") process.on("SIGUSR2", () => void work(service));
  if (process.env["FAULTY_WORKER"] === "first") void work(service);
  console.error("the service is ready");
}
