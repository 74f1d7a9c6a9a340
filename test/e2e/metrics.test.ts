/** What the processes of a cluster tell Prometheus. */

import { readFileSync } from "node:fs";
import { join } from "node:path";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { manualPages } from "../style/manual.ts";
import { Cluster, electionMs, type ClusterNode } from "./cluster.ts";
import { root } from "./executable.ts";
import { createKeyspaceAt } from "./keyspaces.ts";
import { scenario, shared, type Scope } from "./scope.ts";
import { startSecure, storeCertificate } from "./secure-cluster.ts";
import { until } from "./wait.ts";

/** With HTTPS, because some metrics are about its certificate. */
const cluster = shared(async (scope) => {
  const forms = ["executable", "executable", "executable"] as const;
  return (await startSecure(scope, storeCertificate(scope), forms)).cluster;
});

/** Value by name and labels, as they stand in the text. */
async function metricsOf(node: ClusterNode): Promise<Map<string, number>> {
  const answer = await node.ask("GET", "/metrics");
  assert.is(answer.status, 200, answer.text);
  const values = new Map<string, number>();
  let family = "";
  for (const line of answer.text.trimEnd().split("\n")) {
    const [, described] = /^# (?:HELP|TYPE) ([a-z_]+) .+$/.exec(line) ?? [];
    if (described !== undefined) {
      family = described;
      continue;
    }
    const [, name = "", rest = "", value = ""] =
      /^([a-z_]+)((?:\{(?:[a-z]+="[^"\\]*",?)+\})?) ([0-9.e+-]+)$/.exec(line) ?? [];
    assert.ok(name.startsWith(family) && family !== "", `a sample without its type: ${line}`);
    assert.not(values.has(name + rest), `twice: ${line}`);
    values.set(name + rest, Number(value));
  }
  return values;
}

scenario("the figures are those of the node's status", async () => {
  const leader = await cluster().leader();
  await leader.mustPut("k", "v");
  await cluster().assertSameState();
  for (const node of cluster().nodes) {
    const { status, metrics } = await until("a moment without news", electionMs, async () => {
      const before = await node.status();
      const found = await metricsOf(node);
      const { term, commitIndex, appliedIndex, lastLogIndex, role } = await node.status();
      const after = { term, commitIndex, appliedIndex, lastLogIndex, role };
      assert.equal({ ...before, ...after }, before);
      return { status: after, metrics: found };
    });
    const { term, commitIndex, appliedIndex, lastLogIndex, role } = status;
    assert.is(metrics.get("kv_raft_term"), term);
    assert.is(metrics.get("kv_raft_commit_index"), commitIndex);
    assert.is(metrics.get("kv_raft_applied_index"), appliedIndex);
    assert.is(metrics.get("kv_raft_last_log_index"), lastLogIndex);
    assert.is(metrics.get(`kv_raft_role{role="${role}"}`), 1);
    assert.is(metrics.get("kv_raft_leader_known"), 1);
    assert.ok((metrics.get("kv_log_bytes") ?? 0) > 0);
    assert.ok((metrics.get("process_resident_memory_bytes") ?? 0) > 1 << 20);
    assert.ok((metrics.get("process_cpu_seconds_total") ?? 0) > 0);
    assert.is(metrics.get('kv_repairing{part="state"}'), 0);
    assert.is(metrics.get("kv_keys"), 1);
    for (const peer of cluster().nodes) {
      const connected = metrics.get(`kv_peer_connected{peer="${peer.id}"}`);
      assert.is(connected, peer === node ? undefined : 1);
    }
  }
});

/** The samples of a member with a keyspace, and those of a standby. */
async function allSamples(scope: Scope): Promise<string[]> {
  const leader = await cluster().leader();
  await createKeyspaceAt(leader, { name: "measured", maxBytes: 1e9, shards: 3 });
  await until("a job is added", electionMs, async () => {
    const { status } = await leader.ask("POST", "/keyspaces/measured/v1/jobs/mail%2Feu", {
      headers: { "Content-Type": "application/json" },
      body: '{"value":"letter"}',
    });
    return status === 201;
  });
  const dueJobs = 'kv_jobs_due{keyspace="measured",queue="mail/eu"}';
  const ofShards = await until(
    "the leader has counted the keys and jobs of a shard",
    electionMs,
    async () => {
      const found = [...(await metricsOf(leader)).keys()];
      return (
        found.some((name) => name.startsWith("kv_shard_keys")) && found.includes(dueJobs) && found
      );
    },
  );
  const follow = `http://127.0.0.1:${cluster().node(1).httpPort}`;
  const far = await Cluster.prepare(scope, { size: 1, flags: ["--follow", follow] });
  const standby = far.node(1);
  standby.start();
  const isListed = (name: string): boolean => name.startsWith("kv_standby_shard_lag_seconds");
  const [own, others] = await until("the standby knows its age", electionMs, async () => {
    const found = [...(await metricsOf(standby)).keys()];
    return found.some(isListed) && found.includes(dueJobs)
      ? [found, [...(await metricsOf(cluster().node(1))).keys()]]
      : null;
  });
  // New replicas can stall a slow disk. A node then rejects writes for a moment.
  await until("the keyspace is deleted", electionMs, async () => {
    const { status } = await leader.ask("DELETE", "/v1/keyspaces/measured?confirm=measured");
    return status < 300 || status === 404;
  });
  // This cluster has no samples of them. `bad-states.release.test.ts` and `archive/archive.test.ts` see their samples.
  const empty = [
    "kv_finding",
    "kv_archive_lag_seconds",
    "kv_archive_problem_seconds",
    "kv_archive_gap_end_time_seconds",
  ];
  const { text } = await leader.ask("GET", "/metrics");
  for (const name of empty) assert.match(text, `\n# TYPE ${name} gauge\n`);
  return [...new Set([...empty, ...ofShards, ...(own ?? []), ...(others ?? [])])];
}

let collected: Promise<string[]> | undefined;

scenario("the manual knows every metric", async (scope) => {
  const samples = await (collected ??= allSamples(scope));
  const names = samples.map((sample) => sample.replace(/(?:_(?:bucket|sum|count))?(?:\{.*)?$/, ""));
  const page = manualPages().find(({ path }) => path === "docs/reference/metrics.md")?.text ?? "";
  const known = new Set(page.match(/\b(?:kv|process)_[a-z_]+/g));
  assert.ok(known.size > 30, `${known.size} names`);
  assert.equal(
    names.filter((name) => !known.has(name)),
    [],
  );
  // Some systems do not tell the number of open files, and only programs with objects have the times of their methods.
  const isOptional = (name: string): boolean => /_fds$|^kv_object_/.test(name);
  const left = [...known].filter((name) => !names.includes(name) && !isOptional(name));
  assert.equal(left, []);
});

scenario("the dashboard and the alert rules name only metrics of a node", async (scope) => {
  const samples = await (collected ??= allSamples(scope));
  const names = new Set(samples.map((sample) => sample.replace(/\{.*/, "")));
  for (const file of ["dashboard.json", "alerts.yaml"]) {
    const text = readFileSync(join(root, "deploy", file), "utf8");
    const named = text.match(/\b(?:kv|process)_\w+/g) ?? [];
    assert.ok(named.length > 5, `${file}: ${named.length} metrics`);
    assert.equal(
      named.filter((name) => !names.has(name)),
      [],
      file,
    );
  }
});

scenario("writes and syncs are timed", async () => {
  const node = cluster().node(2);
  const syncs = async (): Promise<number> =>
    (await metricsOf(node)).get("kv_log_sync_duration_seconds_count") ?? 0;
  const before = await metricsOf(node);
  for (let nth = 0; nth < 5; nth++) {
    const count = await syncs();
    await node.mustPut("timed", String(nth));
    // The other nodes may commit a write first. One sync of this node could then cover two writes.
    await until("the node has synced", electionMs, async () => (await syncs()) > count);
  }
  const after = await metricsOf(node);
  const grown = (name: string): number => (after.get(name) ?? 0) - (before.get(name) ?? 0);
  assert.is(grown("kv_raft_commit_duration_seconds_count"), 5);
  assert.ok(grown("kv_raft_commit_duration_seconds_sum") > 0);
  assert.ok(grown("kv_log_sync_duration_seconds_count") >= 5);
  assert.ok(grown("kv_log_sync_duration_seconds_sum") > 0);
  assert.ok((after.get("kv_event_loop_lag_seconds_count") ?? 0) > 0);
});

scenario("answered requests are counted and timed", async () => {
  const node = cluster().node(2);
  const named = 'kv_http_requests_total{method="PUT",route="/v1/kv/{key}",status="200"}';
  const timed = 'kv_http_request_duration_seconds_count{route="/v1/kv/{key}"}';
  await node.mustPut("counted", "0");
  const before = await metricsOf(node);
  for (let nth = 0; nth < 10; nth++) await node.mustPut("counted", String(nth));
  await node.get("nothing");
  const after = await metricsOf(node);
  const grown = (name: string): number => (after.get(name) ?? 0) - (before.get(name) ?? 0);
  assert.is(grown(named), 10);
  assert.is(grown('kv_http_requests_total{method="GET",route="/v1/kv/{key}",status="404"}'), 1);
  assert.is(grown(timed), 11);
  assert.is(grown('kv_http_request_duration_seconds_bucket{route="/v1/kv/{key}",le="+Inf"}'), 11);
  assert.ok(grown('kv_http_request_duration_seconds_sum{route="/v1/kv/{key}"}') > 0);
});

scenario("an election is a change of the leader", async () => {
  const leader = await cluster().leader();
  const [follower] = await cluster().followers();
  assert.ok(follower);
  const changes = async (): Promise<number> =>
    (await metricsOf(follower)).get("kv_raft_leader_changes_total") ?? NaN;
  const before = await changes();
  await leader.kill();
  await until("another leader", electionMs, async () => (await changes()) === before + 1);
  leader.start();
  await cluster().whole();
});

scenario("a peer that is gone is seen as such", async () => {
  const [follower] = await cluster().followers();
  assert.ok(follower);
  await follower.kill();
  const leader = await cluster().leader();
  await until("the connection is gone", electionMs, async () => {
    const metrics = await metricsOf(leader);
    return metrics.get(`kv_peer_connected{peer="${follower.id}"}`) === 0;
  });
  follower.start();
  await cluster().whole();
});

scenario("idempotency keys are counted by their life", async () => {
  const leader = await cluster().leader();
  await until("the features are in force", electionMs, async () => {
    return (
      (await leader.ask("GET", "/v1/status")).text.match(/"features":\[[^\]]*lasting-requests/g)
        ?.length ===
      cluster().nodes.length + 1
    );
  });
  for (const key of ["a", "kv-10m-a", "kv-10m-b"]) {
    await leader.ask("PUT", "/v1/kv/k", { headers: { "Idempotency-Key": key }, body: "v" });
  }
  const metrics = await metricsOf(leader);
  assert.is(metrics.get("kv_index_copies_missing"), 0);
  assert.is(metrics.get('kv_idempotency_keys{life="day"}'), 1);
  assert.is(metrics.get('kv_idempotency_keys{life="short"}'), 2);
  assert.ok((metrics.get('kv_idempotency_bytes{life="short"}') ?? 0) > 2 * 200);
  assert.ok((metrics.get('kv_idempotency_oldest_key_seconds{life="day"}') ?? Infinity) < 60);
  assert.is(metrics.get('kv_idempotency_oldest_result_seconds{life="day"}'), 0);
});

test.run();
