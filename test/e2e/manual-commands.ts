/** Runs the shell commands of a manual, and compares what they print with what stands below them. */

import * as assert from "uvu/assert";
import { manualPages, pageAt } from "../style/manual.ts";
import { Cluster, type ClusterNode, memberSpecOf } from "./cluster.ts";
import { Numbers, stepsIn } from "./console.ts";
import { commandLineOf, root } from "./executable.ts";
import { ManualShell } from "./manual-shell.ts";
import { KvProcess } from "./process.ts";
import type { Scope } from "./scope.ts";
import { until } from "./wait.ts";

const keyspacesPage = "docs/operate/keyspaces.md";

type Steps = ReturnType<typeof stepsIn>;

/** Leaves out the tutorial and the page about keyspaces, which start clusters of their own. */
export function pagesWithCommands(project = root): { path: string; steps: Steps }[] {
  return manualPages(project)
    .filter(({ path }) => path !== keyspacesPage && path !== "docs/start/tutorial.md")
    .map(({ path, text }) => ({ path, steps: stepsIn(text) }))
    .filter(({ steps }) => steps.length > 0);
}

/** Deletes all keys, and runs the commands of one page. A token closes a cluster for good, so such a page gets its own. */
export async function assertCommandsPrint(
  scope: Scope,
  shared: readonly ClusterNode[],
  steps: Steps,
): Promise<void> {
  const makesToken = steps.some(({ command }) => /token create|v1\/tokens/.test(command));
  const nodes = makesToken ? (await Cluster.start(scope)).nodes : shared;
  const emptied = await nodes[0]?.ask("DELETE", "/v1/kv?all=true");
  assert.is(emptied?.status, 200, emptied?.text);
  const shell = new ManualShell(scope, nodes);
  const numbers = new Numbers();
  for (const { command, prints } of steps) {
    const check = async (): Promise<true> => {
      const actual = await shell.run(numbers.inCommand(command));
      assert.is(actual, numbers.inOutput(prints, actual), command);
      return true;
    };
    // The keys of a shard are counted in the background, and reported only while it has a leader.
    await (command.startsWith("./kv keyspace show ") ? until(command, 10_000, check) : check());
  }
}

const startMs = 60_000;

/** The number of lines of progress depends on the speed of the machine, and sizes on the runtime. */
const steady = (text: string): string =>
  text.replaceAll(/^\d+ of \d+ moved; waiting for .*\n/gm, "").replaceAll(/[\d.]+ KB/g, "KB");

/** Follows the page from its first line to its last, on the clusters that it starts. */
export async function assertKeyspacesPage(scope: Scope, project = root): Promise<void> {
  const { text } = pageAt(keyspacesPage, project);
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
}
