/**
 * Commands such as `kv get KEY`: each sends one request to a running cluster over HTTP, prints the answer
 * and ends with an exit code. Data goes to standard output, everything else to standard error.
 *
 * Parsing and rendering are those of the prompt (`repl/`). A shell has some additions: values from files (`given-command.ts`),
 * `list` without a limit (`listing.ts`), and `lock acquire NAME -- COMMAND` (`hold.ts`).
 */

import { nameOfDefault } from "../../client/keyspaces/keyspace-name.ts";
import type { FlagTable, FlagValues } from "../../node/config/flag.ts";
import type { Invocation, Subcommand } from "../command-line/subcommand.ts";
import type { FamilyUsage } from "../../repl/parse/family-usage.ts";
import { runsInKeyspace } from "../../server/api/operations/command.ts";
import { existsSync, writeFileSync } from "node:fs";
import type { Failure, WriteOutcome } from "../../server/store/failure.ts";
import type { EnterValues } from "../../server/domains/leases/entering.ts";
import type { DeclaredQuestion } from "../../repl/parse/declared-words.ts";
import type { GivenFlags } from "../../repl/parse/word-arguments.ts";
import type { Mode } from "../../server/store/format/mode.ts";
import { jsonLine, renderLine } from "../../server/store/format/terminal-text.ts";
import { unnamedKeyspace } from "../../repl/execute/keyspace.ts";
import { ask } from "../../repl/execute/question.ts";
import { type ReplyForms } from "../../server/store/format/reply-forms.ts";
import { renderReplyData, renderReply } from "../../repl/render/reply-text.ts";
import { UsageError, exitCodeOf, exitCodes, type ExitCode } from "../../node/process/exit.ts";
import { masterTokenIn, safeForSecrets, withSecretAdvice } from "../command-line/master-token.ts";
import { useAccessToken } from "../../node/outbound/access-token.ts";
import {
  clientFlags,
  endpointsOf,
  keyspaceFlags,
  keyspaceOf,
  parseMode,
  type DataTarget,
} from "../../node/config/endpoints.ts";
import type { KeyspaceUpload } from "../directory/keyspace-upload.ts";
import type { CommandWords } from "./child-command.ts";
import { cutCommand, givenCommand } from "./given-command.ts";
import type { TakeValues } from "./hold.ts";
import { printLines } from "./line-output.ts";
import { runList } from "./listing.ts";
import { askWithRetryKey } from "./retry-key.ts";
import { librarySockets } from "../remote/direct-client.ts";
import { ReadProgress } from "../remote/read-progress.ts";
import { RemoteStore } from "../remote/remote-store.ts";
import { OutputError, printStderr, write } from "../../node/process/output.ts";
import { assert } from "../../server/base/assert.ts";
import type { CommandStore } from "../../server/store/command-store.ts";
import { shutdownSignals } from "../process/signals.ts";
import { keyFlags } from "../archive/key/key-flag.ts";
import { restoreTargetOf, targetFlags } from "../archive/restore/target.ts";

/** The last paragraphs of the help of each command that sends a request. */
export const aboutRequests =
  "An argument that begins with a dash goes after --, as in kv put key -- --value. A negative number\n" +
  "does not need this.\n\n" +
  "Exit codes: 0 done; 1 the answer is no, such as not found; 2 wrong usage; 3 no node was reached,\n" +
  "the outcome is unknown, or the answer could not be written.";

const fileFlag = { value: "FILE", help: "Read the value from a file (-: standard input)" };

/** Flags that exist in a shell but not at the prompt. */
const shellFlags: Readonly<Record<string, FlagTable>> = {
  put: { file: fileFlag },
  append: { file: fileFlag },
  stream: {
    file: {
      ...fileFlag,
      help: "append: read the value from a file (-: standard input)",
      actions: ["append"],
    },
  },
  txn: { file: { ...fileFlag, help: "Read the JSON from a file (-: standard input)" } },
  keyspace: {
    file: { value: "FILE", help: "restore: Take the data from this backup", actions: ["restore"] },
    archive: {
      value: "LOCATION",
      help: "restore: Take the data from this archive",
      actions: ["restore"],
    },
    at: { ...targetFlags.at, actions: ["restore"] },
    revision: { ...targetFlags.revision, actions: ["restore"] },
    "key-file": { ...keyFlags["key-file"], actions: ["restore"] },
    "from-keyspace": {
      value: "NAME",
      help: "restore: The name of the keyspace in the backup, if it differs",
      actions: ["restore"],
    },
  },
  token: {
    "secret-file": {
      value: "FILE",
      help: "Use the secret of the nodes instead of a token, on a machine of a node or over HTTPS",
    },
    out: {
      value: "FILE",
      help: "create: store the token in a new file that other users cannot read",
    },
  },
};

