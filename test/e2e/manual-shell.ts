/** A shell for the commands of the manual. */

import { spawn } from "node:child_process";
import { once } from "node:events";
import { symlinkSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import type { ClusterNode } from "./cluster.ts";
import { cleanEnvironment, executable } from "./executable.ts";
import type { Scope } from "./scope.ts";
import { inTime, until } from "./wait.ts";

const commandMs = 20_000;

/** A text of the manual, and the text that stands for it in this run. */
export interface ManualPlace {
  readonly manual: string;
  readonly real: string;
}

export interface ManualShellOptions {
  /** Where the commands run. Default: an empty directory with `./kv`. */
  readonly project?: string;
  /** Besides the addresses of the nodes. */
  readonly places?: readonly ManualPlace[];
  readonly environment?: Record<string, string>;
}

/** Runs commands that name the built-in cluster on the nodes of the test. */
export class ManualShell {
  readonly #directory: string;
  readonly #environment: Record<string, string>;
  readonly #places: readonly ManualPlace[];

  constructor(scope: Scope, nodes: readonly ClusterNode[], options: ManualShellOptions = {}) {
    const { project, places = [], environment } = options;
    const own = scope.temporaryDirectory();
    this.#directory = project ?? own;
    const ofNodes = nodes.flatMap(({ id, httpPort, raftPort }) => [
      { manual: `127.0.0.1:800${id}`, real: `127.0.0.1:${httpPort}` },
      { manual: `localhost:800${id}`, real: `127.0.0.1:${httpPort}` },
      { manual: `127.0.0.1:6300${id}`, real: `127.0.0.1:${raftPort}` },
    ]);
    this.#places = [...places, ...ofNodes];
    const endpoints = nodes.map(({ httpPort }) => `127.0.0.1:${httpPort}`);
    this.#environment = { ...environment, CURL_HOME: own, KV_ENDPOINTS: endpoints.join(",") };
    writeFileSync(join(own, ".curlrc"), "silent\n");
    symlinkSync(executable, join(own, "kv"));
  }

  /**
   * Returns the output of the command. On a slow machine, `kv keyspace create` and `delete` can return before the cluster
   * has finished. This method then waits, and returns the final state of the keyspace.
   */
  async run(command: string): Promise<string> {
    const output = await this.#outputOf(command);
    const [, name, state] = /^(\S+): (forming|deleting),/m.exec(output) ?? [];
    if (name === undefined || !/kv keyspace (create|delete) /.test(command)) return output;
    return until(`${name} is no longer ${state}`, commandMs, async () => {
      const lines = (await this.#outputOf(`'${executable}' keyspace list; echo $?`)).split("\n");
      const line = lines.find((each) => each.startsWith(`${name}: `)) ?? `${name}: deleted`;
      return lines.at(-1) === "0" && !line.startsWith(`${name}: ${state}`) && line;
    });
  }

  async #outputOf(command: string): Promise<string> {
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
