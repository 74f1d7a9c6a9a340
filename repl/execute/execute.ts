/**
 * Executes one line of the prompt and returns the text to print. The terminal and the pipe both use it.
 *
 *   line ── parse/parser.ts ──> question ── its declaration ──> store
 *   text <── render/reply-text.ts ── reply <────────────────────┘
 *
 * A stream such as `watch` prints while it runs, so it has its own path in `printStream`.
 */

import { runsInKeyspace } from "../../server/api/operations/command.ts";
import { assert } from "../../server/base/assert.ts";
import type { CommandStore } from "../../server/store/command-store.ts";
import type { Failure } from "../../server/store/failure.ts";
import { renderFailure } from "../render/answers.ts";
import { renderProblem, type Problem } from "../parse/words.ts";
import { helpText } from "../parse/usage.ts";
import type { Mode } from "../../server/store/format/mode.ts";
import type { DeclaredQuestion } from "../parse/declared-words.ts";
import { parseLine, type ReplCommand } from "../parse/parser.ts";
import { jsonLine } from "../../server/store/format/terminal-text.ts";
import { unnamedKeyspace, UsedKeyspace } from "./keyspace.ts";
import { ask } from "./question.ts";
import { printPages } from "./listing.ts";
import { type ReplyForms } from "../../server/store/format/reply-forms.ts";
import { renderReply } from "../render/reply-text.ts";
import { defaultSettings, type ExecuteOptions } from "./options.ts";
import { counted } from "../../server/store/format/counted.ts";

/** `text` is null if there is nothing to print, as for a blank line or `exit`. */
export interface ExecutedLine {
  readonly text: string | null;
  readonly exit: boolean;
  /** The code of the error, if the command has failed. An answer such as "not found" is no error. */
  readonly failure?: Failure["code"];
  /** Whether `text` is an error for a person. With `.mode json`, an error is an answer like all others. */
  readonly isErrorText?: boolean;
  /** The line has failed, and the lines after it must not be executed, because they may rely on it. */
  readonly endsScript?: boolean;
  /** A line to print before `text`. */
  readonly warning?: string;
}

export async function executeLine(
  store: CommandStore,
  line: string,
  options: ExecuteOptions,
): Promise<ExecutedLine> {
  const parsed = parseLine(line);
  if (!parsed.ok) return refusedLine(parsed, options.settings?.mode ?? "text");
  const { command } = parsed;
  if (command === null) return { text: null, exit: false };
  const { warning } = parsed;
  const executed = await executeCommand(store, command, options);
  return warning === undefined ? executed : { ...executed, warning: `warning: ${warning}` };
}

/** The answer to a line that is not executed. */
export function refusedLine(problem: Problem, mode: Mode): ExecutedLine {
  const code = "bad_request";
  const failure = { ok: false, code, detail: `${problem.detail}; ${problem.advice}` };
  return failed(mode === "json" ? jsonLine(failure) : renderProblem(problem), code, mode);
}

async function executeCommand(
  ofCluster: CommandStore,
  command: ReplCommand,
  options: ExecuteOptions,
): Promise<ExecutedLine> {
  const { settings = defaultSettings(), monotonicMs = () => 0 } = options;
  const { keyspace = new UsedKeyspace(ofCluster) } = options;
  const { mode } = settings;
  switch (command.name) {
    case "exit":
      return { text: null, exit: true };
    case "help":
      return print(helpText(command.command));
    case "use": {
      const used = await keyspace.use(command.keyspace, options.signal);
      if (!used.ok)
        return failed(mode === "json" ? jsonLine(used) : renderFailure(used), used.code, mode);
      return print(mode === "json" ? jsonLine({ keyspace: used.name }) : `keyspace ${used.name}`);
    }
    case ".mode":
      settings.mode = command.mode ?? mode;
      return print(`mode ${settings.mode}`);
    case ".timing":
      settings.showsTime = command.isOn ?? settings.showsTime;
      return print(`timing ${settings.showsTime ? "on" : "off"}`);
    case ".bail":
      settings.stopsAtError = command.isOn ?? settings.stopsAtError;
      return print(`bail ${settings.stopsAtError ? "on" : "off"}`);
    case "declared": {
      const store = runsInKeyspace(command.family) ? keyspace.store : ofCluster;
      if (command.command.follow !== undefined && command.command.run === undefined) {
        const text = await printStream(store, command, { ...options, mode });
        // Without a signal, nothing would end the stream, so it was refused.
        return options.signal === undefined ? failed(text, "bad_request", mode) : print(text);
      }
      const startMs = monotonicMs();
      const answer =
        unnamedKeyspace(command, () => keyspace.name) ??
        (await answerTo(store, command, { ...options, mode }));
      const text = answer.ok
        ? renderReply(mode, answer, options.columns)
        : refusedIn(mode, answer, command);
      const tookMs = monotonicMs() - startMs;
      const timed = settings.showsTime ? `${text}\n(${tookMs.toFixed(1)} ms)` : text;
      if (!answer.ok) return failed(timed, answer.code, mode);
      const { warning } = answer;
      return warning === undefined || mode === "json" ? print(timed) : { ...print(timed), warning };
    }
  }
}

