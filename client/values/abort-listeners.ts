/** Lets many callbacks share one listener of a signal, because a signal searches all its listeners to add or remove one. */

interface SharedListener {
  readonly callbacks: Set<() => void>;
  readonly listener: () => void;
}

const bySignal = new WeakMap<AbortSignal, SharedListener>();

function listenerOf(signal: AbortSignal): SharedListener {
  const known = bySignal.get(signal);
  if (known !== undefined) return known;
  const callbacks = new Set<() => void>();
  const shared = { callbacks, listener: () => [...callbacks].forEach((each) => each()) };
  bySignal.set(signal, shared);
  return shared;
}

/** `callback` must not throw. Returns the function that removes it. */
export function onAbort(signal: AbortSignal, callback: () => void): () => void {
  const { callbacks, listener } = listenerOf(signal);
  if (callbacks.size === 0) signal.addEventListener("abort", listener);
  callbacks.add(callback);
  return () => offAbort(signal, callback);
}

export function offAbort(signal: AbortSignal, callback: () => void): void {
  const { callbacks, listener } = listenerOf(signal);
  if (callbacks.delete(callback) && callbacks.size === 0)
    signal.removeEventListener("abort", listener);
}
