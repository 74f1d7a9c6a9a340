/**
 * The list of all commands. Each is declared in the folder that runs it, or beside its operation. The parser, `--help` and the
 * completion follow from the list.
 *
 * Every start loads all declarations, unless `frequent-commands.ts` is enough. So if a command needs much code of its own, such as
 * the storage or the prompt, its `run` loads that code with `import()`.
 */

import { familyUsages } from "../repl/parse/usage.ts";
import { archiveCommand } from "./archive/archive-command.ts";
import { benchCommand } from "./bench/bench-command.ts";
import { certCommand } from "./certificates/cert.ts";
import { secretCommand } from "./certificates/secret.ts";
import type { Subcommand, Subcommands } from "./command-line/subcommand.ts";
import { completionCommand } from "./completion.ts";
import { operatorCommands } from "./operator-commands.ts";
import { helpCommand } from "./help.ts";
import { licensesCommand } from "./licenses.ts";
import { callCommand } from "./requests/call.ts";
import { requestCommand } from "./requests/client-commands.ts";
import { healthCommand } from "./requests/health.ts";
import { shellCommand } from "./requests/shell.ts";
import { standbyCommand } from "./requests/standby.ts";
import { clusterCommand, nodeCommand } from "./serve/serve-commands.ts";
import { exportCommand } from "./transfer/export-command.ts";
import { importCommand } from "./transfer/import-command.ts";

const declared: readonly Subcommand[] = [
  nodeCommand,
  clusterCommand,
  ...familyUsages.map(requestCommand),
  callCommand,
  healthCommand,
  shellCommand,
  exportCommand,
  importCommand,
  benchCommand,
  standbyCommand,
  ...operatorCommands,
  archiveCommand,
  certCommand,
  secretCommand,
  completionCommand,
  licensesCommand,
  helpCommand,
];

export const commands: Subcommands = new Map(
  declared.map((command) => [command.usage.split(" ")[0] ?? "", command]),
);
