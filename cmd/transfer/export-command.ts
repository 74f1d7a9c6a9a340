/** The declaration of `kv export`. `export.ts` runs it. */

import { connectionFlags, keyspaceFlags } from "../../node/config/endpoints.ts";
import type { FlagValues } from "../../node/config/flag.ts";
import { domains } from "../../server/app/domains.ts";
import { leftOutOf } from "../../server/store/row-transfer.ts";
import { subcommand } from "../command-line/subcommand.ts";

const flagsOfLeftOut = Object.fromEntries(
  leftOutOf(domains.flatMap(({ rows = [] }) => rows)).flatMap(({ flag }) =>
    flag ? [[flag.name, { help: flag.help }]] : [],
  ),
);

const exportFlags = {
  after: { value: "KEY", help: "Continue an export after this key" },
  revision: {
    value: "REVISION",
    help: "Export the keys as they were at this revision, or at one for each shard",
  },
  ...flagsOfLeftOut,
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
