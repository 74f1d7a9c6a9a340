/**
 * Parses the command line, runs one command, and ends with an exit code.
 *
 *   1. `commands.ts`     lists the declarations of all commands, from which `cac` gets its commands and options.
 *                        For a line such as `kv get KEY`, `frequent-commands.ts` takes its place
 *   2. `command-line/`   checks flags, arguments and environment variables
 *   3. `run`             of the declaration runs the command, in the folder that declares it:
 *
 *        serve/          `kv --nodeid N` runs a node, `kv cluster` runs all nodes on this machine
 *        requests/       `kv get …` sends one request to a running cluster, `kv shell` opens a prompt
 *        transfer/       `kv export`, `kv import`
 *        directory/      `kv backup`, `restore`, `check`, `recover`
 *        certificates/   `kv cert`, `kv secret`
 *        bench/          `kv bench`
 *
 * `node/process/` has what all commands share: streams, signals, the log and exit codes. Errors are thrown up to
 * `main`, and `fatal-error.ts` turns them into one line and an exit code.
 */

import { readFileSync } from "node:fs";
import { cac } from "cac";
import { readClientCertificates } from "../node/config/client-certificates.ts";
import { readClientToken, reloadedToken } from "../node/config/client-token.ts";
import { mayBeSecret } from "../node/process/private-file.ts";
import { ignoreProxies, rejectMisspellings } from "../node/config/environment.ts";
import {
  camelCase,
  flagUsage,
  variableOf,
  type FlagTable,
  type FlagValues,
} from "../node/config/flag.ts";
import { NodeSettings } from "../node/config/node-settings.ts";
import { useAccessToken } from "../node/outbound/access-token.ts";
import { useCertificates } from "../node/outbound/certificates.ts";
import { NodeIdMissing, UsageError, endAtOnce } from "../node/process/exit.ts";
import { reportFatal } from "../node/process/fatal-error.ts";
import { type LogFormat, printMessage } from "../node/process/log.ts";
import { printStderr, write } from "../node/process/output.ts";
import { versionLine } from "../node/process/version.ts";
import { equivalentLines, flagAdvice, nearestCommand } from "../repl/parse/misspellings.ts";
import { onSqliteFallback } from "../storage/sqlite/open.ts";
import { onUnflushedSync } from "../storage/disk/file-sync.ts";
import { knownFlagsOf, requireUtf8, LiteralArguments } from "./command-line/arguments.ts";
import { idleSettings, rejectIdleVariables } from "./command-line/idle-settings.ts";
import {
  commonFlags,
  offeredFlags,
  type Invocation,
  type Subcommand,
  type Subcommands,
} from "./command-line/subcommand.ts";
import { frequentCommandIn } from "./frequent-commands.ts";
import { firstSteps } from "./command-line/first-steps.ts";
import { commandHelp } from "./help.ts";

type Options = Readonly<Record<string, unknown>>;

/** The format of the last line, which says why the process ends. Only nodes have a log format. */
let endFormat: LogFormat = "text";

const allCommands = async (): Promise<Subcommands> => (await import("./commands.ts")).commands;

const warn = (text: string): void =>
  printMessage({ line: `kv: ${text}`, level: "warn", format: endFormat });

/** The flags of `table` that `cac` has found, with their values as they were typed. */
function flagsIn(options: Options, table: FlagTable, literal: LiteralArguments): FlagValues {
  const flags: Record<string, string | true> = {};
  for (const [name, { value }] of Object.entries(table)) {
    const found = options[camelCase(name)];
    if (found !== undefined) flags[name] = value === undefined ? true : literal.text(found);
    // `cac` reports `--no-repl` as `repl: false`.
    if (name.startsWith("no-") && options[camelCase(name.slice(3))] === false) flags[name] = true;
  }
  return flags;
}

function run(command: Subcommand, given: Invocation): Promise<unknown> {
  const text = (flag: string): string | undefined => given.flags[flag]?.toString();
  onSqliteFallback(warn);
  if (command.startsNodes) {
    // The format is read before all other settings, because an error in them must be printed in this format.
    const format = new NodeSettings(given.flags, process.env).text("log-format");
    endFormat = format === "json" ? "json" : "text";
  } else {
    onUnflushedSync(warn);
  }
  rejectIdleVariables(command, given, process.env);
  rejectMisspellings(process.env, { except: Object.keys(command.flags).map(variableOf) });
  if (command.asksNodes?.(given.words) ?? (command.startsNodes || "endpoints" in command.flags)) {
    useCertificates(readClientCertificates(text, warn));
    useAccessToken(reloadedToken(text("token-file"), readClientToken(text("token-file")), warn));
  }
  idleSettings(command, given, process.env).forEach(warn);
  return command.run(given);
}

