/** Prometheus' own tool accepts the alert rules and the queries of the dashboard, and the rules fire as they should. */

import { readFileSync } from "node:fs";
import { join } from "node:path";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { lacksProgram } from "../harness/skipped.ts";
import { root } from "../e2e/executable.ts";
import { hasPromtool, rulesPath, runPromtool, whyNoPromtool } from "./promtool.ts";

interface Dashboard {
  readonly panels: readonly { readonly targets: readonly { readonly expr: string }[] }[];
}

test("the queries of the dashboard are valid", () => {
  if (!hasPromtool) return lacksProgram(whyNoPromtool);
  const text = readFileSync(join(root, "deploy/dashboard.json"), "utf8");
  const { panels } = JSON.parse(text) as Dashboard;
  const queries = panels.flatMap(({ targets }) => targets.map(({ expr }) => expr));
  assert.ok(queries.length > 10, `${queries.length} queries`);
  const rules = queries.map((query, at) => {
    return { record: `query_${at}`, expr: query.replaceAll("$__rate_interval", "5m") };
  });
  runPromtool(["check", "rules"], { groups: [{ name: "dashboard", rules }] });
});

/** Samples of a healthy node, one every 15 seconds. */
const healthy: Readonly<Record<string, string>> = {
  kv_raft_leader_known: "1x40",
  'kv_peer_connected{peer="2"}': "1x40",
  kv_disk_low: "0x40",
  kv_disk_free_bytes: "1000x40",
  kv_disk_needed_bytes: "100x40",
  'kv_replica_differs{node="2"}': "0x40",
  kv_tls_certificate_expires_seconds: "9000000x40",
  kv_tls_reload_failed: "0x40",
  kv_shard_majority_connected: "1x40",
  kv_shard_leader_known: "1x40",
  kv_shard_data_bytes: "900x40",
  kv_shard_quota_bytes: "1000x40",
  kv_shard_directory_problems: "0x40",
  kv_idempotency_growth_bytes: "0x40",
  kv_shard_idempotency_growth_bytes: "0x40",
  kv_archive_lag_seconds: "1x40",
  kv_archive_problem_seconds: "0x40",
  'kv_jobs_oldest_due_seconds{queue="mail"}': "600x40",
  'kv_jobs_paused{queue="mail"}': "0x40",
  'kv_jobs_failed{queue="mail"}': "0x40",
  kv_standby_connected: "1x40",
  kv_standby_suspended: "0x40",
  kv_standby_lag_seconds: "1x40",
  'kv_standby_shard_connected{shard="1"}': "1x40",
  'kv_standby_shard_lag_seconds{shard="1"}': "1x40",
  'kv_raft_commit_duration_seconds_bucket{le="0.05"}': "0+100x40",
  'kv_raft_commit_duration_seconds_bucket{le="5"}': "0+100x40",
  'kv_raft_commit_duration_seconds_bucket{le="+Inf"}': "0+100x40",
};

const absent = Object.fromEntries(Object.keys(healthy).map((series) => [series, "_x40"]));

const roomyDisk = { kv_disk_free_bytes: "10000000x40" };
/** Only their sum is too much for `roomyDisk`. */
const growthOfTwo = {
  kv_idempotency_growth_bytes: "3000000x40",
  'kv_shard_idempotency_growth_bytes{keyspace="mail",shard="0"}': "3000000x40",
};

const pod = (id: number): string => `job="a",instance="${id}",pod="kv-${id - 1}"`;

/** Node 1 reaches no other node, and node 2 leads. Prometheus reaches both. */
const cutOffNode = {
  [`kv_raft_leader_known{${pod(1)}}`]: "0x40",
  [`kv_finding{${pod(1)},cause="no_majority",keyspace="default"}`]: "1x40",
  [`kv_shard_leader_known{${pod(1)},keyspace="mail",shard="0"}`]: "0x40",
  [`kv_peer_connected{${pod(1)},peer="2"}`]: "0x40",
  [`kv_peer_connected{${pod(1)},peer="3"}`]: "0x40",
  [`kv_raft_leader_known{${pod(2)}}`]: "1x40",
  [`kv_raft_role{${pod(2)},role="leader"}`]: "1x40",
  [`kv_shard_leader_known{${pod(2)},keyspace="mail",shard="0"}`]: "1x40",
  [`kv_peer_connected{${pod(2)},peer="1"}`]: "0x40",
  [`kv_peer_connected{${pod(2)},peer="3"}`]: "1x40",
  [`kv_peer_connected{${pod(3)},peer="1"}`]: "0x40",
};

