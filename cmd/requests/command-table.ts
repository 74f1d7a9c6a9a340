/** The commands that send a request to a running cluster: usage, help text and example. */

import type { Family } from "../../server/api/operations/command.ts";
import { actionsOf, commandsOf, familyNamed } from "../../repl/parse/usage.ts";

interface RequestUsage {
  readonly usage: string;
  readonly help: string;
  readonly example: string;
}

function declaredRequest(name: string): RequestUsage {
  const { help: atPrompt, example: typed, inShell } = familyNamed(name) as Family;
  const { usage, help = atPrompt, example = `kv ${typed}` } = inShell;
  const actions = Object.keys(actionsOf(name)).join(", ");
  const needsAction = commandsOf(name).every((command) => command.name !== name);
  return { usage, help: needsAction ? `${help}: ${actions}` : help, example };
}

export const clientCommands = {
  put: {
    usage: "put <key> [value]",
    help: "Store a value: an argument, a file, or standard input (-)",
    example:
      "kv put greeting 'hello world'\n  kv put logo --file logo.png --content-type image/png",
  },
  get: { usage: "get <key>", help: "Print the value of a key", example: "kv get greeting" },
  del: { usage: "del <key>", help: "Delete a key", example: "kv del greeting --if-match 12" },
  list: {
    usage: "list [prefix]",
    help: "List keys and values",
    example: "kv list user/ --limit 10 --reverse -o json",
  },
  count: { usage: "count [prefix]", help: "Count keys", example: "kv count user/" },
  incr: {
    usage: "incr <key> [by]",
    help: "Add to a number (default: 1) and print the result",
    example: "kv incr stock -1 --min 0",
  },
  max: {
    usage: "max <key> <number>",
    help: "Raise a number to at least <number>",
    example: "kv max record 42",
  },
  min: {
    usage: "min <key> <number>",
    help: "Lower a number to at most <number>",
    example: "kv min lowest -3",
  },
  append: {
    usage: "append <key> [value]",
    help: "Append to a value: an argument, a file, or standard input (-)",
    example: "kv append log ' and more'",
  },
  getdel: {
    usage: "getdel <key>",
    help: "Print the value of a key and delete the key",
    example: "kv getdel job/7",
  },
  touch: {
    usage: "touch <key> [time]",
    help: "Set the time to live of a key; needs [time] or --ttl",
    example: "kv touch job/7 30s",
  },
  delrange: {
    usage: "delrange [prefix]",
    help: "Delete all keys with a prefix, or from --start to --end",
    example: "kv delrange user/",
  },
  watch: {
    usage: "watch [prefix]",
    help: "Print changes until Ctrl-C",
    example: "kv watch user/ --since 12 -o json",
  },
  txn: {
    usage: "txn [json]",
    help: "Run a transaction: JSON, a file, or standard input (-)",
    example: "kv txn transaction.json",
  },
  lease: declaredRequest("lease"),
  lock: declaredRequest("lock"),
  election: declaredRequest("election"),
  series: declaredRequest("series"),
  call: {
    usage: "call <object> <method> [...arguments]",
    help: "Call a method of a replicated object, KIND/ID",
    example: "kv call counter/visits add 5",
  },
  status: declaredRequest("status"),
  health: {
    usage: "health",
    help: "Check whether each node is ready; exit code 1 if one is not",
    example: "kv health --endpoints 127.0.0.1:8001",
  },
  member: declaredRequest("member"),
  token: declaredRequest("token"),
  transfer: declaredRequest("transfer"),
  compact: declaredRequest("compact"),
  job: declaredRequest("job"),
  trace: declaredRequest("trace"),
} as const satisfies Readonly<Record<string, RequestUsage>>;

interface CommandFlagText {
  readonly usage: string;
  readonly help: string;
}

export type ClientCommandName = keyof typeof clientCommands;

const secretFlag = {
  usage: "--secret-file <FILE>",
  help: "Use the secret of the nodes instead of a token, on a machine of a node or over HTTPS",
};
const outFlag = {
  usage: "--out <FILE>",
  help: "create: store the token in a new file that other users cannot read",
};
const fileFlag = { usage: "--file <FILE>", help: "Read the value from a file (-: standard input)" };

/** Flags that exist in a shell but not at the prompt. */
export const shellFlags: Readonly<Partial<Record<ClientCommandName, readonly CommandFlagText[]>>> =
  {
    put: [fileFlag],
    token: [secretFlag, outFlag],
    append: [fileFlag],
    txn: [{ ...fileFlag, help: "Read the JSON from a file (-: standard input)" }],
  };