function build(literal: LiteralArguments, commands: Subcommands): ReturnType<typeof cac> {
  const cli = cac("kv");
  // `cac` parses the arguments once for each command that it knows. The start of a node has the empty name.
  const [first = ""] = literal.argv;
  const names = commands.has(first) && first !== "" ? [first] : ["", ...literal.argv];
  for (const [commandName, command] of commands) {
    if (!names.includes(commandName)) continue;
    const parser = cli.command(command.usage, command.help);
    for (const [name, flag] of Object.entries(command.flags))
      parser.option(flagUsage(name, flag), flag.help);
    parser.action((...found: unknown[]) => {
      const flags = flagsIn(found.pop() as Options, command.flags, literal);
      // `cac` passes the words of `[...words]` as one list.
      const known = found.flat().filter((word) => word !== undefined);
      const words = known.map((word) => literal.text(word));
      return run(command, { words, wordsBehind: literal.wordsBehind, flags, commands, warn });
    });
  }
  for (const [name, flag] of Object.entries(commonFlags))
    cli.option(flagUsage(name, flag), flag.help);
  return cli;
}

/** Translates an error of `cac` into a message that repeats the typed word and names a correction. */
async function asUsageError(
  error: unknown,
  { literal, command }: { literal: LiteralArguments; command: string | undefined },
): Promise<UsageError | null> {
  if (error instanceof UsageError) return error;
  if (!(error instanceof Error) || error.name !== "CACError") return null;
  const help = command ? `kv ${command} --help` : "kv --help";
  const quoted = /`(-{0,2})(.*)`/s.exec(error.message)?.[2] ?? "";
  if (error.message.startsWith("Unknown option")) {
    return new UsageError(`unknown flag ${literal.typedFlag(quoted)}; ${help} lists the flags`);
  }
  if (error.message.startsWith("Unused args")) {
    // The shell splits `--secret-file $(cat FILE)` if the file has two secrets.
    if (mayBeSecret(String(literal.flags["secret-file"] ?? "")))
      return new UsageError(
        "--secret-file names no file; give the path of a file, not its content",
      );
    const word = literal.text(quoted.split("`")[0]);
    if (command === undefined || command === "") return unknownCommand(word);
    const advice = flagAdvice(command, word) ?? `${help} shows the usage`;
    return new UsageError(`unexpected argument "${word}"; ${advice}`);
  }
  if (error.message.startsWith("missing required args")) {
    return new UsageError(`an argument is missing; usage: kv ${quoted}`);
  }
  return new UsageError(`${error.message}; ${help} shows the usage`);
}

async function unknownCommand(word: string): Promise<UsageError> {
  if (word === "version") return new UsageError('there is no command "version"; use kv --version');
  const { commandNames } = await import("../repl/parse/usage.ts");
  const commands = await allCommands();
  const meant = nearestCommand(word, commandNames);
  // A shell needs quotes around JSON.
  const example = equivalentLines.get(word.toLowerCase())?.replace(/\{.*/, "'$&'");
  const more =
    example === undefined ? "kv --help lists all commands" : `for example: kv ${example}`;
  const advice =
    meant !== null && commands.has(meant)
      ? `did you mean kv ${meant}? ${more}`
      : "kv --help lists the commands";
  return new UsageError(`there is no command "${word}"; ${advice}`);
}

/** The original bytes of the command line; null if the system does not provide them. */
function commandLine(): Uint8Array | null {
  try {
    return readFileSync("/proc/self/cmdline");
  } catch {
    return null;
  }
}

async function main(words: readonly string[], commands: Subcommands): Promise<void> {
  ignoreProxies();
  // Another flag may be wrong, and the error must already have this format.
  if (/ --?log-format[= ]json(?: |$)/.test(` ${words.join(" ")}`)) endFormat = "json";
  requireUtf8(words, commandLine());
  // The flags of all commands are slow to collect, and only a word with a dash can be one.
  const asked = words.some((word) => word.startsWith("-")) ? [...commands.values()] : [];
  const literal = new LiteralArguments(words, knownFlagsOf(asked.map(offeredFlags)));
  const cli = build(literal, commands);
  try {
    const { options } = cli.parse(["", "kv", ...literal.argv], { run: false });
    if (options["help"] === true) {
      await write(process.stdout, commandHelp(cli.matchedCommandName ?? "", commands));
    } else if (options["version"] === true) {
      if (cli.matchedCommandName !== undefined)
        throw new UsageError("--version cannot be combined with a command");
      await write(process.stdout, `${versionLine()}\n`);
    } else {
      await cli.runMatchedCommand();
    }
  } catch (error) {
    throw (await asUsageError(error, { literal, command: cli.matchedCommandName })) ?? error;
  }
}

/** Loads the commands that the line needs, and starts the command. Does not wait for its end. */
export async function startProgram(words: readonly string[]): Promise<void> {
  const commands = frequentCommandIn(words) ?? (await allCommands());
  // If the reader of the output is gone, as in `kv … 2>&1 | head`, a node continues.
  for (const stream of [process.stdout, process.stderr]) stream.on("error", () => {});
  main(words, commands).catch((error: unknown) => {
    const code = reportFatal(error, endFormat);
    if (error instanceof NodeIdMissing && words.length === 0 && endFormat === "text")
      printStderr(`\n${firstSteps()}`);
    endAtOnce(code);
  });
}
