/**
 * Parses the command line, runs one command, and ends with an exit code.
 *
 *   1. `command-line/`   checks flags, arguments and environment variables
 *   2. `commands.ts`     lists all commands for the parser and for `--help`
 *   3. `actionOf`        chooses the room that runs the command:
 *
 *        node/           `kv --nodeid N` runs a node, `kv cluster` runs all nodes on this machine
 *        requests/       `kv get …` sends one request to a running cluster, `kv shell` opens a prompt
 *        transfer/       `kv export`, `kv import`
 *        directory/      `kv backup`, `restore`, `check`, `recover`
 *        bench/          `kv bench`
 *
 * `process/` has what all commands share: streams, signals, the log and exit codes. Errors are thrown up to
 * `main`, and `process/fatal-error.ts` turns them into one line and an exit code.
 */

import { readFileSync } from "node:fs";
import { cac } from "cac";
import { LiteralArguments, requireUtf8, type KnownFlags } from "./command-line/arguments.ts";
import { UsageError, endAtOnce } from "../node/process/exit.ts";
import { commandFlags, type Flags } from "../repl/parse/usage.ts";
import { nearestCommand } from "../repl/parse/misspellings.ts";
import { benchFlags, benchValueFlags, runBench } from "./bench/bench.ts";
import { runClientCommand, type ClientOptions } from "./requests/client-commands.ts";
import type { ClientCommandName } from "./requests/command-table.ts";
import { readClientCertificates } from "../node/config/client-certificates.ts";
import { readClientToken } from "../node/config/client-token.ts";
import { clientFlags, endpointsOf, parseMode } from "../node/config/endpoints.ts";
import { runStandby } from "./requests/standby.ts";
import { runShell } from "./requests/shell.ts";
import { runCluster } from "./serve/local-cluster.ts";
import { commands, commonFlags, commandHelp } from "./commands.ts";
import { certFlags, runCert } from "./certificates/cert.ts";
import { runSecret } from "./certificates/secret.ts";
import { completionScript } from "./completion.ts";
import {
  nodeConfig,
  nodeFlags,
  readSetting,
  variableOf,
  type NodeFlag,
  type NodeConfig,
  type NodeFlagValues,
} from "../node/config/node-config.ts";
import { type LogFormat, printMessage } from "../node/process/log.ts";
import {
  operatorCommands,
  runOperatorCommand,
  type OperatorCommandName,
  type OperatorSettings,
} from "./directory/operator-commands.ts";
import { ignoreProxies, unknownVariables } from "../node/config/environment.ts";
import { idleSettings } from "../node/config/idle-settings.ts";
import { isSet } from "../node/config/switches.ts";
import { reportFatal } from "../node/process/fatal-error.ts";
import { report, write } from "../node/process/output.ts";
import { runNode } from "./serve/run-node.ts";
import { useAccessToken } from "../node/outbound/access-token.ts";
import { useCertificates } from "../node/outbound/certificates.ts";
import { runExport } from "./transfer/export.ts";
import { importFlags, runImport } from "./transfer/import.ts";
import { requireRuntime, versionLine } from "../node/process/version.ts";

type Options = Readonly<Record<string, unknown>>;

const camelCase = (name: string): string =>
  name.replaceAll(/-([a-z])/g, (_, letter: string) => letter.toUpperCase());

function nodeFlagValues(options: Options, literal: LiteralArguments): NodeFlagValues {
  const values: NodeFlagValues = {};
  for (const name of Object.keys(nodeFlags) as NodeFlag[]) {
    const value = options[camelCase(name)];
    if (value !== undefined) values[name] = literal.text(value);
  }
  return values;
}

/** Returns the value of a flag as it was typed; undefined if the flag is not given. */
const textIn =
  (options: Options, literal: LiteralArguments) =>
  (flag: string): string | undefined => {
    const value = options[camelCase(flag)];
    return value === undefined ? undefined : literal.text(value);
  };

function wantsPrompt(options: Options): boolean {
  const isRefused = isSet("KV_NO_REPL");
  return options["repl"] !== false && !isRefused;
}

function wantsBootstrap(options: Options): boolean {
  const isAsked = isSet("KV_BOOTSTRAP");
  return options["bootstrap"] === true || isAsked;
}

const wantsOpen = (options: Options): boolean => isSet("KV_OPEN") || options["open"] === true;

function clientOptions(
  options: Options,
  literal: LiteralArguments,
  known: Flags = {},
): ClientOptions {
  const text = (flag: string): string | undefined =>
    options[flag] === undefined ? undefined : literal.text(options[flag]);
  const flags = new Map<string, string | true>();
  for (const [name, { value }] of Object.entries(known)) {
    const given = text(camelCase(name));
    if (given !== undefined) flags.set(name, value === null ? true : given);
  }
  return {
    endpoints: text("endpoints"),
    output: text("output"),
    flags,
    wordsBehind: literal.wordsBehind,
    file: text("file"),
    out: text("out"),
    secretFile: text("secretFile"),
  };
}

