/** A shell for the commands of the manual. */

import { spawn } from "node:child_process";
import { once } from "node:events";
import { symlinkSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import type { ClusterNode } from "./cluster.ts";
import { cleanEnvironment, executable } from "./executable.ts";
import type { Scope } from "./scope.ts";
import { inTime } from "./wait.ts";

const commandMs = 20_000;

/** Runs commands that name the built-in cluster on the nodes of the test. */
export class ManualShell {
  readonly #directory: string;
  readonly #environment: Record<string, string>;
  readonly #places: readonly { readonly manual: string; readonly real: string }[];

  constructor(scope: Scope, nodes: readonly ClusterNode[]) {
    this.#directory = scope.temporaryDirectory();
    this.#places = nodes.flatMap(({ id, httpPort, raftPort }) => [
      { manual: `127.0.0.1:800${id}`, real: `127.0.0.1:${httpPort}` },
      { manual: `localhost:800${id}`, real: `127.0.0.1:${httpPort}` },
      { manual: `127.0.0.1:6300${id}`, real: `127.0.0.1:${raftPort}` },
    ]);
    const endpoints = nodes.map(({ httpPort }) => `127.0.0.1:${httpPort}`);
    this.#environment = { CURL_HOME: this.#directory, KV_ENDPOINTS: endpoints.join(",") };
    writeFileSync(join(this.#directory, ".curlrc"), "silent\n");
    symlinkSync(executable, join(this.#directory, "kv"));
  }

  /** What a terminal would show. */
  async run(command: string): Promise<string> {
    const real = this.#places.reduce(
      (text, place) => text.replaceAll(place.manual, place.real),
      command,
    );
    const child = spawn("sh", ["-c", `exec 2>&1\n${real}`], {
      cwd: this.#directory,
      env: cleanEnvironment(this.#environment),
      stdio: ["ignore", "pipe", "ignore"],
    });
    let output = "";
    child.stdout.setEncoding("utf8").on("data", (text: string) => (output += text));
    await inTime(command, commandMs, once(child, "close"));
    return this.#places
      .reduce((text, place) => text.replaceAll(place.real, place.manual), output)
      .trimEnd();
  }
}
