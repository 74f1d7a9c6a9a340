/** The processes of a benchmark that measures one program: the program itself, and the servers of other stores. */

import { spawn } from "node:child_process";
import { once } from "node:events";
import { mkdirSync, mkdtempSync, rmSync } from "node:fs";
import { join } from "node:path";
import { fileURLToPath } from "node:url";
import { freePort } from "../cluster.ts";
import type { Access } from "../deployed/access.ts";
import type { Deployment } from "../deployed/deployment.ts";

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

/** Makes a directory on the disk of the current one, as that of the data of kv. It is deleted when this process ends. */
export function directoryOfOthers(): string {
  const directory = mkdtempSync(join(process.cwd(), "kv-data-bench-others-"));
  process.once("exit", () => rmSync(directory, { recursive: true, force: true }));
  for (const signal of ["SIGINT", "SIGTERM"] as const) process.once(signal, () => process.exit(1));
  return directory;
}

export interface Servers {
  readonly ports: readonly number[];
  readonly processIds: readonly number[];
  readonly access: Access | undefined;
}

const secureFlags = ({ certificateFile, keyFile, access }: Deployment, port: number): string[] => [
  ...["--port", "0", "--tls-port", String(port), "--tls-auth-clients", "no"],
  ...["--tls-cert-file", certificateFile, "--tls-key-file", keyFile, "--requirepass", access.token],
];

/** Starts one redis that syncs every write. It ends with this process. */
export async function spawnRedis(
  executable: string,
  directory: string,
  deployment?: Deployment,
): Promise<Servers> {
  mkdirSync(directory, { recursive: true });
  const port = await freePort();
  const words = [
    ...(deployment === undefined ? ["--port", String(port)] : secureFlags(deployment, port)),
    ...["--bind", "127.0.0.1", "--dir", directory, "--save", ""],
    ...["--appendonly", "yes", "--appendfsync", "always"],
  ];
  const server = spawn(executable, words, { stdio: "ignore" });
  process.once("exit", () => server.kill("SIGKILL"));
  return { ports: [port], processIds: [server.pid ?? 0], access: deployment?.access };
}
