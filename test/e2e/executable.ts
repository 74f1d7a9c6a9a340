/** The program under test in its forms: the executable, and the same source on each runtime. */

import { existsSync } from "node:fs";
import { tmpdir } from "node:os";
import { join, resolve } from "node:path";
import { fileURLToPath } from "node:url";
import { withoutAws } from "../harness/aws-environment.ts";

export const root = fileURLToPath(new URL("../..", import.meta.url));

/** The commit of 2.0.0. This version works with its nodes, clients and programs. Of earlier releases, only stored data counts. */
export const lastRelease = "be4df904";
/** The commit of 1.4.0, the newest release whose nodes this version refuses. */
export const earlierRelease = "4fffa1e9";
export type Release = typeof lastRelease | typeof earlierRelease;

/** A release stands for its executable, which `test/released/history.ts` builds. */
export type ProgramForm = "executable" | "bun" | "deno" | "node" | "deno executable" | Release;

/** `KV_BINARY` names another executable than the one that the build leaves in the project. */
export const executable = resolve(process.env["KV_BINARY"] ?? join(root, "kv"));
export const denoExecutable = join(root, "kv-deno");
export const releasedExecutable = (release: Release): string => join(root, `kv-${release}`);

const source = join(root, "cmd/kv.ts");
const runtime = (name: string): string => join(root, "node_modules/.bin", name);

/** The program and its first arguments. */
export function commandLineOf(form: ProgramForm): [program: string, ...args: string[]] {
  switch (form) {
    case "executable":
      if (!existsSync(executable)) {
        throw new Error(`there is no ${executable}; build it with npm run build`);
      }
      return [executable];
    case "deno executable":
      return [denoExecutable];
    case "bun":
      return [runtime("bun"), source];
    case "deno":
      return [runtime("deno"), "run", "-A", source];
    case "node":
      return [runtime("node"), source];
    default:
      return [releasedExecutable(form)];
  }
}

/** The environment without what would configure the program behind a test's back. */
export function cleanEnvironment(more: Record<string, string> = {}): NodeJS.ProcessEnv {
  const own = Object.entries(withoutAws(process.env)).filter(([name]) => !name.startsWith("KV_"));
  // An archiver must not leave its spool in the home of the user.
  const state = { XDG_STATE_HOME: tmpdir() };
  return {
    ...Object.fromEntries(own),
    ...state,
    TERM: "xterm",
    DENO_NO_UPDATE_CHECK: "1",
    ...more,
  };
}
