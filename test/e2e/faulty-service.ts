/** A service whose methods have the worst bugs. As a program, it takes the flags of a node. */

import { object, serve } from "../../node/service/service.ts";

export const faulty = object(
  "faulty",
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

if (import.meta.main)
  await serve([faulty], { keyspace: process.env["FAULTY_KEYSPACE"] ?? "default" });
