/** The page about keyspaces, from its first line to its last, on the clusters that it starts. */

import { spawnSync } from "node:child_process";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { lacksProgram } from "../harness/skipped.ts";
import { manualPages } from "../style/manual.ts";
import { Cluster, memberSpecOf } from "./cluster.ts";
import { Numbers, stepsIn } from "./console.ts";
import { commandLineOf } from "./executable.ts";
import { ManualShell } from "./manual-shell.ts";
import { KvProcess } from "./process.ts";
import { scenario } from "./scope.ts";
import { until } from "./wait.ts";

const startMs = 60_000;

/** The number of lines of progress depends on the speed of the machine, and sizes on the runtime. */
const steady = (text: string): string =>
  text.replaceAll(/^\d+ of \d+ moved; waiting for .*\n/gm, "").replaceAll(/[\d.]+ KB/g, "KB");

scenario("the commands of docs/operate/keyspaces.md print what it says", async (scope) => {
  if (spawnSync("curl", ["--version"]).status !== 0) return lacksProgram("there is no curl");
  const { text = "" } =
    manualPages().find(({ path }) => path === "docs/operate/keyspaces.md") ?? {};
  const parts = text.split(/^```sh\n\.\/kv (?=cluster)/m).slice(1);
  assert.is(parts.length, 2);
  const all = await Cluster.prepare(scope, { size: 9 });
  const shell = new ManualShell(scope, all.nodes.slice(0, 3));
  const numbers = new Numbers();
  for (const part of parts) {
    const words = part.slice(0, part.indexOf("\n")).split(" ");
    const nodes = all.nodes.slice(0, words.includes("--nodes") ? 9 : 3);
    const own = ["--cluster", nodes.map(memberSpecOf).join(), "--data-dir", all.dataDirectory];
    const command = [...commandLineOf("executable"), ...words, ...own, "--voters", "3"];
    const cluster = new KvProcess(scope, { name: "kv cluster", command });
    const endpoints = nodes.map(({ httpPort }) => `127.0.0.1:${httpPort}`).join();
    await until("all nodes are healthy and connected", startMs, async () => {
      for (const node of nodes) {
        const { members } = (await node.ask("GET", "/v1/status")).json();
        const up = (members as { reachable?: boolean }[]).filter(
          (each) => each.reachable !== false,
        );
        if (up.length < nodes.length) return false;
      }
      return (
        (await shell.run(`./kv health --endpoints ${endpoints} >/dev/null 2>&1; echo $?`)) === "0"
      );
    });
    for (const step of stepsIn(part)) {
      const check = async (): Promise<true> => {
        const actual = await shell.run(numbers.inCommand(step.command));
        assert.is(steady(actual), steady(numbers.inOutput(step.prints, actual)), step.command);
        return true;
      };
      // The planned leader takes over, and followers catch up, a moment after a change.
      await (step.command.includes(" show ") ? until(step.command, 10_000, check) : check());
    }
    cluster.signal("SIGTERM");
    await cluster.endsWithin(15_000);
  }
});

test.run();