const groups = { key: "keys", session: "coordination", cluster: "cluster" } as const;

/** A usage of the prompt as a shell shows it: `incr KEY [BY]` becomes `incr <key> [by]`. */
const shellUsage = (usage: string): string =>
  usage
    .replace(/ACTION .*/, "ACTION [...words]")
    .replaceAll(/ ([A-Z]+)/g, " <$1>")
    .toLowerCase();

/** A long list is cut, because the help of the command has all actions. */
const actionsText = (names: readonly string[]): string =>
  names.length > 12 ? `${names.slice(0, 8).join(", ")} and more` : names.join(", ");

/** A command that the prompt has too. */
export function requestCommand(atPrompt: FamilyUsage): Subcommand {
  const { name, family, actions, commands } = atPrompt;
  const { subject, inShell } = family;
  const help = inShell?.help ?? atPrompt.help;
  const isData = runsInKeyspace(family);
  const needsAction = commands.every((command) => command.name !== name);
  return {
    usage: shellUsage(atPrompt.usage),
    group: groups[subject],
    example: `kv ${atPrompt.example}`,
    ...inShell,
    help: needsAction ? `${help}: ${actionsText(Object.keys(actions))}` : help,
    get flags() {
      const ofData = isData ? keyspaceFlags : {};
      return { ...shellFlags[name], ...atPrompt.flags, ...ofData, ...clientFlags };
    },
    actions,
    footer: aboutRequests,
    run: (given) => runClientCommand(atPrompt, given, isData),
  };
}

/** The given flags that the command has at the prompt too. */
function promptFlagsIn(flags: FlagValues, usage: FamilyUsage): GivenFlags {
  const own = Object.keys(usage.flags).flatMap((flag) =>
    flags[flag] === undefined ? [] : [[flag, flags[flag]] as const],
  );
  return new Map(own);
}

const outcomes: Readonly<Record<WriteOutcome, string>> = {
  not_applied: "not_applied: nothing was changed",
  unknown: "unknown: it may have happened",
};

/** Runs the command and ends the process with its exit code. */
async function runClientCommand(
  usage: FamilyUsage,
  { words, wordsBehind, flags }: Invocation,
  isData: boolean,
): Promise<void> {
  const text = (flag: string): string | undefined => flags[flag]?.toString();
  const mode = parseMode(text("output"));
  const [secretFile, out] = [text("secret-file"), text("out")];
  const endpoints = (secretFile === undefined ? endpointsOf : safeForSecrets)(text("endpoints"));
  const keyspace = isData ? keyspaceOf(text("keyspace")) : nameOfDefault;
  if (secretFile !== undefined) useAccessToken(masterTokenIn(secretFile));
  const options = { flags: promptFlagsIn(flags, usage), wordsBehind, file: text("file") };
  if (out !== undefined && existsSync(out)) throw new UsageError(`--out: ${out} exists already`);
  const { own: before, command: held } = cutCommand(words, wordsBehind, usage);
  const command = await givenCommand(usage, before, options);
  const unnamed = unnamedKeyspace(command, () => keyspaceOf(undefined));
  if (unnamed !== null) throw new UsageError(unnamed.detail);
  if (usage.name === "compact")
    process.exit(await compactEach({ endpoints, keyspace }, command, mode));
  if (held !== null)
    return hold(command, held, { endpoints, keyspace, mode, flags: options.flags });
  const progress = new ReadProgress(mode);
  const store = new RemoteStore(endpoints, {
    keyspace,
    sockets: librarySockets(),
    showProgress: (said) => progress.show(said),
  });
  const tell = mode === "json" ? undefined : printStderr;
  const run = () => restoreOf(command, text, { endpoints, tell }) ?? answerOf(store, command, mode);
  const restores = command.command.name === "keyspace restore" && flags["dry-run"] !== true;
  const answer = restores
    ? await (await import("../remote/node-disks.ts")).withHistoryCost(store, run)
    : await run();
  progress.clear();
  if (answer === null) process.exit(exitCodes.done);
  if (!answer.ok) refuse(withSecretAdvice(answer, secretFile), mode);
  const { isTTY, columns } = process.stdout;
  const said = storedIn(out, answerFor(mode, answer, isTTY ? columns : null));
  try {
    if (said !== null) await write(process.stdout, said);
  } catch (error) {
    const isLost = error instanceof OutputError && isChanging(command);
    throw isLost ? error.afterWrite(answer.text(null) ?? answer.remark ?? "") : error;
  }
  if (mode !== "json" && answer.remark !== null) printStderr(answer.remark);
  if (mode !== "json" && answer.warning !== undefined) printStderr(answer.warning);
  process.exit(answer.isNo ? exitCodes.refused : exitCodes.done);
}

