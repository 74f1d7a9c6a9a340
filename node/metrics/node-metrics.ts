/** The metrics of a node, as `/metrics` returns them in the format of Prometheus. */

import { readdirSync } from "node:fs";
import type { Admission } from "../../server/api/http/admission.ts";
import type { AdmissionLimit } from "../../server/api/http/admission-limit.ts";
import type { ResponseBudget } from "../../server/budget/response-budget.ts";
import type { Status } from "../../server/store/store.ts";
import type { StandbyInfo } from "../../server/store/standby.ts";
import type { Finding } from "../../server/domains/keyspaces/health/findings.ts";
import type { ScrapedQueues } from "../../server/domains/jobs/store/queue-monitor.ts";
import type { Replica } from "../../server/replica/loop/replica.ts";
import {
  counter,
  gauge,
  histogram,
  metricsText,
  type Metric,
  type Sample,
} from "../../server/api/metrics/metrics.ts";
import type { NodeId } from "../../server/raft/entry.ts";
import type { RequestCounts } from "../../server/api/metrics/request-counts.ts";
import type { PeerCounters } from "../../server/replica/peers/transport.ts";
import type { CertificateFiles } from "../access/certificate-files.ts";
import type { Listener } from "../../server/api/http/server.ts";
import { archiveMetrics, followerMetrics, standbyMetrics } from "../standby/standby-metrics.ts";
import type { ReplicaKeeper } from "../running/replica-keeper.ts";
import {
  dayLife,
  requestCount,
  shortLife,
  storedBytes,
  type RequestLife,
  type RequestQueue,
} from "../../server/state/port/stored-requests.ts";
import { keyGrowthOf } from "../shards/idempotency-growth.ts";
import { descriptorsMax } from "../process/descriptors.ts";
import { jobMetrics } from "./job-metrics.ts";

export interface NodeFigures {
  readonly status: Status;
  /** The keeper of `default`. */
  readonly keeper: Pick<ReplicaKeeper, "offer" | "replica" | "running" | "store">;
  /** The metrics of replicated objects. Empty on a plain node. */
  readonly objects: readonly Metric[];
  readonly requests: RequestCounts;
  /** Null without an HTTP port. */
  readonly listener: Pick<Listener, "openRequests" | "bodyBytes"> | null;
  /** Exceptions that have ended a request or a connection. */
  readonly bugs: number;
  readonly admission: Admission;
  /** Requests with a token that was not valid. */
  readonly wrongTokens: number;
  /** Null without HTTPS. */
  readonly certificates: Pick<CertificateFiles, "remainingMs" | "hasFailed"> | null;
  /** Watches, and reads that wait for a change, on all replicas of the node. */
  readonly watchers: number;
  /** Null if this node is not a standby. */
  readonly standby: StandbyInfo | null;
  readonly shards: readonly Metric[];
  readonly queues: ScrapedQueues;
  readonly findings: readonly Finding[];
  /** The free space that the largest replica needs. */
  readonly neededDiskBytes: number;
  /** The counters of the connection to a member; null if this node does not connect to it. */
  readonly counters: (peer: NodeId) => PeerCounters | null;
}

const roles = ["leader", "follower", "candidate", "learner"] as const;

const responseMetrics = (responses: ResponseBudget): Metric[] => [
  gauge("kv_query_scans", "Long scans of queries that are running.", responses.scans.runningCount),
  counter(
    "kv_query_scanned_keys_total",
    "Keys that queries have read.",
    responses.scans.scannedTotal,
  ),
  gauge("kv_response_bytes", "Memory of responses that are not sent yet.", responses.bytes),
  gauge(
    "kv_response_waiters",
    "Reads and watchers that wait for memory for their response.",
    responses.waitingCount,
  ),
  counter(
    "kv_response_rejections_total",
    "Requests that were rejected because the memory for responses was full.",
    responses.rejectedTotal,
  ),
  counter(
    "kv_response_disconnects_total",
    "Unread responses that were ended to free memory.",
    responses.cutOffTotal,
  ),
];

