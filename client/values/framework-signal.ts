/**
 * A *signal* is an error that a framework throws in its `fetch` to steer its rendering, and has to get back unchanged. Only a
 * code tells a signal, because libraries, Workers and mocks report a failed network with errors of any class, even a plain `Error`.
 */

/** Next.js throws these signals in place of a request, because the page is not static. */
const codesBeforeRequest: ReadonlySet<unknown> = new Set([
  "DYNAMIC_SERVER_USAGE",
  "HANGING_PROMISE_REJECTION",
  "NEXT_PRERENDER_INTERRUPTED",
  "NEXT_STATIC_GEN_BAILOUT",
]);

function signalCodeOf(error: unknown): string | undefined {
  const { digest, code } = (error ?? {}) as Readonly<Record<string, unknown>>;
  if (typeof digest === "string") return digest;
  return typeof code === "string" && code.startsWith("NEXT_") ? code : undefined;
}

export const isFrameworkSignal = (error: unknown): boolean => signalCodeOf(error) !== undefined;

/** Whether `error` is a signal after which the request certainly was not sent. */
export const isSignalBeforeRequest = (error: unknown): boolean =>
  codesBeforeRequest.has(signalCodeOf(error));
