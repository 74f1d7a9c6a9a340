/**
 * The table of all subcommands and their flags. `kv.ts` gives it to the argument parser, and `--help`
 * prints it. The texts of each command are in the folder that runs the command.
 */

import { actionLines } from "../repl/parse/help.ts";
import { commandFlags } from "../repl/parse/usage.ts";
import { benchFlags } from "./bench/bench.ts";
import { clientFlags, connectionFlags } from "../node/config/endpoints.ts";
import { nodeFlags } from "../node/config/node-config.ts";
import { certActions, certFlags } from "./certificates/cert.ts";
import { operatorCommands } from "./directory/operator-commands.ts";
import { secretFlags } from "./certificates/secret.ts";
import { UsageError } from "../node/process/exit.ts";
import { exportFlags } from "./transfer/export.ts";
import { importFlags } from "./transfer/import.ts";
import { standbyActions } from "./requests/standby.ts";
import { clientCommands, shellFlags, type ClientCommandName } from "./requests/command-table.ts";

export interface CommandFlag {
  /** The flag as it is typed, with a name for its value. */
  readonly usage: string;
  readonly help: string;
}

export interface Subcommand {
  /** The command as it is typed, with names for its arguments. Empty for the start of a node. */
  readonly usage: string;
  readonly help: string;
  readonly flags: readonly CommandFlag[];
  readonly example?: string;
}

const noRepl: CommandFlag = {
  usage: "--no-repl",
  help: "Serve without a prompt (or KV_NO_REPL=1)",
};

const bootstrap: CommandFlag = {
  usage: "--bootstrap",
  help: "First start: form the cluster with a majority; the missing nodes must have no data",
};

const open: CommandFlag = {
  usage: "--open",
  help: "Let requests without a token do everything (or KV_OPEN=1)",
};

export const helpFlag: CommandFlag = { usage: "-h, --help", help: "Show this help" };
const versionFlag: CommandFlag = { usage: "-v, --version", help: "Show the version" };

export const commonFlags: readonly CommandFlag[] = [helpFlag, versionFlag];

/** The flags in `sharedFlags` have the same value for all nodes of a machine. */
const {
  nodeid,
  http,
  raft,
  "plain-http": plainHttp,
  follow,
  "follow-rate": followRate,
  discard,
  ...sharedFlags
} = nodeFlags;

/** The flags that a command also has at the prompt. */
const promptFlags = (name: string): CommandFlag[] =>
  Object.entries(commandFlags[name] ?? {}).map(([flag, { value, meaning }]) => ({
    usage: value === null ? `--${flag}` : `--${flag} <${value}>`,
    help: meaning,
  }));

const client = Object.entries(clientCommands).map(([name, command]): [string, Subcommand] => {
  const own = [...(shellFlags[name as ClientCommandName] ?? []), ...promptFlags(name)];
  return [name, { ...command, flags: [...own, ...Object.values(clientFlags)] }];
});

/** All commands by name. The start of a node has an empty name. */
export const commands: ReadonlyMap<string, Subcommand> = new Map<string, Subcommand>([
  [
    "",
    {
      usage: "",
      help: "Start a node of a replicated key-value store, or send a request to running nodes",
      flags: [
        ...[nodeid, http, raft, ...Object.values(sharedFlags), plainHttp],
        ...[follow, followRate, discard, bootstrap, open, noRepl],
      ],
      example: "kv --nodeid 1",
    },
  ],
  [
    "cluster",
    {
      usage: "cluster",
      help: "Start all nodes of the cluster on this machine, with one prompt",
      flags: [...Object.values(sharedFlags), noRepl],
      example: "kv cluster",
    },
  ],
  ...client,
  [
    "shell",
    {
      usage: "shell",
      help: "Open a prompt for a running cluster; from a pipe, each line is a command",
      flags: Object.values(connectionFlags),
      example: "kv shell --endpoints 10.0.0.1:8001,10.0.0.2:8001",
    },
  ],
  [
    "export",
    {
      usage: "export [prefix]",
      help: "Print all keys with a prefix as lines of JSON, for kv import",
      flags: [...Object.values(exportFlags), ...Object.values(connectionFlags)],
      example: "kv export user/ > users.ndjson",
    },
  ],
  [
    "import",
    {
      usage: "import [file]",
      help: "Store the keys of a file: an export, other JSON or CSV, or Deno KV",
      flags: [...Object.values(importFlags), ...Object.values(connectionFlags)],
      example: "kv import users.csv --key email --prefix user/ --dry-run",
    },
  ],
  [
    "bench",
    {
      usage: "bench",
      help: "Measure the latency and throughput of a running cluster",
      flags: [...Object.values(benchFlags), ...Object.values(clientFlags)],
      example: "kv bench --clients 64 --reads 90 --duration 30",
    },
  ],
  [
    "standby",
    {
      usage: "standby [action] [argument]",
      help: "Show, change or promote a standby of another cluster",
      flags: [
        { usage: "--force", help: "Promote the standby even if its source still answers" },
        ...Object.values(clientFlags),
      ],
      example: "kv standby promote --endpoints 10.9.0.1:8001",
    },
  ],
  ...Object.entries(operatorCommands),
  [
    "cert",
    {
      usage: "cert <action> [file]",
      help: "Create and show certificates for HTTPS: ca, node, show",
      flags: Object.values(certFlags),
      example:
        "kv cert ca --out kv-ca\n" +
        "  kv cert node --ca kv-ca --host 10.0.0.1,kv-1.example.org,localhost --out tls\n" +
        "  kv cert show tls/cert.pem",
    },
  ],
  [
    "secret",
    {
      usage: "secret",
      help: "Make a secret for the nodes of a cluster",
      flags: Object.values(secretFlags),
      example: "kv secret --out /etc/kv/secret",
    },
  ],
  [
    "completion",
    {
      usage: "completion <shell>",
      help: "Print a completion script for bash, zsh or fish",
      flags: [],
      example: "source <(kv completion bash)",
    },
  ],
  ["help", { usage: "help [command]", help: "Show the help of a command", flags: [] }],
]);

