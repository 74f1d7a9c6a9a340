/** Puts programs that use the client library into a simulation: their timers, clocks, sockets and stray errors. */

// Has to be the first import.
import { realImmediate, useRuntime } from "./runtime.ts";
import { newIdempotencyKey } from "../../../client/requests/idempotency-key.ts";
import { SimulatedGlobals } from "../../../lab/simulated-globals.ts";
import { StoryWaits } from "../../../lab/story-waits.ts";
import { catchStrayErrors } from "../../../lab/story-run.ts";
import { SeededRandom } from "../../../lab/world/random.ts";
import type { Coverage } from "../../../lab/world/trace.ts";
import type { SimConnections } from "./connections.ts";
import { fetchOver, netOver } from "./transports.ts";

/** Resolves when all promises have reacted to the last event. */
export const afterPromises = (): Promise<void> =>
  new Promise((resolve) => void realImmediate(resolve));

/**
 * Gives each run the same idempotency keys. They decide checksums, and the digits of a checksum decide how many sectors a write
 * has in a power loss. Returns a function that restores the real source.
 */
function seedIdempotencyKeys(): () => void {
  const random = new SeededRandom(1);
  const source = { wasCalled: false };
  const value = (bytes: Uint8Array): Uint8Array => {
    source.wasCalled = true;
    bytes.set(bytes.map(() => random.below(256)));
    return bytes;
  };
  Object.defineProperty(crypto, "getRandomValues", { configurable: true, value });
  // Uses up the random bytes that the client has left from an earlier run.
  while (!source.wasCalled) newIdempotencyKey(0);
  return () => void Reflect.deleteProperty(crypto, "getRandomValues");
}

/** Returns a function that restores the real runtime. */
export function simulateRuntime(
  connections: SimConnections,
  { coverage, fail }: { readonly coverage: Coverage; readonly fail: (error: unknown) => void },
): () => Promise<void> {
  const { random, time } = connections;
  const globals = new SimulatedGlobals(new StoryWaits(time), random.stream("Math.random"));
  const release = catchStrayErrors(fail);
  globals.install();
  const restoreKeys = seedIdempotencyKeys();
  useRuntime({
    fetch: fetchOver(connections),
    net: netOver(connections, coverage),
    soon: (run) => void time.after(0, run),
  });
  return async () => {
    // No promise of this run may continue in the next one.
    await afterPromises();
    useRuntime(null);
    restoreKeys();
    globals.restore();
    release();
  };
}