/** One series for each node of a finding. Findings that differ only in their text share it. */
function findingMetric(findings: readonly Finding[]): Metric {
  const labelSets = findings.flatMap(({ cause, nodes, place }) => {
    const labels = { cause, keyspace: place?.keyspace.name, shard: place?.shard?.number };
    return nodes.length === 0 ? [labels] : nodes.map((node) => ({ ...labels, node }));
  });
  const texts = new Set(labelSets.map((labels) => JSON.stringify(labels)));
  const samples = [...texts].map((text) => {
    return { labels: JSON.parse(text) as NonNullable<Sample["labels"]>, value: 1 };
  });
  return gauge("kv_finding", "1 for each finding of kv health, while it lasts.", samples);
}

export function nodeMetrics(figures: NodeFigures): string {
  const { admission, listener, requests } = figures;
  const { offer, replica, store } = figures.keeper;
  const answered: readonly Metric[] = [
    counter("kv_http_requests_total", "Answered requests.", requests.totals),
    {
      name: "kv_http_request_duration_seconds",
      type: "histogram",
      help: "Time from the complete request to the beginning of its answer.",
      samples: requests.durations,
    },
    gauge(
      "kv_http_open_requests",
      "Requests that have begun and not ended.",
      listener?.openRequests ?? 0,
    ),
    gauge(
      "kv_http_body_bytes",
      "Memory that is reserved for large bodies.",
      listener?.bodyBytes ?? 0,
    ),
    gauge("kv_lock_waiters", "Requests that wait for a lock or an election.", store.waits.count),
    counter(
      "kv_request_bugs_total",
      "Requests and connections that a bug has ended.",
      figures.bugs,
    ),
  ];
  return metricsText([
    ...processMetrics(),
    ...raftMetrics(figures),
    ...(replica === null ? [] : measuredMetrics(replica, figures.neededDiskBytes)),
    ...(replica === null ? [] : idempotencyMetrics(replica)),
    ...(store.keyCount === null ? [] : [gauge("kv_keys", "Keys in the store.", store.keyCount)]),
    // A standby has no connections to members.
    ...(figures.standby === null ? peerMetrics(figures) : standbyMetrics(figures.standby)),
    ...followerMetrics(offer.list, offer.sentBytes),
    ...archiveMetrics(figures.standby === null ? offer.archiveLags : []),
    ...figures.objects,
    ...jobMetrics(figures.queues),
    ...figures.shards,
    findingMetric(figures.findings),
    ...answered,
    ...admissionMetrics(admission),
    ...responseMetrics(store.responses),
    counter(
      "kv_wrong_tokens_total",
      "Requests with a token that is not valid.",
      figures.wrongTokens,
    ),
    ...(figures.certificates === null ? [] : certificateMetrics(figures.certificates)),
  ]);
}

const certificateMetrics = ({
  remainingMs,
  hasFailed,
}: NonNullable<NodeFigures["certificates"]>): Metric[] => [
  gauge(
    "kv_tls_certificate_expires_seconds",
    "Time until the certificate of the HTTP port expires; negative after that.",
    Math.floor(remainingMs / 1_000),
  ),
  gauge(
    "kv_tls_reload_failed",
    "1 if the files of the certificate have changed and cannot be used.",
    hasFailed ? 1 : 0,
  ),
];

function admissionMetrics(admission: Admission): Metric[] {
  const { classLimits } = admission;
  const each = (value: (of: AdmissionLimit) => number): Sample[] =>
    Object.entries(classLimits).map(([requestClass, of]) => ({
      labels: { lane: requestClass },
      value: value(of),
    }));
  return [
    gauge(
      "kv_admission_limit",
      "Maximum concurrent requests, derived from their delay; 0 if there is no limit.",
      each(({ limit }) => (limit === Infinity ? 0 : limit)),
    ),
    gauge(
      "kv_admission_in_flight",
      "Requests in progress.",
      each(({ inFlight }) => inFlight),
    ),
    gauge(
      "kv_admission_delay_seconds",
      "Shortest delay of a request in the last interval.",
      each(({ delayMs }) => delayMs / 1_000),
    ),
    counter(
      "kv_admission_refused_total",
      "Requests rejected because the node was overloaded.",
      (["read", "write"] as const).map((requestClass) => ({
        labels: { lane: requestClass },
        value:
          classLimits[requestClass].rejectedTotal + admission.rejectedInKeyspaces(requestClass),
      })),
    ),
  ];
}

