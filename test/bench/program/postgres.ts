/** A PostgreSQL for benchmarks, with its default settings. So it syncs every commit. */

import { execFileSync } from "node:child_process";
import { chownSync } from "node:fs";
import { join } from "node:path";
import { freePort } from "../cluster.ts";

/** The user `nobody`, because PostgreSQL does not run as root. */
const unprivileged = { uid: 65_534, gid: 65_534 };

/** `programs` is the directory with `initdb`, or empty for the PATH. The server ends with this process. */
export async function startPostgres(
  programs: string,
  directory: string,
): Promise<{ readonly port: number; readonly version: string }> {
  const user = process.getuid?.() === 0 ? unprivileged : null;
  if (user !== null) chownSync(directory, user.uid, user.gid);
  const run = (program: string, ...words: string[]): string =>
    execFileSync(join(programs, program), words, { ...user, cwd: directory, encoding: "utf8" });
  const port = await freePort();
  run("initdb", "--pgdata", "data", "--username", "postgres", "--auth", "trust");
  const settings = `-p ${port} -h 127.0.0.1 -k ''`;
  run("pg_ctl", "start", "--pgdata", "data", "--log", "log", "--options", settings);
  process.prependOnceListener("exit", () => run("pg_ctl", "stop", "--pgdata", "data"));
  return { port, version: run("postgres", "--version").trim() };
}
