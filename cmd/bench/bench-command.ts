/** The declaration of `kv bench`. `bench.ts` runs it. */

import { clientFlags, keyspaceFlags } from "../../node/config/endpoints.ts";
import type { FlagValues } from "../../node/config/flag.ts";
import { subcommand } from "../command-line/subcommand.ts";

export const benchFlags = {
  clients: {
    value: "N",
    help: "Number of clients; each sends one request at a time",
    default: 64,
  },
  size: { value: "BYTES", help: "Size of each value", default: 100 },
  keys: { value: "N", help: "Number of different keys, chosen at random", default: 100000 },
  prefix: {
    value: "TEXT",
    help: "Prefix of the keys, which are overwritten and not deleted",
    default: "bench-",
  },
  reads: {
    value: "PERCENT",
    help: "Percentage of reads; the other requests are writes",
    default: 50,
  },
  local: { help: "Read from the local state of each node (level=local)" },
  fill: { help: "Write every key once before measuring" },
  rate: {
    value: "N",
    help: "Requests per second, even if earlier ones are still pending (default: no fixed rate)",
  },
  duration: { value: "SECONDS", help: "Duration of the measurement", default: 10 },
  ...keyspaceFlags,
} as const;

export type BenchFlags = FlagValues<typeof benchFlags & typeof clientFlags>;

export const benchCommand = subcommand({
  usage: "bench",
  help: "Measure the latency and throughput of a running cluster",
  group: "tools",
  flags: { ...benchFlags, ...clientFlags },
  example: "kv bench --clients 64 --reads 90 --duration 30",
  async run({ flags }) {
    const { runBench } = await import("./bench.ts");
    return runBench(flags);
  },
});
