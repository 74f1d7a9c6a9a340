/** The processes of a benchmark that measures one program: the program itself, and the servers of other stores. */

import { spawn } from "node:child_process";
import { once } from "node:events";
import { mkdirSync, mkdtempSync, readFileSync, rmSync } from "node:fs";
import { join } from "node:path";
import { setTimeout as pause } from "node:timers/promises";
import { fileURLToPath } from "node:url";
import { freePort } from "../cluster.ts";
import type { Access } from "../deployed/access.ts";
import type { Deployment } from "../deployed/deployment.ts";
import { versionOf } from "../peers.ts";

/** Runs the program `file` with `words` as JSON, and returns what it prints. */
export async function outputOfLoad(
  runtime: string,
  file: URL,
  words: { readonly store: string },
): Promise<string> {
  const flags = runtime === "deno" ? ["run", "-A", "--no-lock", "--no-check"] : [];
  const child = spawn(runtime, [...flags, fileURLToPath(file), JSON.stringify(words)], {
    stdio: ["ignore", "pipe", "inherit"],
  });
  let output = "";
  child.stdout.setEncoding("utf8").on("data", (text: string) => (output += text));
  const [code] = (await once(child, "close")) as [number | null];
  if (code !== 0) throw new Error(`${runtime}: the load on ${words.store} ended with ${code}`);
  return output;
}

const exit = (): never => process.exit(1);

/** Lets a signal run the handlers of `exit`, which end the servers. They also outlast a second signal. */
export function exitOnSignals(): void {
  for (const signal of ["SIGINT", "SIGTERM", "SIGHUP"] as const)
    if (!process.listeners(signal).includes(exit)) process.on(signal, exit);
}

/** Makes a directory on the disk of the current one, as that of the data of kv. It is deleted when this process ends. */
export function directoryOfOthers(): string {
  const directory = mkdtempSync(join(process.cwd(), "kv-data-bench-others-"));
  process.once("exit", () => rmSync(directory, { recursive: true, force: true, maxRetries: 3 }));
  exitOnSignals();
  return directory;
}

export interface Servers {
  readonly ports: readonly number[];
  readonly processIds: readonly number[];
  readonly access: Access | undefined;
}

/** The servers of another store. They end with this process, or at `end`. */
export interface Peer extends Servers {
  readonly version: string;
  readonly end: () => void;
}

export async function untilReady(name: string, isReady: () => Promise<boolean>): Promise<void> {
  const endMs = performance.now() + 60_000;
  while (!(await isReady().catch(() => false))) {
    if (performance.now() > endMs) throw new Error(`${name} is not ready after a minute`);
    await pause(50);
  }
}

const secureFlags = ({ certificateFile, keyFile, access }: Deployment, port: number): string[] => [
  ...["--port", "0", "--tls-port", String(port), "--tls-auth-clients", "no"],
  ...["--tls-cert-file", certificateFile, "--tls-key-file", keyFile, "--requirepass", access.token],
  ...[
    "--tls-replication",
    "yes",
    "--tls-ca-cert-file",
    access.caFile,
    "--masterauth",
    access.token,
  ],
];

/** Starts one redis and its replicas. All of them sync every write. */
export async function spawnRedis(
  executable: string,
  directory: string,
  deployment?: Deployment,
  replicas = 0,
): Promise<Peer> {
  const ports: number[] = [];
  while (ports.length <= replicas) ports.push(await freePort());
  const servers = ports.map((port, at) => {
    const own = join(directory, String(at));
    mkdirSync(own, { recursive: true });
    const words = [
      ...(deployment === undefined ? ["--port", String(port)] : secureFlags(deployment, port)),
      ...["--bind", "127.0.0.1", "--dir", own, "--save", "", "--logfile", "log"],
      ...["--appendonly", "yes", "--appendfsync", "always", "--repl-diskless-sync-delay", "0"],
      ...(at === 0 ? [] : ["--replicaof", "127.0.0.1", String(ports[0])]),
    ];
    return spawn(executable, words, { stdio: "ignore" });
  });
  const end = (): void => servers.forEach((server) => server.kill("SIGKILL"));
  process.prependListener("exit", end);
  for (let at = 1; at <= replicas; at++) {
    const log = join(directory, String(at), "log");
    await untilReady("a replica of Redis", async () =>
      readFileSync(log, "utf8").includes("sync: Finished with success"),
    );
  }
  const processIds = servers.map(({ pid = 0 }) => pid);
  const version = versionOf(executable) ?? "";
  return { ports, processIds, access: deployment?.access, version, end };
}
