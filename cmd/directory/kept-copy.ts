/** `kv standby save`: writes a kept copy of a standby into a backup of one shard. The standby may run meanwhile. */

import { chmodSync } from "node:fs";
import { basename, dirname } from "node:path";
import { groupIn, type DiskPlace } from "../../node/directory/group-directory.ts";
import { inDirectory } from "../../node/directory/node-directory.ts";
import { StartError } from "../../node/process/exit.ts";
import { abandonFiles, applyRest, openAlone } from "../../storage/directory/group-making.ts";
import { groupOfKeptName, readOrigin } from "../../storage/directory/kept-copy-files.ts";
import { readReplica } from "../../storage/directory/replica-directories.ts";
import { BackupWriter } from "../../storage/snapshots/backup-file.ts";
import { SqliteError } from "../../storage/sqlite/port.ts";
import { StateDamaged } from "../../storage/tables/state-damaged.ts";
import { pausesForSignals } from "../process/interruption.ts";
import { toBackupFile } from "./backup.ts";

const sliceBytes = 1 << 20;

/** Returns the line that describes the file. */
export function saveKeptCopy(directory: string, file: string): Promise<string> {
  return inDirectory(directory, async (place) => {
    const { lines } = await toBackupFile({ file, keyspaces: [], replaces: null }, (temporary) =>
      writeBackup(place, temporary).catch((error: unknown) => {
        if (!(error instanceof StateDamaged || error instanceof SqliteError)) throw error;
        throw new StartError(`${place.path} cannot be read: ${error.detail}`);
      }),
    );
    return lines.join("\n");
  });
}

async function writeBackup(place: DiskPlace, file: string): Promise<void> {
  const { disk, driver, path } = place;
  const group = groupOfKeptName(basename(path));
  if (group === null || !disk.exists(path)) {
    throw new StartError(
      `${path} is not a kept copy; use a directory kept-group-N that kv health names on the standby`,
    );
  }
  const identity = readReplica(disk, path, undefined);
  if (identity.kind === "damaged" || identity.clusterId === null)
    throw new StateDamaged(path, "its file identity is missing or damaged");
  const options = { ...groupIn(place, identity, group), directory: path };
  const files = openAlone(options);
  try {
    if (files.note.current.state !== null)
      throw new StateDamaged(path, "its repair was not complete");
    // A standby gets only committed entries.
    for (const _ of applyRest(options, files));
    const view = files.machine.prepareSnapshot();
    if (typeof view === "string")
      throw new StartError(`${path} cannot be read now (${view}); free space on its disk`);
    const { layout } = readOrigin(disk, path) ?? {};
    const { applied, digest } = view;
    const head = { clusterId: identity.clusterId, applied, digest, ...(layout && { layout }) };
    const writer = new BackupWriter({ driver, path: file, view, head });
    chmodSync(file, 0o600);
    const pause = pausesForSignals();
    let result = writer.runSlice(sliceBytes);
    for (; result === "more"; result = writer.runSlice(sliceBytes)) await pause();
    if (result !== "done")
      throw new StartError(`${dirname(dirname(file))} is full; use another path`);
    const written = disk.open(file, "readWrite");
    written.sync();
    written.close();
  } finally {
    abandonFiles(files);
  }
}
