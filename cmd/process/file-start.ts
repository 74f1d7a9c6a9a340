/** The first bytes of a file, which tell its format. */

import { closeSync, openSync, readSync } from "node:fs";

export const sqliteStart = Buffer.from("SQLite format 3\0").toString("hex");

/** The first 16 bytes of a file, in hexadecimal digits. */
export function fileStartOf(path: string): string {
  const bytes = Buffer.alloc(sqliteStart.length / 2);
  const descriptor = openSync(path, "r");
  try {
    return bytes.subarray(0, readSync(descriptor, bytes)).toString("hex");
  } finally {
    closeSync(descriptor);
  }
}
