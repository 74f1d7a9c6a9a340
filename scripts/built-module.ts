/** Writes a module that the program imports. */

import { existsSync, readFileSync, renameSync, writeFileSync } from "node:fs";

/** Another process may read the module now, so it is replaced as a whole, and only if it differs. */
export function writeModule(path: string, text: string): void {
  if (existsSync(path) && readFileSync(path, "utf8") === text) return;
  const temporary = `${path}.${process.pid}`;
  writeFileSync(temporary, text);
  renameSync(temporary, path);
}
