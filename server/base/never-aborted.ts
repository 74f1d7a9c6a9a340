/** The signal of work that is never aborted. All such work shares it, so it keeps no listeners: Node.js 20 warns of more than ten. */

export const neverAborted: AbortSignal = Object.assign(new AbortController().signal, {
  addEventListener: (): void => {},
});
