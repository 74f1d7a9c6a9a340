/** The declaration of `kv import`. `import.ts` runs it. */

import { connectionFlags, dataTargetOf, keyspaceFlags } from "../../node/config/endpoints.ts";
import { subcommand } from "../command-line/subcommand.ts";
import type { FlagValues } from "../../node/config/flag.ts";

export const importFlags = {
  format: {
    value: "FORMAT",
    help: "json or plain-json as it is written, csv, or dump for another store (default: recognized)",
  },
  encoding: {
    value: "NAME",
    help: "Such as windows-1252 (default: UTF-8, or as the byte order mark says)",
  },
  separator: {
    value: "CHARACTER",
    help: "Separator between the cells of CSV, such as ';' or tab (default: detected)",
  },
  key: { value: "NAME", help: "Column or field with the key (default: key)" },
  value: {
    value: "NAME",
    help: "Column or field with the value (default: value, or all others as JSON)",
  },
  columns: { value: "LIST", help: "Names of the columns if CSV has no header, such as key,value" },
  prefix: { value: "TEXT", help: "Put this text before each key" },
  "rename-queue": {
    value: "OLD=NEW",
    isList: true,
    help: "Rename a queue, such as 'mail={mail}'; may be repeated",
  },
  "ttl-column": { value: "NAME", help: "Column or field with the time to live" },
  "skip-ttl": { help: "Leave out the column ttl, so that the keys do not expire" },
  replace: { help: "Replace existing keys and streams (default: fail if one differs)" },
  "if-absent": { help: "Skip existing keys and streams, even if they differ" },
  partial: { help: "Accept an export that was filtered, or that lacks its end" },
  "accept-loss": { help: "Accept an export that may not be of one instant" },
  again: { help: "Add jobs and messages that an earlier import has added already" },
  "keep-leased": { help: "Store keys of leases without an expiry if their time is not known" },
  "skip-leased": { help: "Leave out keys of leases if their time is not known" },
  "skip-indexes": { help: "Do not create the indexes of an export" },
  "from-line": { value: "N", help: "Continue an import at this line" },
  "only-calls": { help: "Continue an import that has stored all but the pending calls of objects" },
  "hold-dates": { help: "Give keys with a date the time to live that they had at the export" },
  database: { value: "NAME", help: "Deno KV: import into this database (default: the one at /)" },
  "dry-run": { help: "Print what would be stored, as lines of JSON" },
} as const;

export const importCommand = subcommand({
  usage: "import [file]",
  help: "Store the keys of a file: an export, other JSON or CSV, or Deno KV",
  group: "data",
  flags: { ...importFlags, ...keyspaceFlags, ...connectionFlags },
  example: "kv import users.csv --key email --prefix user/ --dry-run",
  async run({ words: [file], flags }) {
    const { runImport } = await import("./import.ts");
    return runImport(file, flags, dataTargetOf(flags));
  },
});

export type ImportFlags = FlagValues<typeof importFlags>;
