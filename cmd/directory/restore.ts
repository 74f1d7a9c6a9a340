/** `kv restore`: creates the data directories of a new cluster. All nodes get group 0, and some get each keyspace. */

import { counted } from "../../server/store/format/counted.ts";
import { createWriteStream, writeFileSync } from "node:fs";
import { dirname, join, resolve } from "node:path";
import { pipeline } from "node:stream/promises";
import { deadlineLines, type ShardDeadlines } from "../../server/domains/keyspaces/held-dates.ts";
import { clusterIdOf, type PlannedMember } from "../../server/replica/members/formation.ts";
import { refuseNewerFeatures } from "../../server/replica/members/features.ts";
import { must } from "../../server/base/assert.ts";
import { configuration, type Member } from "../../server/raft/configuration.ts";
import { index, term } from "../../server/raft/entry.ts";
import { defaultKeyspace, emptyCatalog, type Catalog } from "../../server/state/catalog/catalog.ts";
import { featuresForMembers } from "../../server/state/features/known-features.ts";
import { shardOfBackup, type BackupReader } from "../../storage/snapshots/backup-file.ts";
import type { Disk } from "../../storage/disk/disk.ts";
import { restoreGroup, type GroupSource } from "../../storage/directory/group-making.ts";
import { writeIdentity, type Identity } from "../../storage/directory/identity.ts";
import { StateHash } from "../../storage/tables/state-hash.ts";
import { isOnNetwork } from "../../node/config/node-config.ts";
import { exitCodes, StartError, type Report } from "../../node/process/exit.ts";
import { restoringFrom } from "./backup-parts.ts";
import { sourceOfBackup, type RestoredGroup, type RestoreSource } from "./restore-source.ts";
import {
  makeReplicas,
  plannedCatalog,
  deadlineOptionsOf,
  type KeyspaceMaking,
} from "./restored-keyspaces.ts";
import { refuseTokensIn, RestoredTokens, type KeepsTokens } from "./restored-tokens.ts";
import {
  createDirectory,
  drawIncarnation,
  inDirectory,
} from "../../node/directory/node-directory.ts";
import { groupIn, type DiskPlace } from "../../node/directory/group-directory.ts";
import { cleanOnSignal } from "../process/interruption.ts";
import { withTemporaryFile } from "../process/temporary-file.ts";
import { systemClock } from "../../node/process/system.ts";

export interface RestoreOptions {
  readonly file: string;
  readonly dataDir: string;
  readonly plan: readonly PlannedMember[];
  /** Whether the access tokens of the backup are valid in the new cluster. */
  readonly keepsTokens: KeepsTokens;
  /** Whether times to live resume with the time that they had left, whatever the age of the data. Default: false. */
  readonly keepsTtls?: boolean;
  /** Whether a backup without a consistent cut, or an archive with a gap, is restored. Default: false. */
  readonly acceptsLoss?: boolean;
  /** Whether keys past their date stay until `kv dates resume`. Default: false. */
  readonly holdsDates?: boolean;
}

export const requireEmptyNodes = ({ dataDir, plan }: RestoreOptions): Promise<void> =>
  inDirectory(dataDir, async ({ disk, path }) => {
    for (const { id } of plan) requireEmpty(disk, join(path, `node-${id}`));
  });

export async function restore(options: RestoreOptions): Promise<Report> {
  await requireEmptyNodes(options);
  return inDirectory(options.dataDir, (place) =>
    restoringFrom({ ...place, path: resolve(options.file) }, (file) => {
      if (options.acceptsLoss !== true) file.refuseCuts();
      const inspect = (backup: BackupReader): void => {
        if (options.keepsTokens === undefined) refuseTokensIn(backup, "has", backup.head.madeMs);
      };
      return restoreFrom(options, (_, make) => make(sourceOfBackup(file, inspect)));
    }),
  );
}

/**
 * `provide` calls `make` with the data, and returns the lines for the user. It may put files below `directory`, which is on
 * the file system of the new nodes, and is removed afterwards.
 */
