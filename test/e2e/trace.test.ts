/** `kv trace` on three processes prints what the manual shows. */

import { spawn } from "node:child_process";
import { once } from "node:events";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { codeBlocks, manualPages } from "../style/manual.ts";
import { Cluster, electionMs } from "./cluster.ts";
import { cleanEnvironment, commandLineOf } from "./executable.ts";
import { scenario, shared } from "./scope.ts";
import { until } from "./wait.ts";

const cluster = shared((scope) => Cluster.start(scope));

async function run(port: number, words: readonly string[]): Promise<string> {
  const [program, ...args] = commandLineOf("executable");
  const environment = cleanEnvironment({ KV_ENDPOINTS: `127.0.0.1:${port}` });
  const child = spawn(program, [...args, ...words], { env: environment });
  let out = "";
  child.stdout.on("data", (chunk: Buffer) => (out += chunk.toString()));
  child.stderr.on("data", (chunk: Buffer) => (out += chunk.toString()));
  child.stdin.end();
  await once(child, "close");
  return out.trimEnd();
}

/** The lines without their times, in an order that no run changes. */
const stepsIn = (lines: readonly string[]): string[] =>
  lines
    .slice(1)
    .map((line) => line.replace(/^ +(?:about )?[\d.]+ ms +/, "").replaceAll(/ {2,}/g, "  "))
    .sort();

scenario("the trace of a put has the lines of the manual", async () => {
  const page = manualPages().find(({ path }) => path === "docs/operate/monitoring.md")?.text ?? "";
  const block = codeBlocks(page, "text").find((text) => text.startsWith("$ kv trace")) ?? "";
  const [command = "", ...shown] = block.trimEnd().split("\n");
  const leader = await cluster().leader();
  const [asked, other] = cluster().nodes.filter(({ id }) => id !== leader.id);
  if (asked === undefined || other === undefined) throw new Error("there are three nodes");
  const ids = [0, asked.id, leader.id, other.id];
  const expected = shown.map((line) =>
    line.replaceAll(/node (\d)/g, (_, id: string) => `node ${ids[Number(id)]}`),
  );
  const printed = await run(asked.httpPort, command.replace("$ kv ", "").split(" "));
  const head = new RegExp(
    `^put greeting: revision (\\d+), term \\d+, leader ${leader.id}, [\\d.]+ ms\n`,
  );
  assert.match(printed, head);
  assert.ok(stepsIn(printed.split("\n")).includes(`node ${asked.id}  answered`), printed);
  const [, revision = ""] = head.exec(printed) ?? [];
  // A trace waits only briefly for a slow node.
  await until("the trace has all steps", electionMs, async () => {
    const text = await run(asked.httpPort, ["trace", revision]);
    assert.equal(stepsIn(text.split("\n")), stepsIn(expected));
    const json = await run(leader.httpPort, ["trace", revision, "-o", "json"]);
    const { keys, steps } = JSON.parse(json) as { keys: unknown; steps: unknown[] };
    assert.equal([keys, steps.length], [["greeting"], shown.length - 1]);
    return true;
  });
  assert.match(await run(leader.httpPort, ["trace", "999999"]), "does not exist yet");
});

test.run();
