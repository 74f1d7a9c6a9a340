/**
 * The skips that `.ci/run` allows. Every other skip is a failure there.
 * A skip belongs in this list only if no install, no fetch of the history and no change of the user prevents it.
 */

import type { Runtime } from "./run-file.ts";

interface AllowedSkip {
  readonly why: RegExp;
  /** Default: every file. */
  readonly path?: string;
  /** Default: every runtime. */
  readonly on?: readonly Runtime[];
}

const v8Values = "test/runtime/codecs/v8-values.test.ts";
const interruption = "test/runtime/interruption.test.ts";

export const allowedSkips: readonly AllowedSkip[] = [
  // These tests run on another runtime.
  { path: v8Values, on: ["bun"], why: /^this runtime has no V8/ },
  { path: interruption, on: ["bun", "deno"], why: /^only on Node.js, the watchdog ends runs/ },
  { path: interruption, on: ["bun", "deno"], why: /^the limits of Bun and Deno count the time/ },
  { path: interruption, on: ["node", "deno"], why: /^only Bun reads BUN_INSPECT/ },

  // Bun and Deno download these runtimes themselves, which fails on a machine that reaches only a package mirror.
  { path: "test/e2e/deno-executable.long.test.ts", why: /^deno compile cannot fetch its base/ },
  { path: "test/e2e/package.release.test.ts", why: /^Bun has not downloaded the runtime/ },

  // The kernel lacks a feature, although the user is root and the programs are installed.
  { why: /^no file system with a power switch: [^]*(?:loop device|unknown filesystem type)/ },
  {
    path: "test/runtime/sqlite/prefetch.test.ts",
    why: /^this file system keeps its files in memory/,
  },

  // `test/e2e/machine-stalls.ts` has measured the stall. The other checks of the test have run.
  { why: /^one check, because the machine has stalled/ },
];

/** The first match counts. */
const remedies: readonly (readonly [why: RegExp, remedy: string])[] = [
  [/^the history here/, "fetch the history with `git fetch --unshallow`, or use a full clone"],
  [/^(?:not|only) root/, "run the tests as root"],
  [/^a program is missing/, "install the program, and add it to .ci/run"],
  [/^no strace/, "install the Debian package strace"],
  [/^no setpriv/, "install the Debian package util-linux"],
  [/^no python3/, "install the Debian package python3"],
  [/^no libfaketime/, "install the Debian package faketime"],
  [/^strace may not trace/, "allow ptrace: a container needs the capability SYS_PTRACE"],
  [
    /can be mounted|power switch/,
    "install the Debian packages mount, e2fsprogs and python3, and allow mounts: a container must be privileged",
  ],
  [/^the ports of the built-in cluster/, "stop the cluster of `npm start`"],
  [/SIGHUP ignored/, "start the tests without nohup"],
  [/Linux|\/proc|\/dev\/full/, "run the tests on Linux"],
];

/** The text of the failure, with its remedy. Null if the list allows the skip. */
export function skipFailure(path: string, runtime: Runtime, why: string): string | null {
  const isAllowed = allowedSkips.some(
    (each) =>
      each.why.test(why) && (each.path ?? path) === path && (each.on?.includes(runtime) ?? true),
  );
  if (isAllowed) return null;
  const remedy =
    remedies.find(([pattern]) => pattern.test(why))?.[1] ??
    "provide what it lacks. If no machine can, add the skip to test/harness/allowed-skips.ts";
  return `a test was skipped: ${why}\nTo run it, ${remedy}`;
}