/** Stores a new token in a file instead of printing it. Null if it was stored. */
function storedIn(
  path: string | undefined,
  said: string | Uint8Array | null,
): string | Uint8Array | null {
  if (path === undefined || said === null) return said;
  try {
    writeFileSync(path, said, { mode: 0o600, flag: "wx" });
    return null;
  } catch (error) {
    const { code } = error as NodeJS.ErrnoException;
    const what = code === "EEXIST" ? "exists already" : `cannot be written (${code})`;
    printStderr(`kv: ${path} ${what}, so the new token is printed here`);
    return said;
  }
}

/** Null unless the command restores a keyspace from a file or an archive. `text` returns the value of a flag. */
function restoreOf(
  { command, values }: DeclaredQuestion,
  text: (flag: string) => string | undefined,
  given: Pick<KeyspaceUpload, "endpoints" | "tell">,
): Promise<ReplyForms | Failure> | null {
  if (command.name !== "keyspace restore") return null;
  const [file, archive, source] = [text("file"), text("archive"), text("from-keyspace")];
  const upload = { ...given, source, values: values as KeyspaceUpload["values"] };
  const target = restoreTargetOf({ at: text("at"), revision: text("revision") }, Date.now());
  const isSplit = upload.values.shards !== undefined;
  const unlessForeign = async (restore: () => Promise<ReplyForms | Failure>) => {
    const { foreignRestoreObstacle } = await import("../directory/foreign-restore.ts");
    return (await foreignRestoreObstacle(upload)) ?? restore();
  };
  if (archive !== undefined) {
    if (isSplit)
      throw new UsageError(
        "--shards cannot be combined with --archive; use --file with a backup from kv backup",
      );
    if (file !== undefined)
      throw new UsageError("--archive cannot be combined with --file; use one of them");
    return import("../archive/restore/commands.ts").then(({ restoreKeyspaceFromArchive }) =>
      unlessForeign(() =>
        restoreKeyspaceFromArchive({ ...upload, file: archive, keyFile: text("key-file") }, target),
      ),
    );
  }
  if (target.kind !== "newest")
    throw new UsageError("--at and --revision need an archive; add --archive LOCATION");
  if (text("key-file") !== undefined)
    throw new UsageError("--key-file needs an archive; add --archive LOCATION");
  if (file === undefined && source !== undefined)
    throw new UsageError("--from-keyspace names a keyspace in a backup; add --file BACKUP");
  if (file === undefined) return null;
  if (isSplit)
    return import("../split/split.ts").then(({ restoreSplit }) =>
      unlessForeign(() => restoreSplit({ ...upload, file })),
    );
  return import("../directory/keyspace-upload.ts").then(({ restoreFromFile }) =>
    unlessForeign(() => restoreFromFile({ ...upload, file })),
  );
}

function answerOf(
  store: RemoteStore,
  command: DeclaredQuestion,
  mode: Mode,
): Promise<ReplyForms | Failure | null> {
  if (command.command.follow !== undefined) return runStream(store, command, mode);
  if (command.command.hasProgress === true)
    return ask(store, command, untilInterrupted(), mode === "json" ? undefined : printStderr);
  const rows = command.command.listing?.(command.values);
  if (rows !== undefined) return runList(store, rows, mode);
  return askWithRetryKey(command, (question) => ask(store, question));
}