export function restoreFrom(
  options: RestoreOptions,
  provide: (
    directory: string,
    make: (source: RestoreSource) => Promise<string[]>,
  ) => Promise<string[]>,
): Promise<Report> {
  return inDirectory(options.dataDir, async (place) => {
    const lines = await staged({ ...place, plan: options.plan }, (temporary) =>
      provide(temporary, (source) => {
        const restoring = { ...options, ...place, temporary, source };
        if (!source.hasDefault) return makeCluster(restoring, null);
        return source.read(defaultKeyspace, 0, (first) => makeCluster(restoring, first));
      }),
    );
    return { lines, code: exitCodes.done };
  });
}

interface Restoring
  extends DiskPlace, Pick<RestoreOptions, "plan" | "keepsTokens" | "keepsTtls" | "holdsDates"> {
  /** The directories of the nodes are made here, and moved to `path` at the end. */
  readonly temporary: string;
  readonly source: RestoreSource;
}

/** `backup` is the state of group 0, or null if the source lacks it. Returns the lines for the user. */
async function makeCluster(restoring: Restoring, backup: RestoredGroup | null): Promise<string[]> {
  const { source, keepsTokens, path, plan } = restoring;
  if (backup?.head.layout !== undefined) {
    throw new StartError(
      `the backup has only shard ${shardOfBackup(backup.head)} of ${backup.head.layout.shards}; ` +
        "use a file of kv backup, or restore each shard into a running cluster with kv keyspace restore",
    );
  }
  const before = backup && must(backup.head.applied.configuration, "a backup has members");
  if (before) refuseNewerFeatures(before);
  const members: Member[] = plan.map(({ id, raft, http }) => {
    return { id, role: "voter", raft, http, incarnation: drawIncarnation() };
  });
  const cluster = { members, clusterId: clusterIdOf(members), wallMs: systemClock.wallMs() };
  const planned = plannedCatalog(backup?.catalog() ?? emptyCatalog, source.keyspaces, cluster);
  const tokens = new RestoredTokens(keepsTokens, { ...cluster, madeMs: backup?.head.madeMs });
  const asksForTokens = isOnNetwork(plan);
  const restored: ShardDeadlines[] = [];
  const noteDeadlines = (shard: ShardDeadlines): void => void restored.push(shard);
  const place = { ...restoring, ...cluster, noteDeadlines, path: restoring.temporary };
  const { catalog, lines: ofKeyspaces, ...needed } = await makeReplicas(place, planned);
  const features = [
    ...(before?.features ?? []),
    ...needed.features,
    ...featuresForMembers(plan.length),
  ];
  const making = { ...place, backup, catalog, features, tokens, asksForTokens };
  for (const member of members) await makeNode(making, member);
  // The file of an earlier restore may have the only token of its cluster.
  const isTaken = restoring.disk.exists(`${path}/admin.token`);
  const tokenFile = isTaken ? `admin-${cluster.clusterId}.token` : "admin.token";
  if (tokens.adminText !== null) {
    const file = `${restoring.temporary}/${tokenFile}`;
    writeFileSync(file, `${tokens.adminText}\n`, { mode: 0o600, flush: true });
  }
  const data = backup
    ? `with ${counted(backup.rowCount, "row", "rows")} as of entry ${backup.head.applied.appliedIndex}`
    : "without tokens and with an empty keyspace default, which the backup lacks";
  const places = members.map(({ id }) => `${path}/node-${id}`);
  return [
    `new cluster ${cluster.clusterId} ${data}: ${places.join(", ")}`,
    ...ofKeyspaces,
    ...deadlineLines(restored),
    ...(plan.length > advisedVotersMax ? [manyVotersLine(plan.length)] : []),
    "to use several machines, copy each directory to the machine of its node",
    ...tokens.lines(`${path}/${tokenFile}`),
  ];
}

const advisedVotersMax = 5;

const manyVotersLine = (count: number): string =>
  `warning: all ${count} nodes are voters, so each write to default waits for most of them; ` +
  "to avoid that, restore onto three or five nodes, add the others as learners (kv member add), and run kv rebalance";

