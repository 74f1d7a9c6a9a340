/** Reads the options of a node as the command line reads its flags. */

import { parseArgs } from "node:util";
import { nodeVariables, rejectMisspellings, unknownVariables } from "./config/environment.ts";
import { camelCase } from "./config/flag.ts";
import { nodeConfig, type NodeConfig } from "./config/node-config.ts";
import {
  nodeFlagList,
  type NodeFlag,
  type NodeFlags,
  type NodeFlagValues,
} from "./config/node-flags.ts";
import { rejectUnreadDirectory, rejectUnreadVariables } from "./unread-settings.ts";
import { UsageError } from "./process/exit.ts";
import { printStderr } from "./process/output.ts";
import { hookNames, type HookName } from "../server/replica/trace/hooks.ts";
import type { NodeObserver } from "../server/replica/trace/observer.ts";
import type { NodeSetup } from "./prepare-node.ts";
import type { EmbeddedNodeOptions, NodeOptions, ProgramFlags } from "./options.ts";
import { realTime } from "./process/real-time.ts";
import { checkSingle } from "./single/single-options.ts";
import { skippingClock } from "./single/skipping-clock.ts";
import { TemporaryDirectory } from "./single/temporary-directory.ts";

type CamelCase<Name> = Name extends `${infer First}-${infer Rest}`
  ? `${First}${Capitalize<CamelCase<Rest>>}`
  : Name;

/** The options that the flags declare. `flagsOf` does not compile if `EmbeddedNodeOptions` lacks one of them. */
type FlagOption = {
  [Name in NodeFlag]: NodeFlags[Name] extends { option: infer Option }
    ? Option & string
    : CamelCase<Name>;
}[NodeFlag];

const flagOptions = nodeFlagList.flatMap(([flag, { option = camelCase(flag), value }]) =>
  option === null ? [] : [{ flag, option: option as FlagOption, isSwitch: value === undefined }],
);

const otherOptions: readonly Exclude<keyof EmbeddedNodeOptions, FlagOption>[] = [
  "secret",
  "log",
  "observe",
  "network",
  "logStore",
  "clock",
  "single",
];

const optionNames: readonly string[] = [
  ...flagOptions.map(({ option }) => option),
  ...otherOptions,
];

function checkNames(options: object, names: readonly string[]): void {
  const unknown = Object.keys(options).find((name) => !names.includes(name));
  if (unknown === undefined) return;
  throw new UsageError(`there is no option \`${unknown}\`; use ${names.join(", ")}`);
}

/** A node in another program has no prompt, so `--no-repl` changes nothing. */
const noPrompt = { KV_NO_REPL: "1" };

