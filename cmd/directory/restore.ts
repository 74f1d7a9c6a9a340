/** `kv restore`: creates the data directories of a new cluster. All nodes get the data of the backup. */

import { counted } from "../../server/store/format/counted.ts";
import { createWriteStream } from "node:fs";
import { join, resolve } from "node:path";
import { pipeline } from "node:stream/promises";
import { TokenTable, tokenQueue } from "../../server/api/access/token-table.ts";
import { transactionOf, type TransactionCommand } from "../../server/state/commands/transaction.ts";
import { clusterIdOf, type PlannedMember } from "../../server/replica/members/formation.ts";
import { refuseNewerFeatures } from "../../server/replica/members/features.ts";
import { must } from "../../server/raft/assert.ts";
import { featuresForMembers } from "../../server/state/keys/known-features.ts";
import { configuration, type Configuration, type Member } from "../../server/raft/configuration.ts";
import { BackupReader } from "../../storage/snapshots/backup-file.ts";
import type { Disk } from "../../storage/disk/disk.ts";
import { restoreGroup } from "../../storage/directory/group-making.ts";
import { writeIdentity, type Identity } from "../../storage/directory/identity.ts";
import { StateDamaged } from "../../storage/tables/state-damaged.ts";
import { isOnNetwork } from "../../node/config/node-config.ts";
import { exitCodes, StartError, type Report } from "../../node/process/exit.ts";
import { whyNoDatabase } from "./file-access.ts";
import {
  createDirectory,
  drawIncarnation,
  inDirectory,
} from "../../node/directory/node-directory.ts";
import { groupIn, type DiskPlace } from "../../node/directory/group-directory.ts";
import { pausesForSignals, cleanOnSignal } from "../process/interruption.ts";
import { withTemporaryFile } from "../process/temporary-file.ts";
import { systemClock } from "../../node/process/system.ts";

export interface RestoreOptions {
  readonly file: string;
  readonly dataDir: string;
  readonly plan: readonly PlannedMember[];
  /** Whether the access tokens of the backup are valid in the new cluster. */
  readonly keepsTokens: boolean;
}

export async function restore(options: RestoreOptions): Promise<Report> {
  const { dataDir, plan, keepsTokens } = options;
  const file = resolve(options.file);
  return inDirectory(dataDir, async (place) => {
    const { disk, path } = place;
    for (const { id } of plan) requireEmpty(disk, join(path, `node-${id}`));
    const backup = opened(place, file);
    try {
      refuseNewerFeatures(configurationOf(backup));
      const rowCount = fromBackup(file, () => backup.verify());
      const members: Member[] = plan.map(({ id, raft, http }) => {
        return { id, role: "voter", raft, http, incarnation: drawIncarnation() };
      });
      const clusterId = clusterIdOf(members);
      const wallMs = systemClock.wallMs();
      const tokens = new RestoredTokens(keepsTokens);
      const before = configurationOf(backup).members;
      const asksForTokens = (): boolean =>
        isOnNetwork(plan) && !(tokens.wasOpen && isOnNetwork(before));
      await makeAll({ ...place, backup, members, clusterId, wallMs, tokens, asksForTokens });
      const { appliedIndex } = backup.head.applied;
      const places = members.map(({ id }) => `${path}/node-${id}`);
      const lines = [
        `new cluster ${clusterId} with ${counted(rowCount, "row", "rows")} as of entry ${appliedIndex}: ${places.join(", ")}`,
        "to use several machines, copy each directory to the machine of its node",
        ...tokens.lines,
      ];
      return { lines, code: exitCodes.done };
    } finally {
      backup.close();
    }
  });
}

const configurationOf = ({ head }: BackupReader): Configuration =>
  must(head.applied.configuration, "a backup has members");

interface Making extends DiskPlace {
  readonly backup: BackupReader;
  readonly members: readonly Member[];
  readonly clusterId: string;
  /** Equal for all nodes, because the first index of their logs depends on it. */
  readonly wallMs: number;
  readonly tokens: RestoredTokens;
  /**
   * Whether the new cluster asks for tokens before there is one, as each new cluster on a network does. Only a cluster that
   * was open on a network before stays so. Known when the state of a node is there.
   */
  readonly asksForTokens: () => boolean;
}

