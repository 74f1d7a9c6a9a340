/** `kv check`: verifies the files of stopped nodes, and says how to repair damage. It changes nothing. */

import { counted } from "../../server/store/format/counted.ts";
import { join } from "node:path";
import { configuration, hasOtherVoter } from "../../server/raft/configuration.ts";
import { DirectoryLock } from "../../storage/directory/directory-lock.ts";
import {
  checkGroup,
  type Finding,
  type FoundLog,
  type GroupCheck,
  type GroupCheckOptions,
} from "../../storage/directory/group-check.ts";
import { readIdentity } from "../../storage/directory/identity.ts";
import { checkHistoryFiles } from "../../storage/history/history-check.ts";
import { SqliteError, type SqliteDriver } from "../../storage/sqlite/port.ts";
import { compareNodes, type ComparedNode } from "./comparison.ts";
import { exitCodes, StartError, type Report } from "../../node/process/exit.ts";
import { adviceAlone, adviceToStartEmpty } from "../../node/directory/directory-errors.ts";
import {
  adviceForReplica,
  groupDirectory,
  readReplica,
  replicaGroupsIn,
} from "../../storage/directory/replica-directories.ts";
import { groupIn, type DiskPlace } from "../../node/directory/group-directory.ts";
import { inDirectory } from "../../node/directory/node-directory.ts";

/** Checks every `node-N` in `dataDir`, or `dataDir` itself if it is the directory of a node. */
export async function check(dataDir: string): Promise<Report> {
  return inDirectory(dataDir, async ({ disk, driver, path }) => {
    if (!disk.exists(path)) throw new StartError(`${path} does not exist; see --data-dir`);
    const names = disk.list(path);
    const nodes = names.filter((name) => /^node-\d+$/.test(name)).map((name) => join(path, name));
    if (nodes.length === 0 && /\/group-[1-9]\d*$/.test(path) && names.includes("identity"))
      throw new StartError(`${path} is one replica; check the directory of its node`);
    if (nodes.length === 0 && !names.includes("identity")) {
      throw new StartError(`${path} does not contain the files of a node; see --data-dir`);
    }
    const lines: string[] = [];
    const whole: ComparedNode[] = [];
    using locks = new DisposableStack();
    let isWhole = true;
    for (const node of nodes.length > 0 ? nodes : [path]) {
      const findings = await checkNode({ disk, driver, path: node }, { lines, whole, locks });
      if (findings > 0) isWhole = false;
    }
    const compared = compareNodes(whole);
    lines.push(...compared.lines);
    return { lines, code: isWhole && compared.isEqual ? exitCodes.done : exitCodes.refused };
  });
}

interface Progress {
  readonly lines: string[];
  /** Undamaged groups, whose data is compared afterwards. */
  readonly whole: ComparedNode[];
  /** The locks are held until all nodes are compared. */
  readonly locks: DisposableStack;
}

/** Returns the number of findings. */
async function checkNode(place: DiskPlace, progress: Progress): Promise<number> {
  const { lines, locks } = progress;
  const { disk, driver, path } = place;
  // A missing lock file is not created.
  const lock = disk.exists(`${path}/lock`) ? lockOf(driver, path) : undefined;
  if (lock === null) {
    lines.push(`${path}: in use by a running node; stop the node and check again`);
    return 1;
  }
  locks.use(lock);
  const findings = checkFirstGroup(place, progress);
  return replicaGroupsIn(disk, path).reduce(
    (sum, group) => sum + checkReplica(place, group, progress),
    findings,
  );
}

/** Checks the identity of the node, and group 0. Returns the number of findings. */
function checkFirstGroup(place: DiskPlace, { lines, whole }: Progress): number {
  const { disk, path } = place;
  const found = readIdentity(disk, path);
  if (found.kind === "none" && !disk.exists(groupDirectory(path))) {
    const hasReplicas = replicaGroupsIn(disk, path).length > 0;
    lines.push(`${path}: empty${hasReplicas ? ", except for replicas of keyspaces" : ""}`);
    return 0;
  }
  if (found.kind !== "found") {
    const detail = found.kind === "none" ? "it is missing, although there is a log" : found.detail;
    lines.push(advised({ path: `${path}/identity`, detail, isRepairedAtStart: false }, true));
    return 1;
  }
  const { identity } = found;
  if (identity.clusterId === null) {
    lines.push(`${path}: no damage; the node has not joined a cluster yet`);
    return 0;
  }
  const options = groupIn(place, identity);
  const checked = checkGroup(options);
  const members = checked.configuration ?? configuration(identity.members);
  const hasPeers = hasOtherVoter(members, identity.nodeId);
  for (const finding of checked.findings) lines.push(advised(finding, hasPeers));
  const ofHistory = historyLines(options, checked);
  lines.push(...ofHistory);
  if (checked.findings.length === 0) {
    const { clusterId } = identity;
    const { state } = checked;
    if (ofHistory.length === 0) lines.push(`${path}: no damage: ${summary(checked)}`);
    if (state) whole.push({ path, clusterId, state, group: options });
  }
  return checked.findings.length + ofHistory.length;
}

