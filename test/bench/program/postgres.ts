/** A PostgreSQL for benchmarks, with its default settings. So it syncs every commit. */

import { execFileSync, spawnSync } from "node:child_process";
import { appendFileSync, chownSync, readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { freePort } from "../cluster.ts";
import type { Deployment } from "../deployed/deployment.ts";
import type { Peer } from "./processes.ts";

/** The user `nobody`, because PostgreSQL does not run as root. */
const unprivileged = { uid: 65_534, gid: 65_534 };

interface PostgresOptions {
  /** With standbys, a commit waits until one of them has synced it. */
  readonly standbys?: number;
  /** Clients and standbys use TLS and a password. */
  readonly deployment?: Deployment | undefined;
}

/** `programs` is the directory with `initdb`, or empty for the PATH. The servers end with this process. */
export async function startPostgres(
  programs: string,
  directory: string,
  { standbys = 0, deployment }: PostgresOptions = {},
): Promise<Peer & { readonly port: number }> {
  const user = process.getuid?.() === 0 ? unprivileged : null;
  if (user !== null) chownSync(directory, user.uid, user.gid);
  const options = { ...user, cwd: directory, encoding: "utf8" } as const;
  const run = (program: string, ...words: string[]): string =>
    execFileSync(join(programs, program), words, options);
  const write = (name: string, content: string | Uint8Array): void => {
    writeFileSync(join(directory, name), content, { mode: 0o600 });
    if (user !== null) chownSync(join(directory, name), user.uid, user.gid);
  };
  const configure = (data: string, ...lines: string[]): void =>
    appendFileSync(join(directory, data, "postgresql.conf"), `${lines.join("\n")}\n`);

  const password = deployment?.access.token ?? "unused";
  write("password", password);
  const login = ["--pwfile", "password", "--auth", deployment ? "scram-sha-256" : "trust"];
  run("initdb", "--pgdata", "data-0", "--username", "postgres", ...login);
  configure("data-0", "listen_addresses = '127.0.0.1'", "unix_socket_directories = ''");
  if (deployment !== undefined) {
    write("data-0/server.crt", readFileSync(deployment.certificateFile));
    write("data-0/server.key", readFileSync(deployment.keyFile));
    configure("data-0", "ssl = on");
  }
  const port = await freePort();
  const ports = [port];
  // A copy of a primary that has not started yet is a base backup.
  for (let at = 1; at <= standbys; at++) {
    execFileSync("cp", ["-a", "data-0", `data-${at}`], options);
    write(`data-${at}/standby.signal`, "");
    const primary = `host=127.0.0.1 port=${port} user=postgres password=${password}`;
    configure(`data-${at}`, `primary_conninfo = '${primary}'`);
    run("initdb", "--sync-only", `data-${at}`);
    ports.push(await freePort());
  }
  if (standbys > 0) configure("data-0", "synchronous_standby_names = 'ANY 1 (*)'");

  const names = ports.map((_, at) => `data-${at}`);
  const end = (): void => {
    process.off("exit", end);
    for (const data of names)
      spawnSync(join(programs, "pg_ctl"), ["stop", "-D", data, "-m", "immediate"], options);
  };
  process.prependListener("exit", end);
  const processIds = names.map((data, at) => {
    run("pg_ctl", "start", "-D", data, "--log", `${data}.log`, "--options", `-p ${ports[at]}`);
    return Number.parseInt(readFileSync(join(directory, data, "postmaster.pid"), "latin1"));
  });
  const version = run("postgres", "--version").trim();
  return { port, ports, processIds, access: deployment?.access, version, end };
}