function measuredMetrics(
  { conditions, measures, machine }: Replica,
  neededDiskBytes: number,
): Metric[] {
  return [
    counter(
      "kv_raft_leader_changes_total",
      "Elections of another leader, or of the same leader again.",
      measures.leaderChanges,
    ),
    counter(
      "kv_raft_lease_reads_total",
      "Reads with level=lease that this node has answered as the leader, without a message.",
      measures.leaseReads,
    ),
    histogram(
      "kv_raft_commit_duration_seconds",
      "Time from a client's write on this node until it is committed and applied.",
      measures.commit,
    ),
    histogram(
      "kv_log_sync_duration_seconds",
      "Time to make new log entries durable, over all replicas.",
      conditions.vitals.logSync,
    ),
    gauge(
      "kv_log_sync_pending_seconds",
      "Age of the oldest pending sync of a log, over all replicas.",
      conditions.vitals.figures.pendingMs / 1000,
    ),
    histogram(
      "kv_event_loop_lag_seconds",
      "How late timers fire, because the event loop was busy.",
      measures.eventLoopLag,
    ),
    gauge("kv_state_bytes", "Size of the data on disk, without the log.", machine.stateBytes),
    gauge(
      "kv_index_copies_missing",
      "1 if the database still needs the second copies of its indexes.",
      Number(machine.lacksTwins),
    ),
    gauge(
      "kv_disk_needed_bytes",
      "Free space below which the disk counts as almost full.",
      Math.round(neededDiskBytes),
    ),
  ];
}

function raftMetrics({ keeper: { running }, standby, status, watchers }: NodeFigures): Metric[] {
  const history = running?.watches.stored;
  const pendingWrites = running?.replica.pendingWriteCount ?? 0;
  const { role, leaderId, version, disk } = status;
  return [
    gauge("kv_build_info", "Always 1.", [{ labels: { version }, value: 1 }]),
    gauge("kv_uptime_seconds", "Time since the start of the process.", status.uptimeSeconds),
    gauge("kv_raft_term", "Current Raft term.", status.term),
    gauge(
      "kv_raft_role",
      "1 for the current role of the node.",
      roles.map((each) => ({ labels: { role: each }, value: each === role ? 1 : 0 })),
    ),
    ...(standby === null
      ? [gauge("kv_raft_leader_known", "1 if the node knows a leader.", leaderId === null ? 0 : 1)]
      : []),
    gauge("kv_raft_commit_index", "Last committed log entry.", status.commitIndex),
    gauge("kv_raft_applied_index", "Last log entry applied to the data.", status.appliedIndex),
    gauge("kv_raft_first_log_index", "First entry in the log.", status.firstLogIndex),
    gauge("kv_raft_last_log_index", "Last entry in the log.", status.lastLogIndex),
    gauge("kv_log_bytes", "Size of the log on disk.", running?.group.log.bytes ?? 0),
    gauge("kv_pending_writes", "Writes that wait for their result.", pendingWrites),
    gauge(
      "kv_replica_differs",
      "1 for each member whose data differs from that of the majority.",
      status.members.map(({ id }) => ({
        labels: { node: id },
        value: status.differing?.includes(id) === true ? 1 : 0,
      })),
    ),
    gauge("kv_repairing", "1 while damaged data is repaired.", [
      { labels: { part: "log" }, value: typeof status.mending?.log === "string" ? 1 : 0 },
      { labels: { part: "state" }, value: typeof status.mending?.state === "string" ? 1 : 0 },
    ]),
    gauge("kv_watchers", "Watches, and reads that wait for a change.", watchers),
    gauge("kv_history_bytes", "Size of the history on disk.", history?.bytes ?? 0),
    gauge(
      "kv_history_oldest_revision",
      "The oldest revision at which keys can be read.",
      history?.floor ?? 0,
    ),
    gauge("kv_disk_free_bytes", "Free space on the disk of the data directory.", disk.freeBytes),
    gauge("kv_disk_low", "1 if the disk is almost full.", disk.state === "ok" ? 0 : 1),
  ];
}

