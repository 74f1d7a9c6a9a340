/** What a node says when it starts, and what it is started to outlive. */

import { test } from "uvu";
import * as assert from "uvu/assert";
import { Cluster } from "./cluster.ts";
import { commandLineOf } from "./executable.ts";
import { KvProcess, whyNoTerminal } from "./process.ts";
import { scenario } from "./scope.ts";
import { skipped } from "../harness/skipped.ts";
import { until } from "./wait.ts";

const startMs = 20_000;
const writes = 20;

for (const form of ["executable", "bun", "deno", "node"] as const) {
  scenario(`a node on ${form} that nohup has started outlives its terminal`, async (scope) => {
    const lacking = whyNoTerminal();
    if (lacking !== null) return skipped(lacking);
    const node = (await Cluster.prepare(scope, { size: 1, forms: [form] })).node(1);
    // The input alone is a terminal; nohup closes it.
    node.wrapper = ["sh", "-c", 'exec nohup "$0" "$@" >/dev/null 2>&1'];
    node.start({ input: "terminal", flags: ["--no-repl"] });
    await until("it serves", startMs, () => node.isReady());
    node.process.signal("SIGHUP");
    for (let at = 0; at < writes; at++) {
      const answer = await node.put("k", "v");
      assert.ok(answer.status <= 201, `${answer.status} ${answer.text}`);
    }
    node.process.signal("SIGTERM");
    assert.is((await node.process.endsWithin(startMs)).code, 0);
  });
}

scenario("SIGHUP ends a node with its terminal, and no node without one", async (scope) => {
  const lacking = whyNoTerminal();
  if (lacking !== null) return skipped(lacking);
  const node = (await Cluster.prepare(scope, { size: 1 })).node(1);
  node.start({ input: "terminal", flags: ["--no-repl"] });
  await until("it serves", startMs, () => node.isReady());
  node.process.signal("SIGHUP");
  assert.is((await node.process.endsWithin(startMs)).code, 0);

  const withoutTerminal = "import os, sys; os.setsid(); os.execvp(sys.argv[1], sys.argv[1:])";
  node.wrapper = ["python3", "-c", withoutTerminal];
  node.start();
  await until("it serves", startMs, () => node.isReady());
  node.process.signal("SIGHUP");
  await until("it reads its files", startMs, () => node.process.stderr.includes("SIGHUP"));
  assert.is((await node.put("k", "v")).status, 201);
  await node.stop("SIGTERM");
});

scenario(
  "the first line names the data directory, and the next an unknown variable",
  async (scope) => {
    const cluster = await Cluster.prepare(scope, { size: 1 });
    const node = cluster.node(1);
    node.environment = { KV_URL: "/data", KV_PORT_8001_TCP_ADDR: "10.0.0.1" };
    node.start();
    await until("it serves", startMs, () => node.isReady());
    const [first = "", second = "", third = ""] = node.process.errorLines;
    assert.ok(first.endsWith(`node 1 stores its data in ${node.directory}`), first);
    assert.match(second, /WARN .*unknown variable KV_URL has no effect/);
    assert.not.match(third, /KV_/);
  },
);

scenario("with JSON logs the line that says why a node ends is JSON", async (scope) => {
  const cluster = await Cluster.start(scope, { size: 1 });
  const own = ["--data-dir", scope.temporaryDirectory(), "--cluster", cluster.spec];
  const ends: [words: string[], code: number, says: RegExp][] = [
    [["--nodeid", "1", ...own], 1, /is in use; stop .* or choose another address$/],
    [["--nodeid", "7", ...own], 2, /^--nodeid 7 is not a node/],
    [["--nodeid", "1", "--wrong"], 2, /^unknown flag --wrong/],
  ];
  for (const [words, code, says] of ends) {
    const command = [...commandLineOf("executable"), ...words, "--log-format", "json"];
    const child = new KvProcess(scope, { name: `kv ${words.join(" ")}`, command });
    assert.is((await child.endsWithin(startMs)).code, code, child.stderr);
    assert.is(child.errorLines.length, 1, child.stderr);
    const { level, message } = JSON.parse(child.stderr) as Record<string, unknown>;
    assert.is(level, "error");
    assert.match(String(message), says);
  }
});

test.run();
