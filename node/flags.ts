/** Reads the options of a node as the command line reads its flags. */

import { parseArgs } from "node:util";
import { unknownVariables } from "./config/environment.ts";
import { nodeConfig, nodeFlags, type NodeFlag, type NodeFlagValues } from "./config/node-config.ts";
import { isSet } from "./config/switches.ts";
import { UsageError } from "./process/exit.ts";
import { printStderr } from "./process/output.ts";
import { hookNames, type HookName } from "../server/replica/trace/hooks.ts";
import type { NodeObserver } from "../server/replica/trace/observer.ts";
import type { NodeSetup } from "./prepare-node.ts";
import type { EmbeddedNodeOptions } from "./options.ts";

type Name = keyof EmbeddedNodeOptions;

const optionOfFlag: Readonly<Record<NodeFlag, Name>> = {
  nodeid: "id",
  cluster: "cluster",
  "data-dir": "dataDir",
  http: "http",
  raft: "raft",
  "plain-http": "plainHttp",
  "tls-cert": "tlsCert",
  "tls-key": "tlsKey",
  "tls-client-ca": "tlsClientCa",
  "secret-file": "secretFile",
  "allowed-hosts": "allowedHosts",
  "allowed-origins": "allowedOrigins",
  "log-level": "logLevel",
  "log-format": "logFormat",
  audit: "audit",
  follow: "follow",
  "follow-rate": "followRate",
  discard: "discard",
  limits: "limits",
  "memory-bytes": "memoryBytes",
  "snapshot-entries": "snapshotEntries",
  "snapshot-bytes": "snapshotBytes",
  "snapshot-tail-bytes": "snapshotTailBytes",
};

const otherOptions: readonly string[] = [
  "secret",
  "bootstrap",
  "open",
  "log",
  "observe",
  "network",
  "logStore",
  "clock",
] satisfies Name[];

export function setupOf(options: EmbeddedNodeOptions): NodeSetup {
  const {
    bootstrap = false,
    open: isOpen = false,
    http,
    log = printStderr,
    secret,
    observe,
    network,
    logStore,
    clock,
  } = options;
  const more = { prompt: false, bootstrap, isOpen, environment: { KV_SECRET: secret } };
  return {
    config: () => {
      if (observe) checkObserver(observe);
      return nodeConfig(flagsOf(options), more);
    },
    hasHttp: http !== false,
    print: log,
    ...(observe && { observe }),
    replace: { network, logStore, clock },
    warnings: [],
    worded: withOptionNames,
    isForUser: false,
  };
}

/** Throws if a function has the name of no step. It would never be called. */
function checkObserver(observe: NodeObserver): void {
  const unknown = Object.keys(observe).find((name) => !hookNames.includes(name as HookName));
  if (unknown === undefined) return;
  throw new UsageError(`\`observe\` has no step \`${unknown}\`; use ${hookNames.join(", ")}`);
}

/** For a program that takes the flags and environment variables of `kv --nodeid`. */
export function setupOfCommandLine(): NodeSetup {
  return {
    config: () => {
      const { bootstrap, open, ...flags } = flagsIn(process.argv.slice(2));
      return nodeConfig(flags, {
        ...{
          prompt: false,
          bootstrap: isSet("KV_BOOTSTRAP") || bootstrap === true,
          isOpen: isSet("KV_OPEN") || open === true,
        },
        environment: process.env,
      });
    },
    hasHttp: true,
    print: printStderr,
    warnings: unknownVariables(process.env).map(({ warning }) => warning),
    worded: (sentence) => sentence,
    isForUser: true,
  };
}

/** A service has no prompt, so `--no-repl` changes nothing. */
const bareFlags = ["bootstrap", "open", "no-repl"];

function flagsIn(
  words: readonly string[],
): NodeFlagValues & { readonly bootstrap?: boolean; readonly open?: boolean } {
  const names = Object.keys(nodeFlags).map((name) => [name, { type: "string" }] as const);
  const bare = bareFlags.map((name) => [name, { type: "boolean" }] as const);
  const options = Object.fromEntries<{ type: "string" | "boolean" }>([...names, ...bare]);
  // A long flag may have one dash.
  const args = words.map((word) =>
    Object.hasOwn(options, /^-([^=]+)/.exec(word)?.[1] ?? "") ? `-${word}` : word,
  );
  try {
    return parseArgs({ args, options }).values;
  } catch (error) {
    const known = Object.keys(options).map((name) => `--${name}`);
    throw new UsageError(`${(error as Error).message}; the flags are ${known.join(", ")}`);
  }
}

/** The values of the flags that mean the same as `options`. Throws if an option does not exist. */
function flagsOf(options: EmbeddedNodeOptions): NodeFlagValues {
  const names: readonly string[] = [...Object.values(optionOfFlag), ...otherOptions];
  const unknown = Object.keys(options).find((name) => !names.includes(name));
  if (unknown !== undefined) {
    throw new UsageError(`there is no option \`${unknown}\`; use ${names.join(", ")}`);
  }
  const flags: NodeFlagValues = {};
  for (const [flag, option] of Object.entries(optionOfFlag)) {
    const value: unknown = options[option];
    if (value !== undefined && value !== false) flags[flag as NodeFlag] = textOf(value);
  }
  return flags;
}

function textOf(value: unknown): string {
  if (typeof value !== "object" || value === null || Array.isArray(value)) return String(value);
  return Object.entries(value)
    .map(([name, limit]) => `${name}=${limit}`)
    .join(",");
}

/** `sentence` with the names of the options in place of the flags, such as `dataDir` for `--data-dir`. */
function withOptionNames(sentence: string): string {
  const named = sentence.replaceAll(/--([a-z][a-z-]*)/g, (text, flag: string) =>
    Object.hasOwn(optionOfFlag, flag) ? optionOfFlag[flag as NodeFlag] : text,
  );
  return named.replaceAll("KV_SECRET", "secret");
}