const isOperatorCommand = (name: string): name is OperatorCommandName =>
  Object.hasOwn(operatorCommands, name);

function operatorSettings(options: Options, literal: LiteralArguments): OperatorSettings {
  const values = nodeFlagValues(options, literal);
  return {
    dataDir: readSetting("data-dir", values, process.env),
    cluster: readSetting("cluster", values, process.env),
    nodeid: readSetting("nodeid", values, process.env),
    endpoints: clientOptions(options, literal).endpoints,
    isForced: options["force"] === true,
    keepsTokens: options["tokens"] !== false,
  };
}

function bench(options: Options, literal: LiteralArguments): Promise<void> {
  const { endpoints, output } = clientOptions(options, literal);
  return runBench({
    endpoints: endpointsOf(endpoints),
    format: parseMode(output) === "json" ? "json" : "text",
    text: (flag) => (options[flag] === undefined ? undefined : literal.text(options[flag])),
    isSet: (flag) => options[flag] === true,
  });
}

/** The format of the last line, which says why the process ends. Only nodes have a log format. */
let endFormat: LogFormat = "text";

/** Reads the format before all other settings, because an error in them must be printed in this format. */
function readEndFormat(flags: NodeFlagValues): void {
  const text = flags["log-format"] ?? process.env["KV_LOG_FORMAT"];
  endFormat = text === "json" ? "json" : "text";
}

/** After an error, also warns of misspelled variables, because they may be the cause. */
function startConfig(flags: NodeFlagValues, options: Options): NodeConfig {
  try {
    const [prompt, bootstrap] = [wantsPrompt(options), wantsBootstrap(options)];
    const isOpen = wantsOpen(options);
    return nodeConfig(flags, { prompt, bootstrap, isOpen, environment: process.env });
  } catch (error) {
    warnOfMisspelled();
    throw error;
  }
}

/** Warns only of variables similar to those of kv. Others may belong to programs around kv. */
function warnOfMisspelled(except: readonly string[] = []): void {
  const misspelled = unknownVariables(process.env).filter(
    ({ name, isMisspelled }) => isMisspelled && !except.includes(name),
  );
  for (const { warning } of misspelled) warn(warning);
}

const warn = (text: string): void =>
  printMessage({ line: `kv: ${text}`, level: "warn", format: endFormat });

type Action = (words: readonly string[], options: Options) => Promise<unknown>;

function actionOf(name: string, literal: LiteralArguments): Action {
  switch (name) {
    case "":
      return (_words, options) => {
        const flags = nodeFlagValues(options, literal);
        requireRuntime();
        return runNode(startConfig(flags, options));
      };
    case "cluster":
      return (_words, options) => {
        const flags = nodeFlagValues(options, literal);
        requireRuntime();
        return runCluster({ flags, prompt: wantsPrompt(options) });
      };
    case "shell":
      return (_words, options) => runShell(endpointsOf(clientOptions(options, literal).endpoints));
    case "export":
      return ([prefix = ""], options) =>
        runExport({
          prefix,
          after: options["after"] === undefined ? undefined : literal.text(options["after"]),
          endpoints: endpointsOf(clientOptions(options, literal).endpoints),
        });
    case "import":
      return ([file], options) =>
        runImport({
          file,
          endpoints: endpointsOf(clientOptions(options, literal).endpoints),
          text: textIn(options, literal),
          isDry: options["dryRun"] === true,
        });
    case "cert":
      return (words, options) => {
        const text = textIn(options, literal);
        const [out, ca, host] = [text("out"), text("ca"), text("host")];
        return report(runCert(words, { out, ca, host, isForced: options["force"] === true }));
      };
    case "secret":
      return (_words, options) => report(runSecret(textIn(options, literal)("out")));
    case "bench":
      return (_words, options) => bench(options, literal);
    case "standby":
      return (words, options) => {
        const { endpoints, output } = clientOptions(options, literal);
        const isForced = options["force"] === true;
        const mode = parseMode(output);
        return runStandby({ words, endpoints: endpointsOf(endpoints), mode, isForced });
      };
    case "completion":
      return ([shell = ""]) => write(process.stdout, completionScript(shell, commands));
    case "help":
      return ([about = ""]) => write(process.stdout, commandHelp(about));
    default:
      if (isOperatorCommand(name)) {
        return (words, options) =>
          runOperatorCommand(name, words, operatorSettings(options, literal));
      }
      return (words, options) =>
        runClientCommand(
          name as ClientCommandName,
          words,
          clientOptions(options, literal, commandFlags[name]),
        );
  }
}

