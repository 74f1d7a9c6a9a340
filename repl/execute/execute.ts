/**
 * Executes one line of the prompt and returns the text to print. The terminal and the pipe both use it.
 *
 *   line ── parse/parser.ts ──> question ── reply.ts ──> store
 *   text <── render/reply-forms.ts ── reply <────────────┘
 *
 * `watch` prints while it runs, so it has its own path in `watch.ts`.
 */

import type { CommandStore } from "../../server/store/command-store.ts";
import type { Failure } from "../../server/store/failure.ts";
import { renderFailure } from "../render/answers.ts";
import { renderProblem, type Problem } from "../parse/words.ts";
import { helpText } from "../parse/help.ts";
import type { Mode } from "../../server/store/format/mode.ts";
import { parseLine } from "../parse/parser.ts";
import { type Question, type ReplCommand } from "../parse/question.ts";
import { jsonLine } from "../../server/store/format/terminal-text.ts";
import { printPages } from "./listing.ts";
import { ask } from "./reply.ts";
import { type ReplyForms } from "../../server/store/format/reply-forms.ts";
import { renderReply } from "../render/reply-text.ts";
import { defaultSettings, type ExecuteOptions } from "./options.ts";
import { printChanges, printStream } from "./watch.ts";

/** `text` is null if there is nothing to print, as for a blank line or `exit`. */
export interface ExecutedLine {
  readonly text: string | null;
  readonly exit: boolean;
  /** The code of the error, if the command has failed. An answer such as "not found" is no error. */
  readonly failure?: Failure["code"];
  /** Whether `text` is an error for a person. With `.mode json`, an error is an answer like all others. */
  readonly isErrorText?: boolean;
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
  const { command, warning } = parsed;
  if (command === null) return { text: null, exit: false };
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
  store: CommandStore,
  command: ReplCommand,
  options: ExecuteOptions,
): Promise<ExecutedLine> {
  const { settings = defaultSettings(), monotonicMs = () => 0 } = options;
  const { mode } = settings;
  switch (command.name) {
    case "exit":
      return { text: null, exit: true };
    case "help":
      return print(helpText(command.command));
    case ".mode":
      settings.mode = command.mode ?? mode;
      return print(`mode ${settings.mode}`);
    case ".timing":
      settings.showsTime = command.isOn ?? settings.showsTime;
      return print(`timing ${settings.showsTime ? "on" : "off"}`);
    case "watch":
    case "stream": {
      const text = await (command.name === "watch"
        ? printChanges(store, command.options, { ...options, mode })
        : printStream(store, command, { ...options, mode }));
      // Without a signal, nothing would end the stream, so it was refused.
      return options.signal === undefined ? failed(text, "bad_request", mode) : print(text);
    }
    default: {
      const startMs = monotonicMs();
      const answer = await answerTo(store, command, { ...options, mode });
      const text = answer.ok
        ? renderReply(mode, answer, options.columns)
        : refusedIn(mode, answer, command);
      const tookMs = monotonicMs() - startMs;
      const timed = settings.showsTime ? `${text}\n(${tookMs.toFixed(1)} ms)` : text;
      return answer.ok ? print(timed) : failed(timed, answer.code, mode);
    }
  }
}

const print = (text: string): ExecutedLine => ({ text, exit: false });

const failed = (text: string, failure: Failure["code"], mode: Mode): ExecutedLine => ({
  ...{ text, exit: false, failure },
  isErrorText: mode !== "json",
});

async function answerTo(
  store: CommandStore,
  question: Question,
  options: ExecuteOptions & { readonly mode: Mode },
): Promise<ReplyForms | Failure> {
  const { mode, print: printPage, signal } = options;
  const answer =
    question.name === "list" && mode !== "json" && printPage !== undefined
      ? printPages(store, question.options, { ...options, mode, print: printPage })
      : ask(store, question, signal);
  return signal === undefined ? answer : Promise.race([answer, interrupted(signal, question)]);
}

function refusedIn(mode: Mode, failure: Failure, question: Question): string {
  if (mode === "json") return jsonLine(failure);
  return renderFailure(failure, question.name === "declared" ? question.family.subject : "key");
}

/** Resolves when the user interrupts the command. */
function interrupted(signal: AbortSignal, question: Question): Promise<Failure> {
  const detail = `interrupted${unknownOutcomeOf(question)}`;
  return new Promise((resolve) => {
    const give = (): void => resolve({ ok: false, code: "timeout", detail });
    signal.addEventListener("abort", give, { once: true });
  });
}

function unknownOutcomeOf(question: Question): string {
  switch (question.name) {
    case "put":
    case "del":
    case "atomic":
    case "delrange":
    case "txn":
      return "; the write may have happened: check with get";
    case "declared": {
      const { command, family } = question;
      const what = family.subject === "key" ? "the write" : "it";
      const advice =
        command.ifInterrupted ?? `${what} may have happened: check with ${family.checkWith}`;
      return command.isWrite ? `; ${advice}` : "";
    }
    default:
      return "";
  }
}