/** Removes the tokens from the new state, or says that it has some. */
class RestoredTokens {
  readonly #isKept: boolean;
  #count = 0;
  #wasOpen = true;

  constructor(isKept: boolean) {
    this.#isKept = isKept;
  }

  /** Whether the cluster of the backup let in requests without a token. */
  get wasOpen(): boolean {
    return this.#wasOpen;
  }

  changes(machine: Parameters<TokenTable["load"]>[0]): TransactionCommand[] {
    const table = new TokenTable();
    table.load(machine);
    this.#count = [...table.all].length;
    this.#wasOpen = table.count === 0;
    if (this.#isKept) return [];
    return [...table.places].map(([id, token]) =>
      transactionOf([], { op: "leave", key: tokenQueue(id), token }),
    );
  }

  get lines(): string[] {
    if (this.#count === 0) return [];
    const tokens = counted(this.#count, "token", "tokens");
    return [
      this.#isKept
        ? `the backup has ${tokens}, also if revoked since; --no-tokens leaves them out`
        : `without the ${tokens} of the backup`,
    ];
  }
}

/** Creates all directories under a temporary name, so that a failure or a signal leaves nothing behind. */
async function makeAll(making: Making): Promise<void> {
  const { disk, path, members } = making;
  const temporary = temporaryIn(path);
  const isNew = !disk.exists(path);
  const clean = (): void => {
    if (disk.exists(temporary)) disk.remove(temporary);
    if (isNew && disk.exists(path) && disk.list(path).length === 0) disk.remove(path);
  };
  if (disk.exists(temporary)) disk.remove(temporary);
  const keep = cleanOnSignal(clean);
  const pause = pausesForSignals();
  try {
    createDirectory(disk, temporary);
    for (const member of members) await makeNode(making, member, pause);
    for (const { id } of members) disk.rename(`${temporary}/node-${id}`, `${path}/node-${id}`);
    disk.remove(temporary);
    disk.syncDirectory(path);
  } catch (error) {
    clean();
    throw error;
  } finally {
    keep();
  }
}

/** If a process was killed, the next restore removes this directory. */
const temporaryIn = (path: string): string => `${path}/.restoring`;

async function makeNode(
  making: Making,
  { id, incarnation }: Member,
  pause: () => Promise<void>,
): Promise<void> {
  const path = `${temporaryIn(making.path)}/node-${id}`;
  const { disk, backup, members, clusterId, wallMs, tokens, asksForTokens } = making;
  const identity: Identity = { nodeId: id, incarnation, clusterId, members };
  disk.makeDirectory(path);
  const work = restoreGroup(
    {
      ...groupIn({ ...making, path }, identity),
      members: configuration(members, {
        features: [
          ...(configurationOf(backup).features ?? []),
          ...featuresForMembers(members.length),
        ],
      }),
      wallMs,
      changes: (machine) => tokens.changes(machine),
    },
    backup,
  );
  for (const _ of work) await pause();
  disk.syncDirectory(path);
  const access = asksForTokens() ? ({ asksForTokens: true } as const) : {};
  writeIdentity(disk, path, { ...identity, ...access });
}

function requireEmpty(disk: Disk, path: string): void {
  if (!disk.exists(path) || disk.list(path).length === 0) return;
  throw new StartError(`${path} is not empty; use another --data-dir, or delete it`);
}

function opened({ disk, driver }: DiskPlace, file: string): BackupReader {
  if (!disk.exists(file)) throw new StartError(`${file} does not exist; use the path of a backup`);
  const reason = whyNoDatabase(file);
  if (reason !== null) throw new StartError(`${file} cannot be restored: ${reason}`);
  return fromBackup(file, () => BackupReader.open(driver, file));
}

/** Returns what `read` returns. Throws a `StartError` if the backup is damaged. */
function fromBackup<T>(file: string, read: () => T): T {
  try {
    return read();
  } catch (error) {
    if (!(error instanceof StateDamaged)) throw error;
    throw new StartError(`${file} cannot be restored: ${error.detail}`);
  }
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
