/** Figures of requests, and the text they are given in. */

import { test } from "uvu";
import { routes } from "../../../server/app/app.ts";
import * as assert from "uvu/assert";
import { Histogram } from "../../../server/base/histogram.ts";
import { ReplicaMeasures } from "../../../server/replica/loop/replica-status.ts";
import { nodeId } from "../../../server/raft/entry.ts";
import { gauge, histogram, metricsText } from "../../../server/api/metrics/metrics.ts";
import { openApi } from "../../../server/app/openapi.ts";
import { RequestCounts } from "../../../server/api/metrics/request-counts.ts";
import { client } from "../asker.ts";

const get = (target: string) => ({ method: "GET", target });

test("each metric has its help, its type and its samples", () => {
  const samples = [{ labels: { name: 'a "b"\\\n', at: 2 }, value: 0.5 }];
  assert.is(
    metricsText([gauge("one", "First.", 1), gauge("two", "Second.", samples)]),
    "# HELP one First.\n# TYPE one gauge\none 1\n" +
      '# HELP two Second.\n# TYPE two gauge\ntwo{name="a \\"b\\"\\\\\\n",at="2"} 0.5\n',
  );
});

test("requests are counted by method, route and status", () => {
  const counts = new RequestCounts(routes);
  counts.answered(get("/v1/kv/a"), 200, 1);
  counts.answered(get("/v1/kv/b?level=local"), 200, 1);
  counts.answered(get("/v1/kv/b"), 404, 1);
  counts.answered({ method: "BREW", target: "/pot" }, 405, 1);
  assert.equal(counts.totals, [
    { labels: { method: "GET", route: "/v1/kv/{key}", status: "200" }, value: 2 },
    { labels: { method: "GET", route: "/v1/kv/{key}", status: "404" }, value: 1 },
    { labels: { method: "other", route: "other", status: "405" }, value: 1 },
  ]);
});

test("a histogram's buckets hold all that took no longer, in seconds", () => {
  const counts = new RequestCounts(routes);
  for (const ms of [0.1, 1, 1.1, 60_000]) counts.answered(get("/livez"), 200, ms);
  const valueOf = (suffix: string, le?: string) =>
    counts.durations.find((sample) => sample.suffix === suffix && sample.labels?.["le"] === le)
      ?.value;
  assert.is(valueOf("_bucket", "0.0005"), 1);
  assert.is(valueOf("_bucket", "0.001"), 2);
  assert.is(valueOf("_bucket", "0.0025"), 3);
  assert.is(valueOf("_bucket", "10"), 3);
  assert.is(valueOf("_bucket", "+Inf"), 4);
  assert.is(valueOf("_count"), 4);
  assert.ok(Math.abs((valueOf("_sum") ?? 0) - 60.0022) < 1e-9);
});

test("a histogram without labels has only those of its buckets", () => {
  const durations = new Histogram();
  durations.add(20_000);
  const text = metricsText([histogram("one_seconds", "First.", durations)]);
  const end = 'one_seconds_bucket{le="10"} 0\none_seconds_bucket{le="+Inf"} 1\n';
  assert.ok(text.endsWith(`${end}one_seconds_sum 20\none_seconds_count 1\n`), text);
});

test("each election after the first known leader is a change", () => {
  const measures = new ReplicaMeasures();
  const changesAfter = (term: number, leader: number | null): number => {
    const leaderId = leader === null ? null : nodeId(leader);
    measures.noteLeader({ role: "follower", term, leaderId });
    return measures.leaderChanges;
  };
  assert.is(changesAfter(4, null), 0);
  assert.is(changesAfter(5, 1), 0);
  assert.is(changesAfter(5, null), 0);
  assert.is(changesAfter(5, 1), 0, "the connection was lost for a moment");
  assert.is(changesAfter(6, 2), 1);
  assert.is(changesAfter(7, 2), 2);
});

test("no client can make more series than there are routes, methods and statuses", () => {
  const counts = new RequestCounts(routes);
  for (let nth = 0; nth < 1_000; nth++) {
    counts.answered({ method: `M${nth}`, target: `/p${nth}` }, 404, 1);
    counts.answered(get(`/v1/kv/${nth}`), 404, 1);
  }
  assert.is(counts.totals.length, 2);
});

test("every route that is described has a name of its own", () => {
  for (const path of Object.keys((openApi("1") as { paths: object }).paths)) {
    const example = path.replace("{key}", "k").replace("{folder}", "a").replace("{id}", "2");
    const counts = new RequestCounts(routes);
    counts.answered(get(example), 200, 1);
    assert.is(
      counts.totals[0]?.labels?.["route"],
      path.replace(/([}])[/](?:promote|keepalive)$/, "$1"),
    );
  }
});

test("/metrics is plain text", async () => {
  const { status, text, headers } = await client().ask("GET", "/metrics");
  assert.equal([status, text], [200, "up 1\n"]);
  assert.is(headers.get("content-type"), "text/plain; version=0.0.4; charset=utf-8");
});

test("requests on data are totals of their own, without waits and without what is no data", () => {
  const counts = new RequestCounts(routes);
  counts.answered({ method: "GET", target: "/v1/kv/a" }, 200, 2);
  counts.answered({ method: "GET", target: "/v1/kv?prefix=a" }, 503, 2);
  counts.answered({ method: "PUT", target: "/v1/kv/a" }, 201, 20);
  for (const target of ["/", "/metrics", "/v1/nodes", "/v1/kv/a?wait=30s"]) {
    counts.answered({ method: "GET", target }, 200, 9_000);
  }
  const { requests, latency } = counts.data;
  assert.equal(requests, { read: 2, write: 1, failed: 1 });
  assert.is(latency.counts.length, latency.le.length + 1);
  assert.equal(
    latency.le.filter((_, at) => latency.counts[at] !== 0),
    [0.0025, 0.025],
  );
});

test.run();
