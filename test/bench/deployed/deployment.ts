/**
 * The case `--deployed` of the benchmarks `etcd`, `program` and `jobs`: all stores run as they do on a network.
 *
 * - Clients use TLS, and a token or a password that has all rights.
 * - Connections between nodes are encrypted.
 * - The client library of kv has its default options.
 * - kv starts with the stored results of ten minutes of load (`stored-results.ts`).
 */

import { execFileSync } from "node:child_process";
import { randomUUID } from "node:crypto";
import { cpSync, readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { setDefaultCACertificates } from "node:tls";
import { BenchCluster, kvExecutable } from "../cluster.ts";
import { scratchDirectory } from "../h2load.ts";
import type { Access } from "./access.ts";
import { storedResultCount, writeBackup, type KvVersion } from "./stored-results.ts";

export const deploymentFlags = {
  deployed: { type: "boolean", default: false },
  /** The number of stored results with `--deployed`. */
  results: { type: "string", default: "400000" },
  /** The `client/client.ts` that belongs to the other build of kv. Default: the client of this version. */
  "other-client": { type: "string" },
} as const;

export class Deployment {
  readonly #directory = scratchDirectory();
  readonly certificateFile = join(this.#directory, "tls", "cert.pem");
  readonly keyFile = join(this.#directory, "tls", "key.pem");
  /** For etcd and redis. */
  readonly access: Access = { token: randomUUID(), caFile: join(this.#directory, "ca", "ca.pem") };
  readonly #secretFile = join(this.#directory, "secret");
  readonly #resultCount: number;
  readonly #clusters: BenchCluster[] = [];

  /** Creates a CA. From then on, this process and its children trust that CA. */
  constructor(resultCount: number) {
    if (!Number.isInteger(resultCount) || resultCount < 0)
      throw new Error("--results is a whole number, such as 400000");
    this.#resultCount = resultCount;
    const options = { cwd: this.#directory, stdio: "pipe" } as const;
    const hosts = ["--host", "127.0.0.1,localhost"];
    execFileSync(kvExecutable, ["cert", "ca", "--out", "ca"], options);
    execFileSync(kvExecutable, ["cert", "node", "--ca", "ca", ...hosts, "--out", "tls"], options);
    writeFileSync(this.#secretFile, execFileSync(kvExecutable, ["secret"]), { mode: 0o600 });
    setDefaultCACertificates([readFileSync(this.access.caFile, "utf8")]);
    process.env["NODE_EXTRA_CA_CERTS"] = this.access.caFile;
  }

  async start(version: KvVersion, directories: readonly string[]): Promise<BenchCluster> {
    const file = join(this.#directory, `backup-${randomUUID()}.sqlite`);
    const token = await writeBackup(version, this.#resultCount, file);
    const tls = ["--tls-cert", this.certificateFile, "--tls-key", this.keyFile];
    const flags = [...tls, "--secret-file", this.#secretFile];
    const cluster = await BenchCluster.start(3, flags, version.executable, (shared, spec) => {
      const words = ["restore", file, "--keep-tokens", "--cluster", spec, "--data-dir", shared];
      execFileSync(version.executable, words, { stdio: "pipe" });
      for (const [at, directory] of directories.entries()) {
        const node = `node-${at + 1}`;
        cpSync(join(shared, node), join(directory, node), { recursive: true });
      }
      return directories;
    });
    cluster.access = { ...this.access, token };
    this.#clusters.push(cluster);
    return cluster;
  }

  /** A line for the end of a run. */
  async summary(): Promise<string> {
    const fewest = Math.min(...(await Promise.all(this.#clusters.map(storedResultCount))));
    const warning = fewest < this.#resultCount ? " (some have expired; measure fewer cells)" : "";
    return `with TLS and tokens; stored results: ${this.#resultCount} at the start, at least ${fewest} at the end${warning}`;
  }
}

/** Starts three nodes, and waits for a leader. The nodes end with this process. `directories` has one for each node, or is empty. */
export async function startThreeNodes(
  version: KvVersion,
  deployment?: Deployment,
  directories: readonly string[] = [],
): Promise<BenchCluster> {
  const cluster = await (deployment?.start(version, directories) ??
    BenchCluster.start(3, [], version.executable, () => directories));
  process.once("exit", () => cluster.end());
  await cluster.leader();
  return cluster;
}