/** A standby has a role, but no `kv_raft_leader_known`. */
const onlyStandbyLeads = {
  [`kv_raft_leader_known{${pod(1)}}`]: "0x40",
  [`kv_raft_role{${pod(4)},role="leader"}`]: "1x40",
};

const slowShard = {
  'kv_shard_commit_duration_seconds_bucket{keyspace="mail",le="0.05"}': "0+98x40",
  'kv_shard_commit_duration_seconds_bucket{keyspace="mail",le="5"}': "0+100x40",
  'kv_shard_commit_duration_seconds_bucket{keyspace="mail",le="+Inf"}': "0+100x40",
};

/** What differs from a healthy node, and the alert that fires. */
type Scene = readonly [alert: string | null, differing: Record<string, string>];

const scenes: readonly Scene[] = [
  [null, {}],
  ["KvNoLeader", { kv_raft_leader_known: "0x40" }],
  ["KvNoLeader", absent],
  [
    "KvUnreachable",
    { 'kv:up{job="a",instance="1"}': "0x40", 'kv:up{job="a",instance="2"}': "1x40" },
  ],
  ["KvNodeDown", { 'kv_peer_connected{peer="2"}': "0x40" }],
  ["KvShardDown", { kv_shard_majority_connected: "0x40" }],
  ["KvShardDown", { kv_shard_leader_known: "0x40" }],
  ["KvShardDown", { 'kv_finding{cause="lost",keyspace="mail",shard="0",node="2"}': "1x40" }],
  ["KvWritesRejected", { 'kv_finding{cause="over_quota",keyspace="mail"}': "1x40" }],
  ["KvCopyMissing", { 'kv_finding{cause="too_few_replicas",keyspace="mail"}': "1x40" }],
  ["KvCopyMissing", { 'kv_finding{cause="repairing",keyspace="mail",node="2"}': "1x40" }],
  ["KvRepairWaits", { 'kv_finding{cause="repair_waits",node="2"}': "1x40" }],
  ["KvClockDiffers", { 'kv_finding{cause="clock_differs",node="2"}': "1x40" }],
  ...["expiry_late", "dates_waiting", "dates_held"].map(
    (cause) => ["KvExpiryLate", { [`kv_finding{cause="${cause}",node="2"}`]: "1x40" }] as const,
  ),
  ["KvShardAtRisk", { 'kv_finding{cause="skew",keyspace="mail"}': "1x40" }],
  ["KvShardDirectory", { 'kv_finding{cause="directory",node="2"}': "1x40" }],
  ["KvDataDiffers", { 'kv_finding{cause="differs",keyspace="mail",node="2"}': "1x40" }],
  ["KvNodeDown", cutOffNode],
  ["KvNoLeader", onlyStandbyLeads],
  ["KvRestarts", { kv_build_info: "1x40", process_start_time_seconds: "1x9 2x9 3x9 4x10" }],
  [null, { kv_build_info: "1x40", process_start_time_seconds: "1x9 2x9 3x20" }],
  [null, { 'process_start_time_seconds{job="another-program"}': "1+1x40" }],
  ["KvElections", { kv_raft_leader_changes_total: "0+1x8 8x31" }],
  ["KvElections", { 'kv_shard_leader_changes_total{keyspace="mail",shard="0"}': "0+1x40" }],
  [null, { kv_raft_leader_changes_total: "0+1x6 6x33" }],
  ...["disk_stalled", "disk_slow", "starved", "unresponsive", "network_faulty"].map(
    (cause) => ["KvNodeSick", { [`kv_finding{cause="${cause}",node="2"}`]: "1x40" }] as const,
  ),
  ["KvSlowWrites", slowShard],
  ["KvShardFull", { kv_shard_data_bytes: "901x40" }],
  ["KvShardDirectory", { kv_shard_directory_problems: "1x40" }],
  ["KvDiskFull", { kv_disk_low: "1x40" }],
  ["KvDiskFull", { kv_disk_free_bytes: "199x40" }],
  ["KvIdempotencyKeys", { ...roomyDisk, kv_idempotency_growth_bytes: "6000000x40" }],
  ["KvIdempotencyKeys", { ...roomyDisk, ...growthOfTwo }],
  ["KvIdempotencyKeys", { ...roomyDisk, kv_shard_idempotency_growth_bytes: "2000000x40" }],
  [null, { ...roomyDisk, kv_idempotency_growth_bytes: "4000000x40" }],
  ["KvDataDiffers", { 'kv_replica_differs{node="2"}': "1x40" }],
  ["KvCertificate", { 'kv_finding{cause="certificate_expiring",node="2"}': "1x40" }],
  ["KvCertificate", { kv_tls_certificate_expires_seconds: "0-15x40" }],
  [null, { kv_tls_certificate_expires_seconds: "80000-15x40" }],
  ["KvTokenExpires", { 'kv_finding{cause="token_expiring"}': "1x40" }],
  ["KvNoTokens", { 'kv_finding{cause="no_tokens"}': "1x40" }],
  ["KvNoBackupRoom", { 'kv_finding{cause="no_room_for_backup"}': "1x40" }],
  ["KvStandbyLost", { 'kv_finding{cause="standby_stopped"}': "1x40" }],
  ["KvCertificate", { kv_tls_reload_failed: "1x40" }],
  ["KvArchiveLags", { kv_archive_lag_seconds: "61x40" }],
  ["KvArchiveLags", { kv_archive_lag_seconds: "61x40", kv_archive_problem_seconds: "15+15x40" }],
  ["KvArchiveFails", { kv_archive_problem_seconds: "15+15x40" }],
  [null, { kv_archive_problem_seconds: "5x40" }],
  ["KvJobsWait", { 'kv_jobs_oldest_due_seconds{queue="mail"}': "601x40" }],
  ["KvJobsWait", { kv_jobs_oldest_due_seconds: "601x40", kv_jobs_paused: "0x40" }],
  [null, { kv_jobs_oldest_due_seconds: "601x40", kv_jobs_paused: "1x40" }],
  ["KvJobsFailed", { 'kv_jobs_failed{queue="mail"}': "1x40" }],
  [null, { 'kv_jobs_failed{queue="mail",instance="standby"}': "1x40" }],
  ["KvArchiveGap", { kv_archive_gap_end_time_seconds: "30x40" }],
  [null, { kv_archive_gap_end_time_seconds: "-3100x40" }],
  ["KvStandbyLags", { kv_standby_connected: "0x40" }],
  ["KvStandbyLags", { kv_standby_lag_seconds: "61x40" }],
  ["KvStandbyLags", { 'kv_standby_shard_connected{shard="1"}': "0x40" }],
  ["KvStandbyLags", { 'kv_standby_shard_lag_seconds{shard="1"}': "61x40" }],
  ["KvStandbyLags", { kv_standby_lag_seconds: "_x40" }],
  ["KvStandbyLags", { 'kv_standby_shard_lag_seconds{shard="1"}': "_x40" }],
  [null, { kv_standby_connected: "0x40", kv_standby_suspended: "1x40" }],
  [null, { 'kv_standby_shard_connected{shard="1"}': "0x40", kv_standby_suspended: "1x40" }],
  ["KvSlowWrites", { 'kv_raft_commit_duration_seconds_bucket{le="0.05"}': "0+98x40" }],
];

