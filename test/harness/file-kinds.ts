/** Tells the kind of a test file from its path. */

/**
 * The tests of a domain lie in one folder. Its subfolders are named as the folders of `test`, and their files run alike:
 * `test/server/domains/jobs/e2e/a.test.ts` runs as `test/e2e/a.test.ts` would.
 */
export const kindPathOf = (path: string): string =>
  path.replace(
    /^test\/server\/domains\/\w+\/(?=(?:client|cmd|e2e|lab|node|runtime|storage)\/)/,
    "test/",
  );

/** An end-to-end test starts the executable. */
export const isEndToEnd = (path: string): boolean =>
  /^test\/(?:e2e|faults|recorded|released)\//.test(kindPathOf(path));

export const isLong = (path: string): boolean => /\.(?:long|release)\.test\.ts$/.test(path);
