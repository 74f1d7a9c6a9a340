/** A signal that aborts after `ms`. Unlike `AbortSignal.timeout`, its timer keeps the process alive. */
export function signalAfter(ms: number): AbortSignal {
  const controller = new AbortController();
  setTimeout(() => controller.abort(), ms);
  return controller.signal;
}
