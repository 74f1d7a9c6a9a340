/** Files in which the system describes a process, such as those in /proc. */

import { readFileSync } from "node:fs";

/** Null if the system does not provide the file. */
export function readSystemFile(path: string): string | null {
  try {
    return readFileSync(path, "utf8");
  } catch {
    return null;
  }
}