/** Sends a request to every endpoint. The exit code is that of the last failure. */
async function compactEach(
  { endpoints, keyspace }: DataTarget,
  question: DeclaredQuestion,
  mode: Mode,
): Promise<ExitCode> {
  let code: ExitCode = exitCodes.done;
  const replies: ReplyForms[] = [];
  for (const endpoint of endpoints) {
    const answer = await ask(new RemoteStore([endpoint], { keyspace }), question);
    if (answer.ok) {
      replies.push(answer);
      await write(process.stdout, `${renderReply(mode, answer, null)}\n`);
      continue;
    }
    if (answer.code === "no_keyspace") refuse(answer, mode);
    code = exitCodeOf(answer);
    const address = endpoint.replace(/^https?:\/\//, "");
    const isNamed = answer.detail.startsWith(address);
    const detail = isNamed ? answer.detail : `${address}: ${answer.detail}`;
    printStderr(refusedIn(mode, { ...answer, detail }));
  }
  if (replies.length === 0) return code;
  const revision = question.values["revision"] as number | undefined;
  const { uncompacted } = await import("./compaction.ts");
  const rest = await uncompacted({ endpoints, keyspace }, replies, revision);
  if (rest === null) return code;
  printStderr(refusedIn(mode, rest));
  return code === exitCodes.done ? exitCodeOf(rest) : code;
}

function refusedIn(mode: Mode, failure: Failure): string {
  if (mode === "json") return jsonLine(failure);
  // The detail of `already_applied` describes the outcome itself.
  const isSaid = failure.outcome === undefined || failure.code === "already_applied";
  const outcome = isSaid ? "" : `; ${outcomes[failure.outcome]}`;
  const refusal = failure.refusal === undefined ? "" : ` ${jsonLine(failure.refusal)}`;
  return `kv: ${renderLine(failure.detail)}${refusal}${outcome}`;
}

/** Prints the failure, and ends the process with its exit code. */
export function refuse(failure: Failure, mode: Mode): never {
  printStderr(refusedIn(mode, failure));
  process.exit(exitCodeOf(failure));
}

async function hold(
  question: DeclaredQuestion,
  command: CommandWords,
  { mode, flags, ...target }: DataTarget & { mode: Mode; flags: GivenFlags },
): Promise<never> {
  const other = ["lease", "idempotency-key"].find((flag) => flags.has(flag));
  if (other !== undefined) {
    throw new UsageError(`--${other} cannot be combined with a command, which gets its own lease`);
  }
  // `cutCommand` returns a command only for these questions.
  const {
    family: { family: kind },
    values,
  } = question;
  const { runHolding, runJob } = await import("./hold.ts");
  const ended =
    kind === "lock" || kind === "election"
      ? await runHolding({ ...(values as EnterValues), kind }, command, target)
      : await runJob(values as TakeValues, command, target);
  if (typeof ended !== "number") refuse(ended, mode);
  process.exit(ended);
}

/**
 * Whether a command changes data. If standard output fails, its answer is part of the error message. The answers about the
 * cluster are left out, because one of them is a secret.
 */
const isChanging = ({ command, family }: DeclaredQuestion): boolean =>
  command.isWrite && family.subject !== "cluster";

/** A pipe gets the exact bytes of a value. A terminal gets text without control characters. */
function answerFor(
  mode: Mode,
  answer: ReplyForms,
  columns: number | null,
): string | Uint8Array | null {
  if (mode === "json") return `${jsonLine(answer.json)}\n`;
  if (mode === "text" && answer.bytes !== undefined && columns === null) return answer.bytes;
  const text = renderReplyData(mode, answer, columns);
  return text === null ? null : `${text}\n`;
}

/**
 * A stream such as `kv watch`: prints one line for each change until Ctrl-C, or until the reader of the output is gone.
 * Returns null after an interruption, otherwise the failure.
 */
async function runStream(
  store: CommandStore,
  { command, values }: DeclaredQuestion,
  mode: Mode,
): Promise<Failure | null> {
  // If the lines end by themselves, an interruption is no success.
  const signal = command.run === undefined ? untilInterrupted() : new AbortController().signal;
  assert(command.follow !== undefined, "a stream has `follow`");
  const answer = await command.follow(store, values, signal);
  if (signal.aborted) return null;
  if (!answer.ok) return answer;
  return printLines(answer.batches, mode);
}

function untilInterrupted(): AbortSignal {
  const controller = new AbortController();
  const interrupt = (): void => controller.abort();
  for (const signal of shutdownSignals()) process.on(signal, interrupt);
  for (const event of ["error", "close"]) process.stdout.on(event, interrupt);
  return controller.signal;
}