const print = (text: string): ExecutedLine => ({ text, exit: false });

const failed = (text: string, failure: Failure["code"], mode: Mode): ExecutedLine => ({
  text,
  exit: false,
  failure,
  isErrorText: mode !== "json",
});

async function answerTo(
  store: CommandStore,
  question: DeclaredQuestion,
  options: ExecuteOptions & { readonly mode: Mode },
): Promise<ReplyForms | Failure> {
  const { mode, print: printPage, signal } = options;
  const rows = question.command.listing?.(question.values);
  const answer =
    rows !== undefined && mode !== "json" && printPage !== undefined
      ? printPages(store, rows, { ...options, mode, print: printPage })
      : ask(store, question, signal, (line) => void (mode === "json" || printPage?.(line)));
  return signal === undefined ? answer : Promise.race([answer, interrupted(signal, question)]);
}

const refusedIn = (mode: Mode, failure: Failure, { family }: DeclaredQuestion): string =>
  mode === "json" ? jsonLine(failure) : renderFailure(failure, family.subject);

/** Resolves when the user interrupts the command. */
function interrupted(signal: AbortSignal, question: DeclaredQuestion): Promise<Failure> {
  const detail = `interrupted${unknownOutcomeOf(question)}`;
  return new Promise((resolve) => {
    const give = (): void => resolve({ ok: false, code: "timeout", detail });
    signal.addEventListener("abort", give, { once: true });
  });
}

function unknownOutcomeOf({ command, family }: DeclaredQuestion): string {
  const what = family.subject === "key" ? "the write" : "it";
  const advice =
    command.ifInterrupted ?? `${what} may have happened: check with ${family.checkWith}`;
  return command.isWrite ? `; ${advice}` : "";
}

const needsTerminal = ({ name }: DeclaredQuestion["command"]): string =>
  renderProblem({
    ok: false,
    column: null,
    detail: `${name.split(" ").at(-1)} needs a terminal, because only Ctrl-C ends it`,
    advice: `in a shell: kv ${name}`,
  });

/**
 * A stream such as `watch` at the prompt: prints one line for each change until it is interrupted.
 * Returns the last line: the number of changes, or an error.
 */
async function printStream(
  store: CommandStore,
  { command, values }: DeclaredQuestion,
  { signal, print: show, mode }: ExecuteOptions & { readonly mode: Mode },
): Promise<string> {
  if (signal === undefined || show === undefined) return needsTerminal(command);
  assert(command.follow !== undefined, "a stream has `follow`");
  const answer = await command.follow(store, values, signal);
  if (!answer.ok) return renderFailure(answer);
  let count = 0;
  for await (const batch of answer.batches) {
    const lines: string[] = [];
    for (const event of batch) {
      if (event.type === "over") return renderFailure(event.failure);
      const texts = [event.text, event.remark].filter((text) => typeof text === "string");
      if (texts.length > 0) lines.push(mode === "json" ? jsonLine(event.json) : texts.join("\n"));
      if (event.text !== null) count++;
    }
    if (lines.length > 0) await show(lines.join("\n"));
  }
  return `(${counted(count, "change", "changes")})`;
}
