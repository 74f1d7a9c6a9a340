/**
 * The list of all commands. Each is declared in the folder that runs it, or beside its operation. The parser, `--help` and the
 * completion follow from the list.
 */

import { benchCommand } from "./bench/bench.ts";
import { certCommand } from "./certificates/cert.ts";
import { secretCommand } from "./certificates/secret.ts";
import type { Subcommand, Subcommands } from "./command-line/subcommand.ts";
import { completionCommand } from "./completion.ts";
import { operatorCommands } from "./directory/operator-commands.ts";
import { helpCommand } from "./help.ts";
import { callCommand } from "./requests/call.ts";
import { requestCommands } from "./requests/client-commands.ts";
import { healthCommand } from "./requests/health.ts";
import { shellCommand } from "./requests/shell.ts";
import { standbyCommand } from "./requests/standby.ts";
import { clusterCommand } from "./serve/local-cluster.ts";
import { nodeCommand } from "./serve/run-node.ts";
import { exportCommand } from "./transfer/export.ts";
import { importCommand } from "./transfer/import.ts";

const declared: readonly Subcommand[] = [
  nodeCommand,
  clusterCommand,
  ...requestCommands,
  callCommand,
  healthCommand,
  shellCommand,
  exportCommand,
  importCommand,
  benchCommand,
  standbyCommand,
  ...operatorCommands,
  certCommand,
  secretCommand,
  completionCommand,
  helpCommand,
];

export const commands: Subcommands = new Map(
  declared.map((command) => [command.usage.split(" ")[0] ?? "", command]),
);
