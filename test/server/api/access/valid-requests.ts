/** A valid request for every operation of `/openapi.json`, and the right that it needs. */

import type { Rights } from "../../../../server/store/tokens.ts";

export interface ValidRequest {
  /** The right that is enough. Null: every token may ask. "free": no token is needed. */
  readonly right: Rights | null | "free";
  readonly query?: string;
  readonly body?: unknown;
  readonly headers?: Readonly<Record<string, string>>;
}

const own = "app/k";
const reads: Rights = { read: ["app/"] };
const readsAll: Rights = { read: [""] };
const writes: Rights = { write: ["app/"] };
const watches: Rights = { watch: ["app/"] };
const monitor: Rights = { monitor: true };
const admin: Rights = { admin: true };
const batch = { "content-type": "application/vnd.kv.batch" };
const based = { "if-match": "*" };
const member = { raft: "10.0.0.4:1", http: "10.0.0.4:2" };
const prefix = "?prefix=app/";

const requests: Readonly<Record<string, ValidRequest>> = {
  get: { right: reads },
  put: { right: writes, body: "v" },
  delete: { right: writes },
  change: { right: writes, query: "?op=append&value=x" },
  keysBelow: { right: reads },
  deleteBelow: { right: writes },
  getInBase: { right: reads },
  putInBase: { right: writes, body: "v" },
  deleteInBase: { right: writes },
  keysBelowInBase: { right: reads },
  deleteBelowInBase: { right: writes },
  list: { right: reads, query: prefix },
  keepJobHistory: { right: reads, query: prefix },
  deleteRange: { right: writes, query: prefix },
  transact: { right: writes, body: { then: [{ op: "delete", key: own }] } },
  writeBatch: { right: writes, body: `[["delete","${own}"]]\n`, headers: batch },
  callBatch: { right: writes, body: `[["delete","${own}"]]\n`, headers: batch },
  readBatch: { right: reads, body: `["${own}"]\n`, headers: batch },
  queryBatch: {
    right: reads,
    body: `[["txn",{"then":[{"op":"get","key":"${own}"}]}]]\n`,
    headers: batch,
  },
  requestBatch: {
    right: writes,
    body: `[["DELETE","/v1/kv/${own}",0,{"Idempotency-Key":"k"}]]\n`,
    headers: batch,
  },
  watch: { right: watches, query: prefix },
  history: { right: reads, query: `?key=${own}` },
  grantLease: { right: writes, body: { ttl: "1m" } },
  lease: { right: writes },
  revokeLease: { right: writes },
  keepLease: { right: writes },
  locks: { right: reads, query: prefix },
  elections: { right: reads, query: prefix },
  leases: { right: admin },
  lock: { right: reads },
  acquireLock: { right: writes, body: { ttl: "1m" } },
  releaseLock: { right: writes, query: "?token=1" },
  leader: { right: reads },
  campaign: { right: writes, body: { ttl: "1m", value: "v" } },
  proclaim: { right: writes, query: "?token=1", body: { value: "v" } },
  resign: { right: writes, query: "?token=1" },
  call: { right: writes },
  jobs: { right: reads },
  addJob: { right: writes, body: { value: "v" } },
  awaitJob: { right: reads },
  takeJob: { right: writes, body: {} },
  finishJob: { right: writes },
  renewJob: { right: writes },
  giveJobBack: { right: writes },
  addJobs: { right: writes, body: { jobs: [{ value: "v" }] } },
  offerJob: { right: writes, body: {} },
  exchangeJobs: { right: writes, body: { finish: ["00000000000001-a"], take: 1 } },
  giveJobsBack: { right: writes, body: { tokens: ["00000000000001-a"] } },
  suspendJob: { right: writes, body: { wakeAt: 1 } },
  signalJob: { right: writes, body: { id: "a", name: "go" } },
  getJobSteps: { right: reads, query: "?id=a" },
  getLostTokens: { right: reads, query: "?tokens=00000000000001-a" },
  getJob: { right: reads, query: "?id=a" },
  listJobs: { right: reads, query: "?state=due" },
  queueStatus: { right: reads },
  cancelJob: { right: writes, query: "?id=a" },
  retryJobs: { right: writes },
  deleteQueue: { right: writes },
  listQueues: { right: reads, query: prefix },
  deleteQueues: { right: writes, query: prefix },
  listJobRecords: { right: reads },
  findJobRecords: { right: reads, query: prefix },
  setJobRecords: { right: writes, body: { all: true } },
  rerunJob: { right: writes, body: { id: "a" } },
  getJobGroup: { right: reads, query: "?group=g" },
  listJobGroups: { right: reads },
  deleteJobGroup: { right: writes, query: "?group=g" },
  pauseQueue: { right: writes },
  resumeQueue: { right: writes },
  limitQueue: { right: writes, body: { max: 1, per: "1s" } },
  unlimitQueue: { right: writes },
  limitConcurrency: { right: writes, body: { max: 5 } },
  unlimitConcurrency: { right: writes },
  putSchedule: { right: writes, query: "?name=a", body: { every: "1h", value: "v" } },
  deleteSchedule: { right: writes, query: "?name=a" },
  listSchedules: { right: reads },
  series: { right: reads, query: "?name=app/k&name=app/l" },
  addToSeries: { right: writes, body: { values: [{ name: own, value: 1 }] } },
  deleteSeries: { right: writes, query: prefix },
  seriesLevels: { right: null },
  lengthenSeries: { right: admin, body: { levels: { "10s": "7d" } } },
  createStream: { right: writes, body: ["v"] },
  appendStream: { right: writes, body: ["v"] },
  readStream: { right: reads },
  deleteStream: { right: writes },
  deleteStreams: { right: writes, query: prefix },
  listStreams: { right: reads, query: prefix },
  listAppends: { right: reads, query: `?name=${own}` },
  indexes: { right: null },
  createIndex: { right: admin, query: `${prefix}&fields=new` },
  deleteIndex: { right: admin, query: `${prefix}&fields=new` },
  indexRows: { right: reads, query: `${prefix}&fields=a` },
  olderStates: { right: reads, query: `${prefix}&version=2&since=0` },
  query: { right: reads, query: prefix, body: { where: { a: 1 } } },
  denoMetadata: { right: null, body: { supportedVersions: [3] } },
  namedDenoMetadata: { right: null, body: { supportedVersions: [3] } },
  denoRead: { right: { read: ["deno/"] } },
  denoWrite: { right: { write: ["deno/"] } },
  denoWriteBatch: { right: { write: ["deno/"] } },
  denoExists: { right: { read: ["deno/"] } },
  denoWatch: { right: { watch: ["deno/"] } },
  status: { right: null },
  shardMap: { right: null },
  members: { right: monitor },
  nodes: { right: monitor },
  addMember: { right: admin, headers: based, body: { id: 4, ...member } },
  replaceMember: { right: admin, headers: based, body: member },
  updateMember: { right: admin, headers: based, body: member },
  removeMember: { right: admin, headers: based },
  promoteMember: { right: admin, headers: based },
  keyspaces: { right: null },
  keyspace: { right: monitor },
  createKeyspace: { right: admin, body: { name: "mail" } },
  setKeyspace: { right: admin, body: { replicas: 1 } },
  deleteKeyspace: { right: admin, query: "?confirm=mail" },
  keyspaceHealth: { right: monitor },
  rebalance: { right: admin, body: { dryRun: true } },
  moves: { right: monitor },
  drainMember: { right: admin },
  undrainMember: { right: admin },
  cancelMoves: { right: admin, query: "?all" },
  repair: { right: monitor },
  setRepair: { right: admin, body: { after: "10m" } },
  endRepair: { right: admin },
  beginMaintenance: { right: admin },
  endMaintenance: { right: admin },
  trace: { right: { read: [""] } },
  transfer: { right: admin, body: { to: 2 } },
  compact: { right: admin, body: { revision: 1 } },
  backup: { right: admin },
  uploadBackup: { right: admin, query: "?upload=u&offset=0" },
  restoreKeyspace: { right: admin, body: { fromNode: 1 } },
  resumeDates: { right: admin },
  tokens: { right: admin },
  createToken: { right: admin, body: { name: "new", rights: { monitor: true } } },
  ownToken: { right: null },
  revokeToken: { right: admin },
  log: { right: readsAll, query: "?after=0&term=0" },
  logCopy: { right: readsAll },
  reportStandby: { right: readsAll, query: "?name=s&paused=true" },
  followers: { right: monitor },
  changeFollower: { right: admin },
  standby: { right: monitor },
  limitStandby: { right: admin, body: { bytes: 1e6 } },
  promoteStandby: { right: admin },
  changeStandby: { right: admin },
  console: { right: "free" },
  live: { right: "free" },
  ready: { right: "free" },
  memberReady: { right: "free" },
  safeToStop: { right: "free" },
  safeToStopHost: { right: "free" },
  safeToStopZone: { right: "free" },
  version: { right: "free" },
  metrics: { right: monitor },
  describe: { right: null },
};

/** Throws if an operation that is new in the document has no request here. */
export function requestOf(operationId: string): ValidRequest {
  const asked = requests[operationId.replace(/Head$/, "")];
  if (asked === undefined)
    throw new Error(`${operationId} is not in the table: which right does it need?`);
  return asked;
}

export const requestIds: readonly string[] = Object.keys(requests);

/** A path that the template stands for. */
export const examplePathOf = (template: string): string =>
  template
    .replace("{kind}/{id}/{method}", `${own}/add`)
    .replace("{kind}", "app")
    .replace("{method}", "add")
    .replace("{base}", "app")
    .replace("/app/{key}", "/app/k")
    .replace("{key}", own)
    .replace("{folder}", "app")
    .replace("/keyspaces/{name}", "/keyspaces/mail")
    .replace("{name}", "app/lock")
    .replace("{queue}", "app%2Fmail")
    .replace("{token}", "00000000000001-a")
    .replace("{standby}", "standby-1")
    .replace("{action}", "suspend")
    .replace("/tokens/{id}", "/tokens/000000000000")
    .replace("{revision}", "2")
    .replace("{id}", "2");
