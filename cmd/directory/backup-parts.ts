/** A backup file as the commands read it: one SQLite database, or a tar file with a part for each group. */

import { createReadStream, createWriteStream, statSync } from "node:fs";
import { dirname } from "node:path";
import { pipeline } from "node:stream/promises";
import type { DiskPlace } from "../../node/directory/group-directory.ts";
import { StartError } from "../../node/process/exit.ts";
import { printStderr } from "../../node/process/output.ts";
import { defaultKeyspace } from "../../server/state/catalog/catalog.ts";
import {
  tarStart,
  inconsistencyOf,
  nameOfPart,
  readTar,
  type TarLayout,
  type BackupPart,
} from "../../storage/snapshots/backup-tar.ts";
import { BackupReader, type BackupHead } from "../../storage/snapshots/backup-file.ts";
import { StateDamaged } from "../../storage/tables/state-damaged.ts";
import { fileStartOf, sqliteStart } from "../process/file-start.ts";
import { withTemporaryFile } from "../process/temporary-file.ts";
import { isNoRoom } from "../../storage/disk/no-room.ts";

interface BackupPlace extends DiskPlace {
  /** The directory in which the parts of a tar file are unpacked. Default: `TMPDIR`. */
  readonly unpackIn?: string | undefined;
}

export class BackupParts {
  /** Null if the file is one database. */
  readonly tar: TarLayout | null;
  /** A database is one part, which counts as that of the keyspace `default`. */
  readonly parts: readonly BackupPart[];
  readonly #place: BackupPlace;

  /** `path` is the file. Throws `StateDamaged`. */
  constructor(place: BackupPlace) {
    const { path } = place;
    this.#place = place;
    this.tar = fileStartOf(path) === tarStart ? tarAt(place) : null;
    const whole = { keyspace: defaultKeyspace, shard: 0, offset: 0, bytes: statSync(path).size };
    this.parts = this.tar?.parts ?? [whole];
  }

  /** Prints a warning for each keyspace that may be no consistent cut. */
  warnOfCuts(): void {
    for (const name of this.tar?.contents.inconsistent ?? [])
      printStderr(`kv: warning: ${inconsistencyOf(name)}`);
  }

  /** Throws a `StartError` if a keyspace may be no consistent cut. `only` selects one keyspace. */
  refuseCuts(only?: string): void {
    const { inconsistent = [] } = this.tar?.contents ?? {};
    const names = inconsistent.filter((name) => name === (only ?? name));
    if (names.length === 0) return;
    throw new StartError(
      `the backup of keyspace ${names.join(", ")} may be no consistent cut, so messages and jobs between objects of two shards may be lost or count twice; ` +
        "to restore it nevertheless, add --accept-loss",
    );
  }

  /** Calls `run` with a part, after every page and row of it is verified, and `inspect` before that. Throws `StateDamaged`. */
  read<T>(
    part: BackupPart,
    run: (backup: BackupReader, rowCount: number) => T | Promise<T>,
    inspect?: (backup: BackupReader) => void,
  ): Promise<T> {
    return this.#open(part, (backup) => {
      this.#naming(part, () => inspect?.(backup));
      return run(
        backup,
        this.#naming(part, () => backup.verify()),
      );
    });
  }

  /** Does not verify the rows. Throws `StateDamaged`. */
  headOf(part: BackupPart): Promise<BackupHead> {
    return this.#open(part, ({ head }) => head);
  }

  #open<T>(part: BackupPart, run: (backup: BackupReader) => T | Promise<T>): Promise<T> {
    const { driver, path, unpackIn } = this.#place;
    const readFile = async (file: string): Promise<T> => {
      const madeMs = this.tar?.contents.createdMs;
      using backup = this.#naming(part, () => BackupReader.open(driver, file, madeMs));
      return await run(backup);
    };
    if (this.tar === null) return readFile(path);
    return withTemporaryFile(async (file) => {
      await this.#unpack(part, file);
      return readFile(file);
    }, unpackIn);
  }

  /** The bytes of a part, in pieces of at most `pieceBytes`. */
  bytesOf({ offset, bytes }: BackupPart, pieceBytes = 1 << 20): AsyncIterable<Uint8Array> {
    const range = { start: offset, end: offset + Math.max(1, bytes) - 1 };
    return createReadStream(this.#place.path, { ...range, highWaterMark: pieceBytes });
  }

  async #unpack(part: BackupPart, file: string): Promise<void> {
    try {
      await pipeline(this.bytesOf(part), createWriteStream(file));
    } catch (error) {
      if (!isNoRoom(error)) throw error;
      const size = `${Math.ceil(part.bytes / 1e6)} MB`;
      const advice = this.#place.unpackIn === undefined ? "set TMPDIR to" : "use";
      throw new StartError(
        `${dirname(dirname(file))} has no room to unpack ${nameOfPart(part)} (${size}); ` +
          `${advice} a directory with more space`,
      );
    }
  }

  /** Adds the name of the part to the damage that `read` finds. */
  #naming<T>(part: BackupPart, read: () => T): T {
    try {
      return read();
    } catch (error) {
      if (this.tar === null || !(error instanceof StateDamaged)) throw error;
      throw new StateDamaged(this.#place.path, `in ${nameOfPart(part)}, ${error.detail}`);
    }
  }
}

function tarAt({ disk, path }: DiskPlace): TarLayout {
  using file = disk.open(path, "read");
  return readTar(file);
}

/** Calls `run` with the backup at `path`, which a user has named. Throws a `StartError` if it is damaged or no backup. */
export async function restoringFrom<T>(
  place: DiskPlace,
  run: (backup: BackupParts) => Promise<T>,
): Promise<T> {
  const { disk, path } = place;
  if (!disk.exists(path)) throw new StartError(`${path} does not exist; use the path of a backup`);
  const reason = whyNoDatabase(path);
  if (reason !== null) throw new StartError(`${path} cannot be restored: ${reason}`);
  try {
    return await run(new BackupParts(place));
  } catch (error) {
    if (!(error instanceof StateDamaged)) throw error;
    throw new StartError(`${path} cannot be restored: ${error.detail}`);
  }
}

/** Compressed formats: the first bytes, the name, and the command that unpacks them. */
const compressed: readonly (readonly [start: string, format: string, unpack: string])[] = [
  ["1f8b", "gzip", "gunzip"],
  ["28b52ffd", "zstd", "unzstd"],
  ["fd377a585a00", "xz", "unxz"],
  ["425a68", "bzip2", "bunzip2"],
  ["504b0304", "zip", "unzip"],
];

const ageStart = Buffer.from("age-encryption").toString("hex");

/**
 * Explains why a file cannot be a backup, if the error of SQLite is not clear.
 * Returns the reason why a file cannot be a backup, from its first bytes. Null if it is an SQLite database or a tar file.
 */
export function whyNoDatabase(path: string): string | null {
  if (statSync(path).isDirectory()) return "it is a directory; name the file of a backup";
  const start = fileStartOf(path);
  const [, format, unpack] = compressed.find(([bytes]) => start.startsWith(bytes)) ?? [];
  if (format !== undefined)
    return `it is compressed with ${format}; unpack it first: ${unpack} ${path}`;
  if (start.startsWith(ageStart))
    return "it is encrypted; open it first, with age --decrypt --identity KEY";
  return start === sqliteStart || start === tarStart
    ? null
    : "it is not an SQLite database, and therefore not a backup of kv";
}
