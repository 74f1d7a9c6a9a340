/** The data of the cluster that `kv restore` makes: the parts of a backup file, or the states that it has rebuilt from an archive. */

import { defaultKeyspace, type Catalog } from "../../server/state/catalog/catalog.ts";
import type { GroupSource, StateFileSource } from "../../storage/directory/group-making.ts";
import type { TarKeyspace } from "../../storage/snapshots/backup-tar.ts";
import type { BackupHead, BackupReader } from "../../storage/snapshots/backup-file.ts";
import { must } from "../../server/base/assert.ts";
import { pausesForSignals } from "../process/interruption.ts";
import type { BackupParts } from "./backup-parts.ts";

/** The verified state of one group. */
export interface RestoredGroup {
  readonly head: BackupHead;
  readonly rowCount: number;
  /** The catalog in the state of group 0. */
  catalog(): Catalog;
  /** The data for one node. The last node may use it up. */
  sourceFor(node: { readonly isLast: boolean }): GroupSource | StateFileSource;
}

export interface RestoreSource {
  readonly hasDefault: boolean;
  /** The other keyspaces. */
  readonly keyspaces: readonly TarKeyspace[];
  /** The line for a keyspace of the catalog that the source lacks. It says how to fill the keyspace. */
  missingText(keyspace: string): string;
  /** Call it once for each shard. The group can be used while `use` runs. */
  read<T>(keyspace: string, shard: number, use: (group: RestoredGroup) => Promise<T>): Promise<T>;
  /** Long work awaits it regularly, so that the process handles signals. It may show the text. */
  readonly progress: (text: string) => Promise<void>;
}

/** `inspect` gets each part before it is verified. */
export const sourceOfBackup = (
  file: BackupParts,
  inspect?: (backup: BackupReader) => void,
): RestoreSource => ({
  hasDefault: file.parts.some(({ keyspace }) => keyspace === defaultKeyspace),
  keyspaces: file.tar?.contents.keyspaces ?? [],
  missingText: (name) =>
    `keyspace ${name} is not in the backup, and is missing until kv keyspace restore ${name} --file BACKUP`,
  read(keyspace, shard, use) {
    const part = file.parts.find((each) => each.keyspace === keyspace && each.shard === shard);
    return file.read(
      must(part, "the backup has each shard"),
      (backup, rowCount) =>
        use({
          head: backup.head,
          rowCount,
          catalog: () => backup.catalog(),
          sourceFor: () => backup,
        }),
      inspect,
    );
  },
  progress: pausesForSignals(),
});
