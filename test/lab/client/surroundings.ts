/** Puts programs that use the client library into a simulation: their timers, clocks, sockets and stray errors. */

// Has to be the first import.
import { realImmediate, useRuntime } from "./runtime.ts";
import { SimulatedGlobals } from "../../../lab/simulated-globals.ts";
import { StoryWaits } from "../../../lab/story-waits.ts";
import { catchStrayErrors } from "../../../lab/stray-errors.ts";
import type { Coverage } from "../../../lab/world/trace.ts";
import type { SimConnections } from "./connections.ts";
import { fetchOver, netOver } from "./transports.ts";

/** Resolves when all promises have reacted to the last event. */
export const afterPromises = (): Promise<void> =>
  new Promise((resolve) => void realImmediate(resolve));

/** Returns a function that restores the real runtime. */
export function simulateRuntime(
  connections: SimConnections,
  { coverage, fail }: { readonly coverage: Coverage; readonly fail: (error: unknown) => void },
): () => Promise<void> {
  const { random, time } = connections;
  const globals = new SimulatedGlobals(new StoryWaits(time), random);
  const release = catchStrayErrors(fail);
  globals.install();
  useRuntime({
    fetch: fetchOver(connections),
    net: netOver(connections, coverage),
    soon: (run) => void time.after(0, run),
  });
  return async () => {
    // No promise of this run may continue in the next one.
    await afterPromises();
    useRuntime(null);
    globals.restore();
    release();
  };
}