function peerMetrics({ status, counters }: NodeFigures): Metric[] {
  const peers = status.members.filter(({ id }) => id !== status.nodeId);
  const each = (value: (counted: PeerCounters) => number): Sample[] =>
    peers.flatMap(({ id }) => {
      const counted = counters(id);
      return counted === null ? [] : [{ labels: { peer: id }, value: value(counted) }];
    });
  const connected = peers.map(({ id, reachable }) => ({
    labels: { peer: id },
    value: reachable === true ? 1 : 0,
  }));
  return [
    gauge("kv_peer_connected", "1 if the peer is connected, and not silent.", connected),
    gauge(
      "kv_peer_outbox_frames",
      "Messages that wait to be sent.",
      each((one) => one.queuedFrames),
    ),
    gauge(
      "kv_peer_outbox_bytes",
      "Bytes of messages that wait to be sent.",
      each((one) => one.queuedBytes),
    ),
    counter(
      "kv_peer_dropped_messages_total",
      "Messages dropped because too many were waiting.",
      each((one) => one.dropped),
    ),
  ];
}

/** The metrics of idempotency keys: how many are stored, their size, and how far back they and their large results reach. */
function idempotencyMetrics(replica: Pick<Replica, "machine" | "logTime">): Metric[] {
  const { requests } = replica.machine;
  const nowMs = replica.logTime.ms;
  const each = (value: (life: RequestLife) => number): Sample[] => [
    { labels: { life: "day" }, value: value(dayLife) },
    { labels: { life: "short" }, value: value(shortLife) },
  ];
  const ageSeconds = (queue: RequestQueue): number =>
    Math.max(0, Math.floor((nowMs - (requests.oldest(queue)?.timeMs ?? nowMs)) / 1_000));
  return [
    gauge(
      "kv_idempotency_keys",
      "Stored idempotency keys.",
      each(({ keys }) => requestCount(requests, keys)),
    ),
    gauge(
      "kv_idempotency_bytes",
      "About the bytes that stored idempotency keys and their results take in the database.",
      each((life) => storedBytes(requests, life)),
    ),
    gauge(
      "kv_idempotency_growth_bytes",
      "Further bytes that idempotency keys will take at the rate of the last 10 minutes.",
      keyGrowthOf(replica).remainingBytes,
    ),
    gauge(
      "kv_idempotency_oldest_key_seconds",
      "Seconds since the oldest stored idempotency key was first used. 0 if no key is stored.",
      each(({ keys }) => ageSeconds(keys)),
    ),
    gauge(
      "kv_idempotency_oldest_result_seconds",
      "Age of the oldest result over 4 KiB that is stored for retries. 0 if no such result is stored.",
      each(({ results }) => ageSeconds(results)),
    ),
  ];
}

const startSeconds = Date.now() / 1_000 - process.uptime();

/**
 * Figures of this process for `/metrics`. The names are those of all Prometheus client libraries, so common
 * dashboards know them. Figures that the system does not provide are left out.
 */
function processMetrics(): Metric[] {
  const { user, system } = process.cpuUsage();
  const open = openDescriptors();
  const max = descriptorsMax();
  return [
    counter("process_cpu_seconds_total", "Processor time.", (user + system) / 1e6),
    gauge("process_resident_memory_bytes", "Resident memory.", process.memoryUsage.rss()),
    gauge("process_start_time_seconds", "Start of the process, since 1970.", startSeconds),
    ...(open === null ? [] : [gauge("process_open_fds", "Open file descriptors.", open)]),
    ...(max === null ? [] : [gauge("process_max_fds", "Maximum open file descriptors.", max)]),
  ];
}

/** Null on systems without a directory of the descriptors, such as Windows. */
function openDescriptors(): number | null {
  try {
    // One descriptor is open only to read the directory.
    return readdirSync("/dev/fd").length - 1;
  } catch {
    return null;
  }
}
