/**
 * The state machine of the catalog. Its one command writes rows of the catalog if none of them has changed. It is JSON:
 * `{"v": 1, "rows": [[name, revision, text], …]}`.
 */

import type { LogEntry } from "../../raft/entry.ts";
import { commandHeaderBytes } from "../commands/command-header.ts";
import type { CommandResult } from "../commands/command.ts";
import { NewerEntry } from "../features/newer-entry.ts";
import type { Rows } from "../rows/rows.ts";

/** The beginning of the keys of the catalog. The *name* of a row is the rest of its key. */
export const catalogPrefix = "\0catalog/";

/** `revision` is the one that the row must have, or 0 if it must be missing. `text` is a JSON object, or null to delete the row. */
export type CatalogWrite = readonly [name: string, revision: number, text: string | null];

const version = 1;
const utf8 = new TextEncoder();

export const encodeCatalogCommand = (rows: readonly CatalogWrite[]): Uint8Array =>
  utf8.encode(JSON.stringify({ v: version, rows }));

const isCatalogWrite = (row: unknown): row is CatalogWrite =>
  Array.isArray(row) &&
  typeof row[0] === "string" &&
  /^[\w/]{1,64}$/.test(row[0]) &&
  typeof row[1] === "number" &&
  (row[2] === null || (typeof row[2] === "string" && isJsonObject(row[2])));

/** Throws if the text is no JSON. */
const isJsonObject = (text: string): boolean => text.startsWith("{") && JSON.parse(text) !== null;

/** Reads the command that begins at `start`. "newer": only a later version knows it. */
export function decodeCatalogCommand(
  data: Uint8Array,
  start: number,
): readonly CatalogWrite[] | "newer" | "invalid" {
  try {
    const text = new TextDecoder("utf-8", { fatal: true }).decode(data.subarray(start));
    const { v, rows } = JSON.parse(text) as { readonly v: unknown; readonly rows: unknown };
    if (typeof v === "number" && v > version) return "newer";
    return v === version && Array.isArray(rows) && rows.every(isCatalogWrite) ? rows : "invalid";
  } catch {
    return "invalid";
  }
}

/** The result is that of a transaction without operations. Throws `NewerEntry` if only a later version knows the command. */
export function runCatalogCommand(rows: Rows, entry: LogEntry): CommandResult {
  const writes = decodeCatalogCommand(entry.data, commandHeaderBytes);
  if (writes === "newer") throw new NewerEntry(entry.index);
  if (writes === "invalid") {
    return { op: "refused", detail: "the command for the catalog is invalid; nothing was changed" };
  }
  rows.timeMs = entry.timeMs;
  const revisionOf = (name: string): number => rows.revisions(catalogPrefix + name)?.revision ?? 0;
  const succeeded = writes.every(([name, revision]) => revisionOf(name) === revision);
  for (const [name, , text] of succeeded ? writes : []) {
    const key = catalogPrefix + name;
    if (text === null) rows.remove(key);
    else rows.put({ key, value: utf8.encode(text), contentType: null }, entry.index);
  }
  return { op: "transaction", succeeded, results: [], revision: entry.index };
}
