/**
 * A real cluster in a bad state: `kv health`, an alert and the first page of the console name the keyspace, the node and the cause.
 * `KV_SCREENSHOTS=DIRECTORY` keeps a picture of each page.
 */

import { join } from "node:path";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { must } from "../../server/base/assert.ts";
import { hasPromtool, rulesPath, runPromtool } from "../cmd/promtool.ts";
import { lacksProgram } from "../harness/skipped.ts";
import { type Cluster, type ClusterNode, formationMs } from "./cluster.ts";
import { createKeyspaceAt } from "./keyspaces.ts";
import { kvTo } from "./members-scene.ts";
import { filesOf } from "./node-files.ts";
import { isLineOf, type Remedy } from "./remedies.ts";
import { scenario, type Scope, shared } from "./scope.ts";
import { until } from "./wait.ts";
import { browserPath, openConsole, Pages, startBrowser } from "./web-page.ts";

export const noticeMs = 4 * formationMs;
const megabyte = new Uint8Array(1_000_000);

interface BadState {
  readonly cause: string;
  /** Empty if the finding is about a node alone. */
  readonly keyspaces: readonly string[];
  readonly nodes: readonly [number, ...number[]];
  /** The line of `kv health`. */
  readonly line: RegExp;
  readonly alert: string;
}

/** The series of all nodes as Prometheus would store them, constant for 15 minutes. */
export async function scrapedSeries(cluster: Cluster) {
  const texts = await Promise.all(cluster.running.map((node) => node.ask("GET", "/metrics")));
  return texts.flatMap(({ text }, at) =>
    Array.from(text.matchAll(/^(kv_\w+)(?:\{(.*)\})? (\S+)$/gm), ([, name, labels = "", value]) => {
      return { series: `${name}{job="kv",instance="${at}",${labels}}`, values: `${value}+0x15` };
    }).filter(({ series }) => !series.includes("_bucket{")),
  );
}

async function assertAlert(cluster: Cluster, state: BadState): Promise<void> {
  const { alert, cause, keyspaces, nodes } = state;
  const shard = cause === "skew" ? "" : ',shard="0"';
  const places = keyspaces.map((name) => `,keyspace="${name}"${shard}`);
  const labelSets = (places.length === 0 ? [""] : places).flatMap((place) =>
    nodes.map((id) => `cause="${cause}"${place},node="${id}"`),
  );
  const series = await until(`the metrics show ${cause}`, noticeMs, async () => {
    const all = await scrapedSeries(cluster);
    return labelSets.every((labels) => all.some((each) => each.series.includes(labels))) && all;
  });
  const checks = labelSets.map((labels) => ({
    expr: `count(ALERTS{alertstate="firing",alertname="${alert}",${labels}})`,
    eval_time: "12m",
    exp_samples: [{ labels: "{}", value: 1 }],
  }));
  const tests = [{ interval: "1m", input_series: series, promql_expr_test: checks }];
  runPromtool(["test", "rules"], { rule_files: [rulesPath], tests });
}

const browser = hasPromtool ? browserPath() : null;
const pages = shared(async (scope) =>
  browser === null ? null : Pages.of(await startBrowser(scope, browser)),
);

/** A scenario that needs Chromium and promtool. */
export function badScenario(name: string, run: (scope: Scope) => Promise<void>): void {
  if (browser === null) test(name, () => lacksProgram("there is no Chromium, or no promtool"));
  else scenario(name, run);
}

export const consoleOf = (scope: Scope, node: ClusterNode) =>
  openConsole(scope, must(pages(), "a browser runs"), { node });

/** Node 1 runs in every scene. */
export async function assertShown(scope: Scope, cluster: Cluster, state: BadState): Promise<void> {
  const node = cluster.node(1);
  const line = await until(`kv health says ${state.line}`, noticeMs, async () => {
    const { code, error } = await kvTo(scope, [node], "health");
    const found = error.split("\n").find((each) => state.line.test(each));
    if (found === undefined) throw new Error(error);
    if (found.startsWith("problem")) assert.is(code, 1);
    return found;
  });
  assert.ok(isLineOf(state.cause, line), `docs/operate/repair.md quotes no words of: ${line}`);
  await assertAlert(cluster, state);
  const page = await consoleOf(scope, node);
  await page.getByText(line.replace(/^\w+: /, "")).waitFor();
  assert.is(await page.locator(".headline .good").count(), 0, "the headline is green");
  const directory = process.env["KV_SCREENSHOTS"];
  const name = `${[state.cause, ...state.keyspaces].join("-")}.png`;
  if (directory !== undefined) await page.screenshot({ path: join(directory, name) });
}

/** The voters 1, 2 and 3 have the keyspace `mail`. Further nodes do not run yet. */
export async function started(cluster: Cluster): Promise<void> {
  const founders = cluster.nodes.slice(0, 3);
  for (const node of founders) node.start();
  for (const node of founders) await until("it is ready", noticeMs, () => node.isReady());
  await createKeyspaceAt(cluster.node(1), { name: "mail" });
  await until("a node may be stopped", noticeMs, () => isSafe(cluster.node(1)));
}

/** Makes node 1 a cluster of its own. Its keyspaces are missing afterwards. */
export async function recoverFirstNode(cluster: Cluster, remedy: Remedy): Promise<void> {
  await remedy.byHand("lost", "stop all nodes", () => cluster.stopAll());
  await remedy.run("lost", "kv recover", { ID: "1", DIR: cluster.dataDirectory });
  await remedy.byHand("lost", "start that node", () => cluster.node(1).start());
}

export function fileIn(node: ClusterNode, directory: string, name: RegExp): string {
  const file = filesOf(node, name).find((path) => path.startsWith(join(node.directory, directory)));
  assert.ok(file, `${directory} has a file like ${name}`);
  return file;
}

export const isSafe = async (node: ClusterNode) => (await node.ask("GET", "/safez")).status === 200;

export async function store(
  node: ClusterNode,
  megabytes: number,
  keyspace = "mail",
): Promise<void> {
  for (let at = 0; at < megabytes; at++) {
    await until("a put", noticeMs, async () => {
      const path = `/keyspaces/${keyspace}/v1/kv/k${at}`;
      return (await node.ask("PUT", path, { body: megabyte })).status <= 201;
    });
  }
}
