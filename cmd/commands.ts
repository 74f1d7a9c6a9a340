/**
 * The list of all commands. Each is declared in the folder that runs it. The parser, `--help` and the completion
 * follow from the list.
 */

import { clientFlags } from "../node/config/endpoints.ts";
import type { FlagDeclaration } from "../node/config/flag.ts";
import { actionsOf, commandFlags } from "../repl/parse/usage.ts";
import { benchCommand } from "./bench/bench.ts";
import { certCommand } from "./certificates/cert.ts";
import { secretCommand } from "./certificates/secret.ts";
import { type CommandGroup, type Subcommand, type Subcommands } from "./command-line/subcommand.ts";
import { completionCommand } from "./completion.ts";
import { operatorCommands } from "./directory/operator-commands.ts";
import { helpCommand } from "./help.ts";
import { runClientCommand } from "./requests/client-commands.ts";
import { clientCommands, shellFlags, type ClientCommandName } from "./requests/command-table.ts";
import { shellCommand } from "./requests/shell.ts";
import { standbyCommand } from "./requests/standby.ts";
import { clusterCommand } from "./serve/local-cluster.ts";
import { nodeCommand } from "./serve/run-node.ts";
import { exportCommand } from "./transfer/export.ts";
import { importCommand } from "./transfer/import.ts";

const holdings: Partial<Record<ClientCommandName, string>> = {
  job:
    "kv job take QUEUE -- COMMAND does one job with a command, which reads the value from standard input.\n" +
    "The job is finished if the command ends with exit code 0. Otherwise it is given back.",
  lock: "kv lock acquire NAME -- COMMAND runs a command while it holds the lock.",
  election: "kv election campaign NAME VALUE -- COMMAND runs a command while it is the leader.",
};

const aboutRequests =
  "An argument that begins with a dash goes after --, as in kv put key -- --value. A negative number\n" +
  "does not need this.\n\n" +
  "Exit codes: 0 done; 1 the answer is no, such as not found; 2 wrong usage; 3 no node was reached,\n" +
  "the outcome is unknown, or the answer could not be written.";

function groupOf(name: string): CommandGroup {
  if (["lease", "lock", "election", "series", "call", "job"].includes(name)) return "coordination";
  const ofCluster = ["status", "health", "member", "token", "transfer", "compact", "trace"];
  return ofCluster.includes(name) ? "cluster" : "keys";
}

/** A command that the prompt also has. It takes its actions and most of its flags from the prompt. */
function requestCommand(name: ClientCommandName): Subcommand {
  const own: Record<string, FlagDeclaration> = {};
  for (const { usage, help } of shellFlags[name] ?? []) {
    const [, flag = "", value = ""] = /^--(.*) <(.*)>$/.exec(usage) ?? [];
    own[flag] = { value, help };
  }
  const ofPrompt = commandFlags[name] ?? {};
  for (const [flag, { value, meaning, ...more }] of Object.entries(ofPrompt)) {
    own[flag] = { ...(value !== null && { value }), help: meaning, ...more };
  }
  const actions = Object.entries(actionsOf(name)).map(
    ([action, { words, meaning }]) =>
      [action, { usage: `${name} ${action} ${words}`.trimEnd(), help: meaning }] as const,
  );
  return {
    ...clientCommands[name],
    group: groupOf(name),
    flags: { ...own, ...clientFlags },
    actions: Object.fromEntries(actions),
    details: holdings[name],
    footer: aboutRequests,
    run: ({ words, wordsBehind, flags }) => {
      const text = (flag: string): string | undefined => flags[flag]?.toString();
      return runClientCommand(name, words, {
        endpoints: text("endpoints"),
        output: text("output"),
        flags: new Map(
          Object.keys(ofPrompt).flatMap((flag) =>
            flags[flag] === undefined ? [] : [[flag, flags[flag]]],
          ),
        ),
        wordsBehind,
        file: text("file"),
        out: text("out"),
        secretFile: text("secret-file"),
      });
    },
  };
}

const declared: readonly Subcommand[] = [
  nodeCommand,
  clusterCommand,
  ...(Object.keys(clientCommands) as ClientCommandName[]).map(requestCommand),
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
