/**
 * The commands for operators. `backup` asks a running node. `restore`, `check` and `recover` work on data
 * directories while no node uses them. Each command returns a `Report`, which this file prints.
 *
 *   DIR/node-N/            one directory for each node: see `node-directory.ts`
 *     lock                 prevents that two processes use the directory
 *     identity             the ids of the node and its cluster, and the members
 *     group-0/             the log, the state and snapshots
 *     group-G/             a replica of a keyspace: the files of a group, and an `identity` of its own
 */

import { keyspaceNameProblem } from "../client/keyspaces/keyspace-name.ts";
import { UsageError } from "../node/process/exit.ts";
import { connectionFlags, endpointsOf } from "../node/config/endpoints.ts";
import { standardInputName } from "../node/process/input.ts";
import type { Setting } from "../node/config/flag.ts";
import { nodeFlags, type NodeFlagValues } from "../node/config/node-flags.ts";
import { NodeSettings } from "../node/config/node-settings.ts";
import { report } from "../node/process/output.ts";
import { keepTtlsHelp } from "../server/domains/keyspaces/held-dates.ts";
import { subcommand } from "./command-line/subcommand.ts";
import { keyFlags } from "./archive/key/key-flag.ts";
import { isArchiveLocation, restoreTargetOf, targetFlags } from "./archive/restore/target.ts";

const backupCommand = subcommand({
  usage: "backup <file>",
  help: "Write a backup of the running cluster to a file (-: standard output)",
  group: "data",
  flags: {
    ...connectionFlags,
    keyspace: {
      value: "NAMES",
      help: "Back up only these keyspaces, such as default,mail (default: all)",
    },
    level: {
      value: "LEVEL",
      help: "A standby needs no source at the local level: linearizable, lease or local",
    },
    "displace-history": {
      help: "Let a node without room delete history; it may also reject writes",
    },
    force: { help: "Replace the file if it exists" },
  },
  example: "kv backup monday.sqlite",
  async run({ words, flags }) {
    const { endpoints, force, keyspace, level = "linearizable" } = flags;
    settingsOf({});
    if (!["linearizable", "lease", "local"].includes(level))
      throw new UsageError(`--level is ${level}; use linearizable, lease or local`);
    const file = backupName(words);
    const isLocal = level === "local";
    const options = { file, keyspaces: keyspacesIn(keyspace), isLocal, replaces: force === true };
    const { backup } = await import("./directory/backup.ts");
    const displacesHistory = flags["displace-history"] === true;
    return backup({ ...options, displacesHistory, endpoints: endpointsOf(endpoints) }).then(report);
  },
});

const holdDatesFlag = { help: "Keep keys past their date, until kv dates resume" };

