/** The declaration of `kv archive`. `read/archive.ts` explains the archive. */

import { resolve } from "node:path";
import { clientFlags, endpointsOf, parseMode } from "../../node/config/endpoints.ts";
import type { FlagValues } from "../../node/config/flag.ts";
import { UsageError, type Report } from "../../node/process/exit.ts";
import { report } from "../../node/process/output.ts";
import { parseBytes } from "../../server/store/format/byte-size.ts";
import { parseDuration } from "../../server/store/format/duration.ts";
import { subcommand } from "../command-line/subcommand.ts";
import { keyFlags, readArchiveKey } from "./key/key-flag.ts";

const actions = {
  run: { help: "Write every change of the cluster to the archive, until a signal" },
  list: { help: "Show the times that can be restored, and any gap" },
  verify: { help: "Read all objects, and check the states of all kept times" },
  forget: { help: "Let the cluster stop warning of an archive that is no longer written" },
} as const;

const ofRun = { actions: ["run"] } as const;
const archiveFlags = {
  keep: {
    ...ofRun,
    value: "TIME",
    help: "run: Keep this time restorable, and delete older objects (default: delete nothing)",
  },
  "base-every": {
    ...ofRun,
    value: "TIME",
    help: "run: Maximum time between two bases of data that changes",
    default: "6h",
  },
  "new-base": { ...ofRun, help: "run: Make new bases at once, as after damage" },
  "displace-history": {
    ...ofRun,
    help: "run: Let a node without room for a base delete history; it may also reject writes",
  },
  "spool-bytes": {
    ...ofRun,
    value: "SIZE",
    help: "run: Space for changes that wait for the store",
    default: "1GB",
  },
  "spool-dir": {
    ...ofRun,
    value: "DIR",
    help: "run: Directory for those changes and for bases (default: ~/.local/state/kv)",
  },
  quick: {
    actions: ["verify"],
    help: "verify: Rebuild only the newest state, and not the earlier times",
  },
  "key-file": { ...keyFlags["key-file"], actions: ["run", "list", "verify"] },
  ...clientFlags,
  output: { ...clientFlags.output, actions: ["list", "verify"] },
} as const;

export const archiveCommand = subcommand({
  usage: "archive <action> <location>",
  help: "Back up continuously to a directory or to s3://BUCKET/PREFIX",
  group: "data",
  flags: archiveFlags,
  actions,
  example: "kv archive run s3://bucket/prod --keep 7d",
  footer:
    "S3 takes AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY, or else a profile (AWS_PROFILE) or the role of the\nmachine or pod. It also takes AWS_REGION, AWS_ENDPOINT_URL, AWS_CA_BUNDLE, and KV_S3_SSE for encryption by the server.\nkv restore and kv keyspace restore read an archive.",
  asksNodes: ([action]) => action === "run" || action === "forget",
  run: ({ words: [action = "", location = ""], flags }) =>
    runAction(action, location, flags).then(report),
});

async function runAction(
  action: string,
  location: string,
  flags: FlagValues<typeof archiveFlags>,
): Promise<Report> {
  if (!Object.hasOwn(actions, action))
    throw new UsageError(
      `the first argument is no action; use one of ${Object.keys(actions).join(", ")}`,
    );
  if (action === "forget") {
    // This needs no access to the store, which may be gone.
    const known = location.startsWith("s3://") ? location.replace(/\/+$/, "") : resolve(location);
    return (await import("./record/run.ts")).forgetArchive(known, endpointsOf(flags.endpoints));
  }
  if (flags["spool-dir"] === "") throw new UsageError("--spool-dir is empty; name a directory");
  if (action === "run") (await import("../serve/heap.ts")).useSmallHeap();
  const [{ Archive }, { openStore }] = await Promise.all([
    import("./read/archive.ts"),
    import("./store/open-store.ts"),
  ]);
  const store = openStore(location, { waitsThroughOutage: action === "verify" });
  const archive = new Archive(store, await readArchiveKey(flags["key-file"]));
  const isJson = parseMode(flags.output) === "json";
  if (action === "list") return (await import("./list.ts")).listArchive(archive, isJson);
  if (action === "verify")
    return (await import("./verify.ts")).verifyArchive(archive, {
      isJson,
      isQuick: flags.quick === true,
    });
  return (await import("./record/run.ts")).runArchiver({
    archive,
    endpoints: endpointsOf(flags.endpoints),
    keepMs: flags.keep === undefined ? Infinity : durationOf("keep", flags.keep),
    baseEveryMs: durationOf(
      "base-every",
      flags["base-every"] ?? archiveFlags["base-every"].default,
    ),
    makesNewBases: flags["new-base"] === true,
    displacesHistory: flags["displace-history"] === true,
    spoolBytes: spoolBytesOf(flags["spool-bytes"] ?? archiveFlags["spool-bytes"].default),
    spoolParent: flags["spool-dir"],
  });
}

/** It needs a unit, because `--keep 7` must not delete everything before the last seven seconds. */
function durationOf(flag: string, text: string): number {
  const ms = /[smhd]$/.test(text) ? (parseDuration(text) ?? 0) : 0;
  if (ms >= 1_000) return ms;
  throw new UsageError(
    `--${flag} ${JSON.stringify(text)} is not a time from 1s to 3650d with a unit, such as 12h or 7d`,
  );
}

function spoolBytesOf(text: string): number {
  const bytes = parseBytes(text) ?? 0;
  if (bytes >= 1e6) return bytes;
  throw new UsageError(
    `--spool-bytes ${JSON.stringify(text)} is not a size from 1MB, such as 500MB or 10GB`,
  );
}
