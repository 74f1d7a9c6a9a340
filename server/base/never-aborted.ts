/** The signal of work that is never aborted. All such work shares it, so it keeps no listeners. */

export const neverAborted: AbortSignal = Object.assign(new AbortController().signal, {
  addEventListener: (): void => {},
});