const noRows = new StateHash(0, 0).toString();
const noData: GroupSource = {
  head: {
    applied: {
      appliedIndex: index(0),
      appliedTerm: term(1),
      appliedTimeMs: 0,
      configuration: null,
    },
    digest: { appliedIndex: index(0), stateHash: noRows, bookHash: noRows, entryChainHash: "0" },
  },
  batches: () => [],
};

interface Making extends KeyspaceMaking {
  readonly backup: RestoredGroup | null;
  readonly catalog: Catalog;
  readonly features: readonly string[];
  readonly tokens: RestoredTokens;
  /** Whether the new cluster asks for tokens before there is one, as each new cluster on a network does. */
  readonly asksForTokens: boolean;
}

/** Creates all directories under a temporary name, so that a failure or a signal leaves nothing behind. */
async function staged<T>(
  { disk, path, plan }: DiskPlace & Pick<RestoreOptions, "plan">,
  make: (temporary: string) => Promise<T>,
): Promise<T> {
  // If a process was killed, the next restore removes this directory.
  const temporary = `${path}/.restoring`;
  const missing: string[] = [];
  for (let above = path; !disk.exists(above); above = dirname(above)) missing.push(above);
  const clean = (): void => {
    if (disk.exists(temporary)) disk.remove(temporary);
    for (const each of missing)
      if (disk.exists(each) && disk.list(each).length === 0) disk.remove(each);
  };
  if (disk.exists(temporary)) disk.remove(temporary);
  const keep = cleanOnSignal(clean);
  try {
    createDirectory(disk, temporary);
    const made = await make(temporary);
    // A node may have been started meanwhile.
    for (const { id } of plan) requireEmpty(disk, `${path}/node-${id}`);
    for (const { id } of plan) disk.rename(`${temporary}/node-${id}`, `${path}/node-${id}`);
    for (const name of disk.list(temporary).filter((each) => each.endsWith(".token")))
      disk.rename(`${temporary}/${name}`, `${path}/${name}`);
    disk.remove(temporary);
    disk.syncDirectory(path);
    return made;
  } catch (error) {
    clean();
    throw error;
  } finally {
    keep();
  }
}

async function makeNode(making: Making, { id, incarnation }: Member): Promise<void> {
  const path = `${making.path}/node-${id}`;
  const { disk, source, members, clusterId, wallMs, catalog, features } = making;
  const { backup, tokens, asksForTokens } = making;
  const identity: Identity = { nodeId: id, incarnation, clusterId, members };
  const isLast = id === members.at(-1)?.id;
  disk.makeDirectory(path);
  const work = restoreGroup(
    {
      ...groupIn({ ...making, path }, identity),
      members: configuration(members, { features }),
      wallMs,
      catalog,
      ...deadlineOptionsOf(making, backup, { name: defaultKeyspace, isLast }),
      inspect: (machine) => tokens.inspect(machine),
      changes: (machine) => tokens.changes(machine),
    },
    backup?.sourceFor({ isLast }) ?? noData,
  );
  for (const _ of work) await source.progress(`creating group-0 of node-${id}`);
  disk.syncDirectory(path);
  const access = asksForTokens ? ({ asksForTokens: true } as const) : {};
  writeIdentity(disk, path, { ...identity, ...access });
}

function requireEmpty(disk: Disk, path: string): void {
  if (!disk.exists(path) || disk.list(path).length === 0) return;
  throw new StartError(
    `${path} is not empty; it may have newer data than the backup; use another --data-dir, or move it to another place`,
  );
}

/** Restores the backup from standard input. */
export function restoreInput(options: RestoreOptions): Promise<Report> {
  return withTemporaryFile(async (path) => {
    await pipeline(process.stdin, createWriteStream(path));
    return restore({ ...options, file: path }).catch((error: unknown) => {
      if (!(error instanceof StartError)) throw error;
      throw new StartError(error.message.replaceAll(path, "standard input"), error.exitCode);
    });
  });
}
