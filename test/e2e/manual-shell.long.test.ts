/** The shell commands of the manual print what stands below them. */

import { spawn, spawnSync } from "node:child_process";
import { once } from "node:events";
import { symlinkSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { skipped } from "../harness/skipped.ts";
import { manualPages } from "../style/manual.ts";
import { Cluster, type ClusterNode } from "./cluster.ts";
import { Numbers, stepsIn } from "./console.ts";
import { cleanEnvironment, executable } from "./executable.ts";
import { scenario, type Scope, shared } from "./scope.ts";
import { inTime } from "./wait.ts";

const commandMs = 20_000;

/** Runs commands that name the built-in cluster on the nodes of the test. */
class Shell {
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

test("steps are cut into commands and outputs", () => {
  const text = "```console\n$ a '{\n>  b}'\nc\nd\n$ e\n```\n```sh\n$ f\n```\n";
  assert.equal(stepsIn(text), [
    { command: "a '{\n b}'", prints: "c\nd" },
    { command: "e", prints: "" },
  ]);
});

test("a revision in the manual stands for one of the run, and always for the same", () => {
  const numbers = new Numbers();
  assert.is(numbers.inOutput('{"id":7,"ttlMs":9}', '{"id":41,"ttlMs":9}'), '{"id":41,"ttlMs":9}');
  assert.is(numbers.inCommand("put x/7 --lease 7"), "put x/7 --lease 41");
  assert.is(
    numbers.inOutput("created, revision 7", "created, revision 42"),
    "created, revision 41",
  );
});

const cluster = shared((scope) => Cluster.start(scope));
const pages = manualPages().map(({ path, text }) => ({ path, steps: stepsIn(text) }));

for (const { path, steps } of pages.filter((page) => page.steps.length > 0)) {
  scenario(`the shell commands of ${path} print what it says`, async (scope) => {
    if (spawnSync("curl", ["--version"]).status !== 0) return skipped("there is no curl");
    const { nodes } = cluster();
    const emptied = await nodes[0]?.ask("DELETE", "/v1/kv?prefix=");
    assert.is(emptied?.status, 200, emptied?.text);
    const shell = new Shell(scope, nodes);
    const numbers = new Numbers();
    for (const { command, prints } of steps) {
      const actual = await shell.run(numbers.inCommand(command));
      assert.is(actual, numbers.inOutput(prints, actual), command);
    }
  });
}

scenario("the manual knows every metric of a node", async () => {
  const answer = await (await cluster().leader()).ask("GET", "/metrics");
  const names = Array.from(answer.text.matchAll(/^# TYPE (\w+)/gm), ([, name = ""]) => name);
  assert.ok(names.length > 20, `${names.length} metrics`);
  const page = manualPages().find(({ path }) => path === "docs/monitoring.md")?.text ?? "";
  const unknown = names.filter((name) => !new RegExp(`\\b${name}\\b`).test(page));
  assert.equal(unknown, []);
});

test.run();
