/** A cluster of one node in the process of the test. The test can let the time limits of its HTTP port pass. */

import { startNode, type EmbeddedNodeOptions } from "../../node/start-node.ts";
import { http1Limits } from "../../server/api/http/http-limits.ts";
import { freePorts } from "../e2e/ports.ts";
import type { Scope } from "../e2e/scope.ts";
import { until } from "../e2e/wait.ts";

/** Metrics that count what requests hold. */
const heldNames = [
  "kv_http_open_requests",
  "kv_http_body_bytes",
  "kv_query_scans",
  "kv_response_bytes",
  "kv_response_waiters",
  "kv_admission_in_flight",
  "kv_pending_writes",
  "kv_watchers",
  "kv_lock_waiters",
];

export async function startSingleNode(scope: Scope, more: Partial<EmbeddedNodeOptions> = {}) {
  const [raft = 0, port = 0] = await freePorts(2);
  const lines: string[] = [];
  const sweeps: (() => void)[] = [];
  scope.onFailure(() => lines.slice(-40).join("\n"));
  const node = await startNode({
    ...{ id: 1, cluster: `1=127.0.0.1:${raft}/127.0.0.1:${port}` },
    dataDir: scope.temporaryDirectory(),
    log: (line) => void lines.push(line),
    clock: (own) => ({
      ...own,
      every(ms, run) {
        if (ms === http1Limits.sweepMs) sweeps.push(run);
        return own.every(ms, run);
      },
    }),
    ...more,
  });
  scope.onEnd(() => node.stop());
  await node.ready();
  /** The headers with which the test itself asks. */
  const headers: Record<string, string> = {};
  const ask = (target: string, init: RequestInit = {}): Promise<Response> => {
    const all = { "content-type": "application/json", ...headers };
    return node.fetch(new Request(`http://localhost${target}`, { headers: all, ...init }));
  };
  const metricLines = async (): Promise<string[]> =>
    (await (await ask("/metrics")).text()).split("\n");
  const metric = async (name: string): Promise<number> =>
    Number((await metricLines()).find((line) => line.startsWith(`${name} `))?.split(" ")[1]);
  return {
    ...{ node, raft, port, lines, headers, ask, metric },
    json: async (target: string, init?: RequestInit) =>
      (await (await ask(target, init)).json()) as Record<string, unknown>,
    /** Lets the longest time limit of a request pass. */
    timeOut: (): void => {
      for (let done = 0; done < http1Limits.stuckSweeps + 2; done++)
        for (const run of sweeps) run();
    },
    /** Waits until no request holds anything. */
    settled: () =>
      until("all counters are 0", 20_000, async () => {
        const all = await metricLines();
        const held = heldNames.flatMap((name) => {
          const samples = all.filter((line) => line.startsWith(name));
          return samples.length === 0
            ? [`no ${name}`]
            : samples.filter((line) => !line.endsWith(" 0"));
        });
        held.push(...all.filter((line) => line.startsWith("kv_follower_lag_entries")));
        if (held.length > 0) throw new Error(held.join(", "));
        return true;
      }),
  };
}

export type SingleNode = Awaited<ReturnType<typeof startSingleNode>>;
