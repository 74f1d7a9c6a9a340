/** Cleans up when a signal ends a command, so that no incomplete files remain. */

import { constants } from "node:os";
import { shutdownSignals } from "./signals.ts";

/** Shell convention: the exit code after a signal is this number plus that of the signal. */
const signalCode = 128;
/** Maximum time that a command works before it lets the event loop handle signals. */
const workMs = 20;

/**
 * Calls `clean` when a signal ends the process, until the returned function is called. Signals are only
 * handled between two turns of the event loop: see `pausesForSignals`.
 */
export function cleanOnSignal(clean: () => void): () => void {
  if (cleanups.size === 0) for (const signal of shutdownSignals()) process.on(signal, end);
  cleanups.add(clean);
  return () => {
    cleanups.delete(clean);
    if (cleanups.size === 0) for (const signal of shutdownSignals()) process.off(signal, end);
  };
}

/** One handler runs all of them, because it ends the process. */
const cleanups = new Set<() => void>();

function end(signal: NodeJS.Signals): void {
  for (const clean of [...cleanups].toReversed()) clean();
  process.exit(signalCode + constants.signals[signal]);
}

/** Returns a function that long work awaits regularly. It lets the event loop handle signals. */
export function pausesForSignals(): () => Promise<void> {
  let sinceMs = performance.now();
  return async () => {
    if (performance.now() - sinceMs < workMs) return;
    await new Promise((resolve) => setImmediate(resolve));
    sinceMs = performance.now();
  };
}
