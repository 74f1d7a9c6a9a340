/** Runs a function whose error does not matter. Null if it throws. */
export function attempt<T>(run: () => T): { readonly value: T } | null {
  try {
    return { value: run() };
  } catch {
    return null;
  }
}