/** Returns the number of findings. */
function checkReplica(place: DiskPlace, group: number, { lines, whole }: Progress): number {
  const { disk } = place;
  const path = groupDirectory(place.path, group);
  const owner = readIdentity(disk, place.path);
  const node = owner.kind === "found" ? owner.identity : null;
  const found = readReplica(disk, path, node?.nodeId);
  if (found.kind === "damaged") {
    lines.push(found.detail);
    return 1;
  }
  const { clusterId } = found;
  if (clusterId === null) {
    lines.push(`${path}: no damage; the replica has no data yet`);
    return 0;
  }
  const options = groupIn(place, found, group);
  const checked = checkGroup(options);
  const { findings, state } = checked;
  const isLeftOver = node !== null && node.clusterId !== null && node.clusterId !== clusterId;
  const members = checked.configuration ?? configuration(found.members);
  const hasPeers = !isLeftOver && hasOtherVoter(members, found.nodeId);
  for (const finding of findings) lines.push(advisedForReplica(finding, path, hasPeers));
  const ofHistory = historyLines(options, checked);
  lines.push(...ofHistory);
  if (findings.length > 0) return findings.length + ofHistory.length;
  const origin = isLeftOver ? `; it belongs to cluster ${clusterId}, see kv keyspace restore` : "";
  if (ofHistory.length === 0) lines.push(`${path}: no damage: ${summary(checked)}${origin}`);
  // A replica that has not received its first copy has nothing to compare.
  if (state && state.appliedIndex > 0) whole.push({ path, clusterId, state, group: options });
  return ofHistory.length;
}

/** One line for each damaged file of the history. A node without a usable state keeps no history, so it is not verified. */
function historyLines({ disk, directory }: GroupCheckOptions, { state }: GroupCheck): string[] {
  if (state === null) return [];
  return checkHistoryFiles(disk, `${directory}/history`, state.appliedIndex).map(
    ({ path, detail, lostThrough }) =>
      `${path}: ${detail}; the keys are not affected, but this node loses its history up to revision ${lostThrough}; ` +
      "start the node, which deletes that part when it finds the damage",
  );
}

function advisedForReplica(finding: Finding, replica: string, hasPeers: boolean): string {
  const { path, detail, isRepairedAtStart } = finding;
  if (isRepairedAtStart || (hasPeers && !path.endsWith("hard-state")))
    return advised(finding, hasPeers);
  const alone = "no other node has the data: restore a backup (kv keyspace restore)";
  return `${path}: ${detail}; ${hasPeers ? adviceForReplica(replica) : alone}`;
}

/** Null if a node is running. Undefined if the directory is read-only: it is then checked without a lock. */
function lockOf(driver: SqliteDriver, path: string): DirectoryLock | null | undefined {
  try {
    return DirectoryLock.acquire(driver, path);
  } catch (error) {
    // SQLite has found no lock, but could not delete the `lock-wal` of a copy or of a killed program.
    if (error instanceof SqliteError && error.code === "SQLITE_IOERR_DELETE") return undefined;
    const isForbidden = error instanceof SqliteError && error.code.startsWith("SQLITE_READONLY");
    if (!isForbidden) throw error;
    return DirectoryLock.isHeld(driver, path) ? null : undefined;
  }
}

export function summary({ term, state, log }: GroupCheck): string {
  const parts: string[] = [];
  if (state) parts.push(counted(state.rowCount, "row", "rows"), `applied ${state.appliedIndex}`);
  if (log) parts.push(inLog(log));
  if (term !== null) parts.push(`term ${term}`);
  return parts.join(", ");
}

function inLog({ firstIndex, lastIndex, lastTerm }: FoundLog): string {
  if (lastIndex < firstIndex) return `log empty after ${lastIndex} of term ${lastTerm}`;
  return `log ${firstIndex} to ${lastIndex} of term ${lastTerm}`;
}

/** One line: what is wrong, and how to repair it. */
export function advised({ path, detail, isRepairedAtStart }: Finding, hasPeers: boolean): string {
  return `${path}: ${detail}; ${adviceFor(path, isRepairedAtStart, hasPeers)}`;
}

function adviceFor(path: string, isRepairedAtStart: boolean, hasPeers: boolean): string {
  if (isRepairedAtStart) return "start the node, which repairs it";
  if (!hasPeers) return `no other node has the data: ${adviceAlone(path)}`;
  if (/(?:identity|hard-state)$/.test(path)) return adviceToStartEmpty(path);
  return "start the node while the others run; they send it the lost data";
}