/** The text of `kv --help` or `kv NAME --help`. Throws a `UsageError` if there is no such command. */
export function commandHelp(name: string): string {
  const command = commands.get(name);
  if (!command) {
    const names = [...commands.keys()].filter((known) => known !== "").join(", ");
    throw new UsageError(`there is no command "${name}"; the commands are ${names}`);
  }
  const isStart = name === "";
  const usage = isStart ? "  kv --nodeid N [flags]\n  kv COMMAND [flags]" : `  kv ${command.usage}`;
  const parts = [`${command.help}.`, `Usage:\n${usage}`];
  if (isStart) parts.push(`Commands:\n${table([...commands.values()])}`);
  const own = Object.hasOwn(ownActions, name) ? ownActions[name] : undefined;
  const actions = own === undefined ? actionLines(name) : linesOf(own);
  if (actions.length > 0) parts.push(`Actions:\n${actions.join("\n")}`);
  const holding = Object.hasOwn(holdings, name) ? holdings[name] : undefined;
  if (holding !== undefined) parts.push(holding);
  const flagsOf = isStart ? "Flags of a node" : "Flags";
  parts.push(`${flagsOf}:\n${table([...command.flags, ...(isStart ? commonFlags : [helpFlag])])}`);
  if (command.example !== undefined) parts.push(`Example:\n  ${command.example}`);
  if (isStart) parts.push(aboutStart);
  else if (Object.hasOwn(clientCommands, name)) parts.push(aboutRequests);
  return `${parts.join("\n\n")}\n`;
}

/** The actions of commands that do not exist at the prompt. */
export const ownActions: Readonly<Record<string, Readonly<Record<string, string>>>> = {
  cert: certActions,
  standby: standbyActions,
};

function linesOf(actions: Readonly<Record<string, string>>): string[] {
  const width = Math.max(...Object.keys(actions).map((action) => action.length)) + 2;
  return Object.entries(actions).map(([action, meaning]) => `  ${action.padEnd(width)}${meaning}`);
}

const holdings: Readonly<Record<string, string>> = {
  job:
    "kv job take QUEUE -- COMMAND does one job with a command, which reads the value from standard input.\n" +
    "The job is finished if the command ends with exit code 0. Otherwise it is given back.",
  lock: "kv lock acquire NAME -- COMMAND runs a command while it holds the lock.",
  election: "kv election campaign NAME VALUE -- COMMAND runs a command while it is the leader.",
};

const aboutStart =
  "Every flag with a value can also be set as an environment variable: --data-dir as KV_DATA_DIR.\n" +
  "kv COMMAND --help shows the flags of a command.";

const aboutRequests =
  "An argument that begins with a dash goes after --, as in kv put key -- --value. A negative number\n" +
  "does not need this.\n\n" +
  "Exit codes: 0 done; 1 the answer is no, such as not found; 2 wrong usage; 3 no node was reached,\n" +
  "the outcome is unknown, or the answer could not be written.";

function table(rows: readonly { readonly usage: string; readonly help: string }[]): string {
  const shown = rows.filter(({ usage }) => usage !== "");
  const width = Math.max(...shown.map(({ usage }) => usage.length));
  return shown.map(({ usage, help }) => `  ${usage.padEnd(width)}  ${help}`).join("\n");
}