/** These faults are shorter than a minute, so the rules must be evaluated more often. */
const briefScenes: readonly Scene[] = [
  ["KvNodeUnstable", { 'kv_peer_connected{peer="2"}': `${"1 0 0 0 ".repeat(10)}1` }],
  [null, { 'kv_peer_connected{peer="2"}': "1x9 0x2 1x9 0x2 1x14" }],
  ["KvNodeSick", { 'kv_finding{cause="disk_stalled",node="2"}': `${"1 stale _ _ ".repeat(10)}1` }],
  [null, { 'kv_finding{cause="disk_stalled",node="2"}': "_x32 1 1 stale" }],
];

function assertAlerts(checked: readonly Scene[], interval: string): void {
  const tests = checked.map(([alert, differing]) => ({
    interval: "15s",
    input_series: Object.entries({ ...healthy, ...differing }).map(([series, values]) => {
      return { series, values };
    }),
    promql_expr_test: [
      {
        expr: 'count by (alertname) (ALERTS{alertstate="firing"})',
        eval_time: "10m",
        exp_samples: alert === null ? [] : [{ labels: `{alertname="${alert}"}`, value: 1 }],
      },
    ],
  }));
  runPromtool(["test", "rules"], { rule_files: [rulesPath], evaluation_interval: interval, tests });
}

