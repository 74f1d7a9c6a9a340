/** Recognises asynchronous code where an object allows only synchronous code: in its methods, and in `migrate`. */

export const isAsyncFunction = (code: unknown): boolean =>
  Object.prototype.toString.call(code) === "[object AsyncFunction]";

/** Returns whether `value` is a promise. Its rejection is then ignored, because an unhandled one would end the process. */
export function dropIfPromise(value: unknown): boolean {
  if (typeof value !== "object" || value === null) return false;
  const promise = value as Partial<PromiseLike<unknown>>;
  if (typeof promise.then !== "function") return false;
  promise.then(undefined, () => {});
  return true;
}