const restoreCommand = subcommand({
  usage: "restore <file>",
  help: "Create the data directories of a new cluster from a backup (-: standard input) or an archive",
  group: "data",
  flags: {
    "data-dir": nodeFlags["data-dir"],
    cluster: nodeFlags.cluster,
    "keep-tokens": { help: "Restore the access tokens of the backup, also if revoked since" },
    "no-tokens": { help: "Replace the access tokens of the backup by one new admin token" },
    "keep-ttls": { help: keepTtlsHelp },
    "accept-loss": { help: "Restore even if messages may be lost, or an archive has a gap" },
    "hold-dates": holdDatesFlag,
    ...targetFlags,
    "skip-damaged": { help: "Leave out the keyspaces of an archive that need a damaged object" },
    ...keyFlags,
  },
  example: "kv restore monday.sqlite --data-dir new-data",
  async run({ words, flags }) {
    if (flags["keep-tokens"] === true && flags["no-tokens"] === true)
      throw new UsageError("--keep-tokens cannot be combined with --no-tokens; use one of them");
    const options = {
      dataDir: dataDirOf(flags),
      file: backupName(words),
      plan: settingsOf(flags).value("cluster"),
      keepsTokens: flags["no-tokens"] === true ? false : flags["keep-tokens"] === true || undefined,
      keepsTtls: flags["keep-ttls"] === true,
      acceptsLoss: flags["accept-loss"] === true,
      holdsDates: flags["hold-dates"] === true,
    };
    const target = restoreTargetOf(flags, Date.now());
    const skipsDamaged = flags["skip-damaged"] === true;
    const keyFile = flags["key-file"];
    if (isArchiveLocation(options.file)) {
      const { restoreFromArchive } = await import("./archive/restore/commands.ts");
      return restoreFromArchive({ ...options, keyFile, skipsDamaged }, target).then(report);
    }
    if (target.kind !== "newest" || skipsDamaged)
      throw new UsageError(
        `${options.file} is no archive; ${skipsDamaged ? "--skip-damaged needs" : "--at and --revision need"} the location of kv archive run`,
      );
    if (keyFile !== undefined)
      throw new UsageError(
        `${options.file} is no archive, so --key-file has no effect; for an encrypted backup, pipe age --decrypt into kv restore -`,
      );
    const { restore, restoreInput } = await import("./directory/restore.ts");
    return (options.file === standardInputName ? restoreInput : restore)(options).then(report);
  },
});

const checkCommand = subcommand({
  usage: "check",
  help: "Verify the data directories of stopped nodes, without changing them",
  group: "data",
  flags: { "data-dir": nodeFlags["data-dir"] },
  example: "kv check --data-dir kv-data",
  async run({ flags }) {
    const { check } = await import("./directory/check.ts");
    return check(dataDirOf(flags)).then(report);
  },
});

const recoverCommand = subcommand({
  usage: "recover",
  asksNodes: () => true,
  help: "Create a new cluster from one node after the majority is lost for good",
  group: "data",
  flags: {
    nodeid: nodeFlags.nodeid,
    "data-dir": nodeFlags["data-dir"],
    force: { help: "Execute the recovery; without this flag, only print what would be lost" },
    "hold-dates": holdDatesFlag,
  },
  example: "kv recover --nodeid 2",
  async run({ flags }) {
    const { recover } = await import("./directory/recover.ts");
    const { askMemberOverHttp } = await import("./directory/other-copies.ts");
    return recover({
      askMember: askMemberOverHttp,
      dataDir: dataDirOf(flags),
      nodeId: survivorOf(settingsOf(flags).given("nodeid")),
      isForced: flags.force === true,
      holdsDates: flags["hold-dates"] === true,
    }).then(report);
  },
});

export const operatorCommands = [backupCommand, restoreCommand, checkCommand, recoverCommand];

/** Throws a `UsageError` if one of these settings is empty, even if the command does not use it. */
function settingsOf(flags: NodeFlagValues): NodeSettings {
  const settings = new NodeSettings(flags, process.env);
  for (const name of ["data-dir", "cluster", "nodeid"] as const) settings.given(name);
  return settings;
}

const dataDirOf = (flags: NodeFlagValues): string => settingsOf(flags).value("data-dir").text;

function backupName([file = ""]: readonly string[]): string {
  if (file === "") throw new UsageError("the name of the backup is empty; name a file");
  return file;
}

/** `KV_KEYSPACE` does not select, because a backup job would lose the other keyspaces without a sign. */
function keyspacesIn(text: string | undefined): string[] {
  const names = text?.split(",") ?? [];
  for (const name of names) {
    const problem = keyspaceNameProblem(name);
    if (problem !== null) throw new UsageError(`--keyspace: ${problem}`);
  }
  return names;
}

function survivorOf(given: Setting | null): number {
  if (!given) throw new UsageError("--nodeid is missing; name the node to recover");
  if (!/^[1-9]\d{0,9}$/.test(given.text)) {
    throw new UsageError(`${given.from} ${given.text} is not a node id, such as 2`);
  }
  return Number(given.text);
}
