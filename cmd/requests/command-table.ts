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
  put: declaredRequest("put"),
  get: declaredRequest("get"),
  del: declaredRequest("del"),
  list: declaredRequest("list"),
  count: declaredRequest("count"),
  incr: declaredRequest("incr"),
  max: declaredRequest("max"),
  min: declaredRequest("min"),
  append: declaredRequest("append"),
  getdel: declaredRequest("getdel"),
  touch: declaredRequest("touch"),
  delrange: declaredRequest("delrange"),
  watch: declaredRequest("watch"),
  txn: declaredRequest("txn"),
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