export function setupOf(options: NodeOptions): NodeSetup {
  const { http, log = printStderr, secret, observe, network, logStore, clock } = options;
  const isSingle = options.single === true;
  const hasHttp = http !== false && (http !== undefined || !isSingle);
  const temporary = isSingle && options.dataDir === undefined ? new TemporaryDirectory() : null;
  const defaults: NodeFlagValues = {
    ...(isSingle && { nodeid: "1", "log-level": "warn" }),
    ...(temporary && { "data-dir": temporary.path, "unsafe-disk": true }),
  };
  return {
    config: () => {
      if (observe) checkObserver(observe);
      checkSingle({ ...options });
      const flags = { ...defaults, ...flagsOf(options) };
      rejectUnreadVariables(process.env, { options, hasHttp });
      // An ignored hold would make an upgrade final, so this variable counts even beside options.
      const { KV_FEATURES_OF } = process.env;
      return nodeConfig(flags, { KV_SECRET: secret, KV_FEATURES_OF, ...noPrompt }, isSingle);
    },
    hasHttp,
    ...(isSingle && { ownClock: skippingClock(realTime) }),
    ...(temporary && { temporary }),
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

/** For a program that takes the flags and environment variables of `kv --nodeid`, beside its `own` flags. */
export function setupOfCommandLine(own?: ProgramFlags): NodeSetup {
  return {
    config: () => {
      rejectMisspellings(process.env, { among: nodeVariables });
      return nodeConfig(flagsIn(process.argv.slice(2), own), { ...process.env, ...noPrompt });
    },
    hasHttp: true,
    print: printStderr,
    warnings: unknownVariables(process.env).map(({ warning }) => warning),
    worded: (sentence) => sentence,
    isForUser: true,
  };
}

function flagsIn(words: readonly string[], given: ProgramFlags | undefined): NodeFlagValues {
  // Only a program that reads the command line itself can use positional arguments.
  const allowPositionals = given !== undefined;
  const own = allowPositionals ? given : {};
  checkProgramFlags(own);
  const options = Object.fromEntries(
    nodeFlagList.map(
      ([name, { value }]) => [name, { type: value === undefined ? "boolean" : "string" }] as const,
    ),
  );
  // A long flag may have one dash.
  const args = words.map((word) =>
    Object.hasOwn(options, /^-([^=]+)/.exec(word)?.[1] ?? "") ? `-${word}` : word,
  );
  try {
    const { values } = parseArgs({ args, options: { ...own, ...options }, allowPositionals });
    return Object.fromEntries(Object.entries(values).filter(([name]) => !Object.hasOwn(own, name)));
  } catch (error) {
    const { code, message } = error as NodeJS.ErrnoException;
    const known = Object.keys({ ...own, ...options }).map((name) => `--${name}`);
    const advice =
      code === "ERR_PARSE_ARGS_UNKNOWN_OPTION"
        ? "; name a flag of the program in the option `programFlags` of `serve`"
        : "";
    const line = message.replaceAll("\n", " ").replace(/\.$/, "");
    throw new UsageError(`${line}${advice}; the flags are ${known.join(", ")}`);
  }
}

function checkProgramFlags(own: ProgramFlags): void {
  const isFlag = (flag: ProgramFlags[string] | null): boolean =>
    flag?.type === "string" || flag?.type === "boolean";
  if (typeof own !== "object" || own === null || !Object.values(own).every(isFlag)) {
    const example = '{ port: { type: "string" }, verbose: { type: "boolean" } }';
    throw new UsageError(`\`programFlags\` is invalid; use the form ${example}`);
  }
  const taken = nodeFlagList.find(([name]) => Object.hasOwn(own, name));
  if (taken === undefined) return;
  throw new UsageError(`--${taken[0]} is a flag of the node; use another name in \`programFlags\``);
}

/** For `serve`, whose options of the node replace the command line. `own` names its other options. */
export function setupOfService(options: EmbeddedNodeOptions, own: readonly string[]): NodeSetup {
  const setup = setupOf(options);
  const config = (): NodeConfig => {
    const [name] = Object.keys(options).filter((each) => each !== "programFlags");
    const given = name === undefined ? "an empty object of options" : `the option \`${name}\``;
    const cause = `with ${given}, \`serve\` reads no flags and no environment variables`;
    if (Object.hasOwn(options, "programFlags")) {
      throw new UsageError(`${cause}; remove \`programFlags\`, or the options of the node`);
    }
    checkNames(options, [...new Set([...optionNames, ...own])]);
    if (options.id !== undefined || options.single) {
      rejectUnreadDirectory(process.argv.slice(2), options);
      return setup.config();
    }
    const advice =
      "add `id` or `single: true`, or use only the options `keyspace` and `programFlags`, and the options for methods";
    throw new UsageError(`id is missing; ${cause}; ${advice}`);
  };
  return { ...setup, config };
}

/** The values of the flags that mean the same as `options`. Throws if an option does not exist. */
function flagsOf(options: NodeOptions): NodeFlagValues {
  checkNames(options, optionNames);
  const flags: Record<string, string | true> = {};
  for (const { flag, option, isSwitch } of flagOptions) {
    const value: unknown = options[option];
    if (isSwitch && value) flags[flag] = true;
    if (!isSwitch && value !== undefined && value !== false) flags[flag] = textOf(value);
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
  const named = sentence.replaceAll(
    /--([a-z][a-z-]*)/g,
    (text, name: string) => flagOptions.find(({ flag }) => flag === name)?.option ?? text,
  );
  return named
    .replaceAll("KV_SECRET", "secret")
    .replaceAll(/ \(KV_(?:OPEN|NO_TLS|UNSAFE_DISK)=1\)/g, "");
}
