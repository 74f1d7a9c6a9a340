/**
 * The commands for operators. `backup` asks a running node. `restore`, `check` and `recover` work on data
 * directories while no node uses them. Each command returns a `Report`, which this file prints.
 *
 *   DIR/node-N/            one directory for each node: see `node-directory.ts`
 *     lock                 prevents that two processes use the directory
 *     identity             the ids of the node and its cluster, and the members
 *     group-0/             the log, the state and snapshots
 */

import { createWriteStream } from "node:fs";
import { pipeline } from "node:stream/promises";
import { unreachable } from "../../server/raft/assert.ts";
import { UsageError, StartError, type Report } from "../../node/process/exit.ts";
import { backup } from "./backup.ts";
import { check } from "./check.ts";
import { connectionFlags, endpointsOf } from "../../node/config/endpoints.ts";
import { standardInputName } from "../../node/process/input.ts";
import {
  builtInCluster,
  defaultDataDir,
  nodeFlags,
  parseCluster,
  type Setting,
} from "../../node/config/node-config.ts";
import { report } from "../../node/process/output.ts";
import { recover } from "./recover.ts";
import { restore } from "./restore.ts";
import { withTemporaryFile } from "../process/temporary-file.ts";

const force = (help: string) => ({ usage: "--force", help });

export const operatorCommands = {
  backup: {
    usage: "backup <file>",
    help: "Write a backup of the running cluster to a file (-: standard output)",
    flags: [...Object.values(connectionFlags), force("Replace the file if it exists")],
    example: "kv backup monday.sqlite",
  },
  restore: {
    usage: "restore <file>",
    help: "Create the data directories of a new cluster from a backup (-: standard input)",
    flags: [
      nodeFlags["data-dir"],
      nodeFlags.cluster,
      { usage: "--no-tokens", help: "Leave out the access tokens of the backup" },
    ],
    example: "kv restore monday.sqlite --data-dir new-data",
  },
  check: {
    usage: "check",
    help: "Verify the data directories of stopped nodes, without changing them",
    flags: [nodeFlags["data-dir"]],
    example: "kv check --data-dir kv-data",
  },
  recover: {
    usage: "recover",
    help: "Create a new cluster from one node after the majority is lost for good",
    flags: [
      nodeFlags.nodeid,
      nodeFlags["data-dir"],
      force("Execute the recovery; without this flag, only print what would be lost"),
    ],
    example: "kv recover --nodeid 2",
  },
} as const;

export type OperatorCommandName = keyof typeof operatorCommands;

export interface OperatorSettings {
  readonly dataDir: Setting | null;
  readonly cluster: Setting | null;
  readonly nodeid: Setting | null;
  /** The value of `--endpoints`, without `KV_ENDPOINTS`. */
  readonly endpoints: string | undefined;
  readonly isForced: boolean;
  readonly keepsTokens: boolean;
}

/** Runs the command, prints its report and ends the process with its exit code. */
export async function runOperatorCommand(
  name: OperatorCommandName,
  [file = ""]: readonly string[],
  settings: OperatorSettings,
): Promise<void> {
  await report(await resultOf(name, file, settings));
}

function resultOf(
  name: OperatorCommandName,
  file: string,
  settings: OperatorSettings,
): Promise<Report> {
  const dataDir = settings.dataDir?.text ?? defaultDataDir;
  const { isForced, keepsTokens } = settings;
  if (file === "" && (name === "backup" || name === "restore")) {
    throw new UsageError("the name of the backup is empty; name a file");
  }
  switch (name) {
    case "backup":
      return backup({ file, endpoints: endpointsOf(settings.endpoints), replaces: isForced });
    case "restore": {
      const spec = settings.cluster ?? { text: builtInCluster, from: "--cluster" };
      const plan = parseCluster(spec);
      if (file !== standardInputName) return restore({ file, dataDir, plan, keepsTokens });
      return withTemporaryFile(async (path) => {
        await pipeline(process.stdin, createWriteStream(path));
        return restore({ file: path, dataDir, plan, keepsTokens }).catch((error: unknown) => {
          if (!(error instanceof StartError)) throw error;
          const message = error.message.replaceAll(path, "standard input");
          throw new StartError(message, error.exitCode);
        });
      });
    }
    case "check":
      return check(dataDir);
    case "recover":
      return recover({ nodeId: survivorOf(settings.nodeid), dataDir, isForced });
    default:
      return unreachable(name);
  }
}

function survivorOf(given: Setting | null): number {
  if (!given) throw new UsageError("--nodeid is missing; name the node to recover");
  if (!/^[1-9]\d{0,9}$/.test(given.text)) {
    throw new UsageError(`${given.from} ${given.text} is not a node id, such as 2`);
  }
  return Number(given.text);
}