test("each alert fires for its reason, and none for a healthy node", () => {
  if (!hasPromtool) return lacksProgram(whyNoPromtool);
  const rules = readFileSync(rulesPath, "utf8").match(/(?<=alert: )\w+/g) ?? [];
  const alerts = [...scenes, ...briefScenes].flatMap(([alert]) => alert ?? []);
  assert.equal(new Set(alerts), new Set(rules));
  assertAlerts(scenes, "2m");
  assertAlerts(briefScenes, "15s");
});

/** Node 1 leads, and all nodes know that. `lost` has "31" if node 3 reports that it is not connected to node 1. */
function seriesOfLinks(lost: readonly string[]) {
  const ids = [1, 2, 3];
  return [
    { series: `kv_raft_role{${pod(1)},role="leader"}`, values: "1x5" },
    ...ids.flatMap((id) => [
      { series: `kv_raft_leader_known{${pod(id)}}`, values: "1x5" },
      ...ids
        .filter((peer) => peer !== id)
        .map((peer) => ({
          series: `kv_peer_connected{${pod(id)},peer="${peer}"}`,
          values: lost.includes(`${id}${peer}`) ? "0x5" : "1x5",
        })),
    ]),
  ];
}

test("the alerts blame a silent member, and not the nodes that it cannot reach", () => {
  if (!hasPromtool) return lacksProgram(whyNoPromtool);
  const silences = {
    "towards both nodes": ["31", "32", "13", "23"],
    "towards the leader": ["31", "13"],
    "beside a leader of 1.2.0": ["31", "32", "23"],
  };
  const check = {
    expr: 'count by (alertname, peer) (ALERTS{alertstate="firing"})',
    eval_time: "5m",
    exp_samples: [{ labels: '{alertname="KvNodeDown",peer="3"}', value: 1 }],
  };
  const tests = Object.entries(silences).map(([name, lost]) => {
    return { name, interval: "1m", input_series: seriesOfLinks(lost), promql_expr_test: [check] };
  });
  runPromtool(["test", "rules"], { rule_files: [rulesPath], evaluation_interval: "1m", tests });
});

/** For a target that answers for `samples` scrapes, and then no more. A scrape takes place every five minutes. */
function target(labels: string, metric: string, samples: number) {
  const up = samples === 0 ? "0x600" : `1x${samples - 1} 0x${600 - samples}`;
  const own =
    samples === 0 ? [] : [{ series: `${metric}{${labels}}`, values: `1x${samples - 1} stale` }];
  return [{ series: `up{${labels}}`, values: up }, ...own];
}

test("a dead cluster or standby is noticed beside one that works, also after two days", () => {
  if (!hasPromtool) return lacksProgram(whyNoPromtool);
  const [node, standby] = ["kv_raft_leader_known", "kv_standby_connected"];
  const series = [
    ...target('job="shop",instance="a"', node, 600),
    ...target('job="shop",instance="standby"', standby, 2),
    ...target('job="billing",instance="b"', node, 2),
    ...target('job="billing",instance="c"', node, 2),
    ...target('job="kv-new",instance="never-reached"', node, 0),
    ...target('job="kvm",instance="another-program"', "machines", 2),
  ];
  const firing = [
    'alertname="KvNoLeader",job="billing"',
    'alertname="KvNoLeader",job="kv-new"',
    'alertname="KvUnreachable",job="shop",instance="standby"',
    'alertname="KvUnreachable",job="billing",instance="b"',
    'alertname="KvUnreachable",job="billing",instance="c"',
    'alertname="KvUnreachable",job="kv-new",instance="never-reached"',
  ];
  const checks = ["15m", "48h"].map((time) => ({
    expr: 'count by (alertname, job, instance) (ALERTS{alertstate="firing"})',
    eval_time: time,
    exp_samples: firing.map((labels) => ({ labels: `{${labels}}`, value: 1 })),
  }));
  const tests = [{ interval: "5m", input_series: series, promql_expr_test: checks }];
  runPromtool(["test", "rules"], { rule_files: [rulesPath], evaluation_interval: "5m", tests });
});

test.run();
