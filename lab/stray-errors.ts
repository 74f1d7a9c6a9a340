/** Errors that would end the program: rejections that nothing waits for, and exceptions outside any promise. */

const events = ["unhandledRejection", "uncaughtException"];

/**
 * Passes such errors to `onError` until the result is called. The listeners of the test framework are left out meanwhile,
 * because they would report each error a second time.
 */
export function catchStrayErrors(onError: (error: unknown) => void): () => void {
  const emitter: NodeJS.EventEmitter = process;
  const before = events.map((event) => ({ event, listeners: emitter.listeners(event) }));
  for (const event of events) emitter.removeAllListeners(event).on(event, onError);
  return () => {
    for (const { event, listeners } of before) {
      emitter.off(event, onError);
      for (const listener of listeners) emitter.on(event, listener as () => void);
    }
  };
}
