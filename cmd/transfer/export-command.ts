/** The declaration of `kv export`. `export.ts` runs it. */

import { connectionFlags, keyspaceFlags } from "../../node/config/endpoints.ts";
import type { FlagValues } from "../../node/config/flag.ts";
import { subcommand } from "../command-line/subcommand.ts";

const exportFlags = {
  after: { value: "KEY", help: "Continue an export after this key" },
  revision: {
    value: "REVISION",
    help: "Export the keys as they were at this revision, or at one for each shard",
  },
  "skip-series": { help: "Export the keys although the prefix also has series" },
  "skip-deno-kv": { help: "Export the keys although there is a database of Deno KV" },
  "skip-jobs": { help: "Leave out the jobs and schedules of queues" },
  "skip-streams": { help: "Leave out the streams" },
  ...keyspaceFlags,
  ...connectionFlags,
} as const;

export const exportCommand = subcommand({
  usage: "export [prefix]",
  help: "Print all keys and streams with a prefix as lines of JSON, for kv import",
  group: "data",
  flags: exportFlags,
  example: "kv export user/ > users.ndjson",
  async run({ words: [prefix], flags }) {
    const { runExport } = await import("./export.ts");
    return runExport(prefix, flags);
  },
});

export type ExportFlags = FlagValues<typeof exportFlags>;