function build(literal: LiteralArguments): ReturnType<typeof cac> {
  const cli = cac("kv");
  for (const [name, { usage, help, flags }] of commands) {
    const command = cli.command(usage, help);
    for (const flag of flags) command.option(flag.usage, flag.help);
    const action = actionOf(name, literal);
    command.action((...given: unknown[]) => {
      const options = given.pop() as Options;
      // `cac` passes the words of `[...words]` as one list.
      const known = given.flat().filter((word) => word !== undefined);
      const words = known.map((word) => literal.text(word));
      const text = textIn(options, literal);
      const names = flags.map((flag) => /--([a-z-]+)/.exec(flag.usage)?.[1] ?? "");
      if (name === "" || name === "cluster") readEndFormat(nodeFlagValues(options, literal));
      else warnOfMisspelled(names.map(variableOf));
      useCertificates(readClientCertificates(text));
      useAccessToken(readClientToken(text("token-file")));
      const environment = process.env;
      idleSettings({ name, action: words[0], flags: names, text, environment }).forEach(warn);
      return action(words, options);
    });
  }
  for (const flag of commonFlags) cli.option(flag.usage, flag.help);
  return cli;
}

/** Translates an error of `cac` into a message that repeats the typed word and names a correction. */
function asUsageError(
  error: unknown,
  { literal, command }: { literal: LiteralArguments; command: string | undefined },
): UsageError | null {
  if (error instanceof UsageError) return error;
  if (!(error instanceof Error) || error.name !== "CACError") return null;
  const help = command ? `kv ${command} --help` : "kv --help";
  const quoted = /`(-{0,2})(.*)`/s.exec(error.message)?.[2] ?? "";
  if (error.message.startsWith("Unknown option")) {
    return new UsageError(`unknown flag ${literal.typedFlag(quoted)}; ${help} lists the flags`);
  }
  if (error.message.startsWith("Unused args")) {
    const word = literal.text(quoted.split("`")[0]);
    if (command === undefined || command === "") return unknownCommand(word);
    return new UsageError(`unexpected argument "${word}"; ${help} shows the usage`);
  }
  if (error.message.startsWith("missing required args")) {
    return new UsageError(`an argument is missing; usage: kv ${quoted}`);
  }
  return new UsageError(`${error.message}; ${help} shows the usage`);
}

function unknownCommand(word: string): UsageError {
  if (word === "version") return new UsageError('there is no command "version"; use kv --version');
  const meant = nearestCommand(word);
  const advice =
    meant !== null && commands.has(meant)
      ? `did you mean kv ${meant}? kv --help lists all commands`
      : "kv --help lists the commands";
  return new UsageError(`there is no command "${word}"; ${advice}`);
}

const promptFlags = Object.values(commandFlags).flatMap((flags) => Object.entries(flags));
const promptFlagNames = (hasValue: boolean): string[] =>
  promptFlags.filter(([, { value }]) => (value !== null) === hasValue).map(([name]) => name);

const knownFlags: KnownFlags = {
  values: new Set([
    ...[...Object.keys(nodeFlags), ...Object.keys(clientFlags), "file"],
    ...[...benchValueFlags, ...promptFlagNames(true)],
    ...[...Object.keys(importFlags), ...Object.keys(certFlags)].filter(
      (name) => name !== "dry-run" && name !== "force",
    ),
  ]),
  bare: new Set([
    ...[
      "no-repl",
      "no-tokens",
      "bootstrap",
      "open",
      "force",
      "help",
      "version",
      "dry-run",
      ...promptFlagNames(false),
    ],
    ...Object.keys(benchFlags).filter((name) => !benchValueFlags.includes(name)),
  ]),
  lists: new Set(promptFlags.filter(([, { isList }]) => isList).map(([name]) => name)),
  short: new Map([
    ["o", "output"],
    ["h", "help"],
    ["v", "version"],
  ]),
};

/** The original bytes of the command line; null if the system does not provide them. */
function commandLine(): Uint8Array | null {
  try {
    return readFileSync("/proc/self/cmdline");
  } catch {
    return null;
  }
}

async function main(words: readonly string[]): Promise<void> {
  ignoreProxies();
  // Another flag may be wrong, and the error must already have this format.
  if (/ --?log-format[= ]json(?: |$)/.test(` ${words.join(" ")}`)) endFormat = "json";
  requireUtf8(words, commandLine());
  const literal = new LiteralArguments(words, knownFlags);
  const cli = build(literal);
  try {
    const { options } = cli.parse(["", "kv", ...literal.argv], { run: false });
    if (options["help"] === true) {
      await write(process.stdout, commandHelp(cli.matchedCommandName ?? ""));
    } else if (options["version"] === true) {
      if (cli.matchedCommandName !== undefined)
        throw new UsageError("--version cannot be combined with a command");
      await write(process.stdout, `${versionLine()}\n`);
    } else {
      await cli.runMatchedCommand();
    }
  } catch (error) {
    throw asUsageError(error, { literal, command: cli.matchedCommandName }) ?? error;
  }
}

// If the reader of the output is gone, as in `kv … 2>&1 | head`, a node continues.
for (const stream of [process.stdout, process.stderr]) stream.on("error", () => {});

main(process.argv.slice(2)).catch((error: unknown) => {
  endAtOnce(reportFatal(error, endFormat));
});
