/** Explains why a file cannot be a backup, if the error of SQLite is not clear. */

import { statSync } from "node:fs";
import { archiveStart } from "../../storage/snapshots/backup-archive.ts";
import { fileStartOf, sqliteStart } from "../process/file-start.ts";

/** Compressed formats: the first bytes, the name, and the command that unpacks them. */
const compressed: readonly (readonly [start: string, format: string, unpack: string])[] = [
  ["1f8b", "gzip", "gunzip"],
  ["28b52ffd", "zstd", "unzstd"],
  ["fd377a585a00", "xz", "unxz"],
  ["425a68", "bzip2", "bunzip2"],
  ["504b0304", "zip", "unzip"],
];

/** Returns the reason why a file cannot be a backup, from its first bytes. Null if it is an SQLite database or an archive. */
export function whyNoDatabase(path: string): string | null {
  if (statSync(path).isDirectory()) return "it is a directory; name the file of a backup";
  const start = fileStartOf(path);
  const [, format, unpack] = compressed.find(([bytes]) => start.startsWith(bytes)) ?? [];
  if (format !== undefined)
    return `it is compressed with ${format}; unpack it first: ${unpack} ${path}`;
  return start === sqliteStart || start === archiveStart
    ? null
    : "it is not an SQLite database, and therefore not a backup of kv";
}
