/** The queries of the dashboard run on a real Prometheus, while nodes die. */

import { readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { hasPromtool, whyNoPromtool } from "../cmd/promtool.ts";
import { lacksProgram } from "../harness/skipped.ts";
import { Cluster } from "./cluster.ts";
import { root } from "./executable.ts";
import { askPort } from "./http.ts";
import { freePorts } from "./ports.ts";
import { KvProcess } from "./process.ts";
import { scenario } from "./scope.ts";
import { until } from "./wait.ts";

interface Panel {
  readonly title: string;
  readonly type: string;
  readonly targets: readonly { readonly expr: string; readonly instant?: boolean }[];
}

interface Sample {
  readonly metric: { readonly instance?: string };
  readonly value: readonly [number, string];
}

const waitMs = 60_000;
const { panels } = JSON.parse(readFileSync(join(root, "deploy/dashboard.json"), "utf8")) as {
  panels: Panel[];
};

test("a panel with one figure asks for the present, because Grafana would show the last value of a range", () => {
  const targets = panels.filter(({ type }) => type === "stat").flatMap((each) => each.targets);
  assert.equal(
    targets.map(({ instant }) => instant),
    [true, true, true, true],
  );
});

scenario("dead nodes count as dead, and there is one leader", async (scope) => {
  if (!hasPromtool) return lacksProgram(whyNoPromtool);
  const cluster = await Cluster.start(scope);
  const [port = 0] = await freePorts(1);
  const directory = scope.temporaryDirectory();
  const targets = cluster.nodes.map(({ httpPort }) => `127.0.0.1:${httpPort}`);
  const scrapes = [{ job_name: "kv", scrape_interval: "1s", static_configs: [{ targets }] }];
  writeFileSync(join(directory, "prometheus.yml"), JSON.stringify({ scrape_configs: scrapes }));
  const prometheus = new KvProcess(scope, {
    name: "prometheus",
    directory,
    command: [
      ...["prometheus", "--config.file=prometheus.yml", "--storage.tsdb.path=data"],
      `--web.listen-address=127.0.0.1:${port}`,
    ],
  });
  async function samplesOf(expr: string): Promise<Sample[]> {
    const query = expr.replaceAll("$job", "kv").replaceAll("$__rate_interval", "1m");
    const answer = await askPort(port, "GET", `/api/v1/query?query=${encodeURIComponent(query)}`);
    assert.is(answer.status, 200, answer.text);
    return (answer.json()["data"] as { result: Sample[] }).result;
  }
  const shown = (title: string) =>
    samplesOf(panels.find((each) => each.title === title)?.targets[0]?.expr ?? "");
  async function assertShown(count: number): Promise<void> {
    await until(`the dashboard shows ${count} nodes`, waitMs, async () => {
      const leaders = count === 0 ? [] : [`127.0.0.1:${(await cluster.leader()).httpPort}`];
      const known = (await shown("Nodes that know the leader")).map(({ value }) => value[1]);
      const named = (await shown("Leader")).map(({ metric }) => metric.instance);
      assert.equal([known, named], [[String(count)], leaders]);
      return true;
    });
    for (const { expr } of panels.flatMap((each) => each.targets)) await samplesOf(expr);
  }

  await assertShown(3);
  await (await cluster.leader()).kill();
  await assertShown(2);
  await cluster.killAll();
  await assertShown(0);
  await prometheus.kill();
});

test.run();
