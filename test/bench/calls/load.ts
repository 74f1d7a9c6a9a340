/** The program that makes the calls to one store. In a round, each caller makes its next call as soon as its last one has ended. */

import { must } from "../../../server/base/assert.ts";
import type { Target } from "../deployed/library.ts";
import { serveRequests } from "../program/load-process.ts";
import { workloadsOf, type CaseName, type Store, type Workload } from "./workloads.ts";

export interface CallLoad extends Target {
  readonly store: Store;
  readonly keyCount: number;
}

/** `open` starts the workers of a case, and `stop` ends them. */
export type LoadRequest =
  | { readonly open: CaseName; readonly inFlight: number }
  | { readonly seconds: number }
  | "stop";

export interface CallRound {
  readonly elapsedMs: number;
  /** The time of each call. */
  readonly timesMs: readonly number[];
  /** The processor time of this process. */
  readonly clientUs: number;
}

const given = JSON.parse(process.argv[2] ?? "") as CallLoad;
const workloads = await workloadsOf(given.store, given, given.keyCount);
let current: (Workload & { readonly inFlight: number }) | undefined;

/** Each caller makes at least one call. */
async function runRound(seconds: number): Promise<CallRound> {
  const { call, settle, inFlight } = must(current, "a case is open");
  const timesMs: number[] = [];
  const [beganMs, before] = [performance.now(), process.cpuUsage()];
  const keepCalling = async (_: unknown, caller: number): Promise<void> => {
    do {
      const startMs = performance.now();
      await call(caller);
      timesMs.push(performance.now() - startMs);
    } while (performance.now() < beganMs + 1_000 * seconds);
  };
  await Promise.all(Array.from({ length: inFlight }, keepCalling));
  await settle?.();
  const { user, system } = process.cpuUsage(before);
  return { elapsedMs: performance.now() - beganMs, timesMs, clientUs: user + system };
}

await serveRequests(async (request: LoadRequest) => {
  if (request === "stop") await current?.stop?.();
  else if ("seconds" in request) return runRound(request.seconds);
  else {
    const open = must(workloads[request.open], "the store has the case");
    current = { ...(await open(request.inFlight)), inFlight: request.inFlight };
  }
  return null;
});
