/** Tells the kind of a test file from its path. */

/** An end-to-end test starts the executable. */
export const isEndToEnd = (path: string): boolean =>
  /^test\/(?:e2e|faults|recorded|released)\//.test(path);

export const isLong = (path: string): boolean => /\.(?:long|release)\.test\.ts$/.test(path);
