/**
 * The prompt of a store. It has two forms: `runTerminal` for a person, and `runPipe` for input whose lines
 * are commands. Both execute one command after another and print the answers in the same order.
 *
 *   keys or bytes ──> lines ──> line-executor.ts ──> execute/execute.ts ──> text
 *
 * - `terminal/` reads keys, edits the line, completes words and keeps the history.
 * - `line-executor.ts` joins the lines of a transaction and keeps settings such as `.mode`.
 * - `parse/` turns a line into a question, `execute/` asks the store, `render/` makes text of the answer.
 *
 * The store is the contract of `server/store/store.ts`. So the prompt works the same on a node and over
 * HTTP, and the shell commands of `cmd/requests/` use the same parser and the same texts.
 */

import { lineTooLong, type Problem } from "./parse/words.ts";
import type { CommandStore } from "../server/store/command-store.ts";
import type { Failure } from "../server/store/failure.ts";
import type { ExecutedLine } from "./execute/execute.ts";
import type { PromptKeyspaces } from "./execute/keyspace.ts";
import { completer } from "./terminal/completion.ts";
import { drained, type Drainable } from "./terminal/drained.ts";
import { History } from "./terminal/history.ts";
import { LineSplitter, type Line } from "./parse/line-splitter.ts";
import {
  Terminal,
  type JobControl,
  type TerminalInput,
  type TerminalOutput,
} from "./terminal/terminal.ts";
import { LineExecutor } from "./line-executor.ts";
import { TextInput } from "./parse/text-input.ts";

/** Maximum number of pasted lines that wait. If there are more, reading from the keyboard pauses. */
export const waitingLinesMax = 1_000;

export interface RunTerminalOptions extends Pick<
  RunPipeOptions,
  "keyspaces" | "monotonicMs" | "store"
> {
  /** Returns the text before the line, such as `nodePrompt(…)`. It is called for each redraw. */
  readonly prompt: () => string;
  readonly input: TerminalInput;
  readonly output: TerminalOutput;
  /** The history file. Null keeps the history in memory. */
  readonly historyPath: string | null;
  /** A line that is printed above the first prompt. */
  readonly greeting?: string;
  /** Without job control, Ctrl-Z has no effect. */
  readonly jobControl?: JobControl;
}

export interface TerminalPrompt {
  /** Resolves after `exit`, after Ctrl-D on an empty line, or when the terminal is closed. */
  readonly ended: Promise<"exit">;
  /** Prints log lines above the line that is being typed. Control characters are escaped. */
  printAbove(text: string): void;
  /** Redraws the prompt after its text has changed. */
  refresh(): void;
  /** Restores the terminal. Call it before the process ends for another reason. */
  close(): void;
  /** Takes the terminal again after `close`. */
  open(): void;
}

/** The prompt of a node, such as `kv[1 leader]> `. */
export function nodePrompt(nodeId: number, role: string): string {
  return `kv[${nodeId} ${role}]> `;
}

/** Starts a prompt on a terminal. The terminal is restored when `ended` settles. */
export function runTerminal(options: RunTerminalOptions): TerminalPrompt {
  const runner = new TerminalRunner(options);
  if (options.greeting !== undefined) runner.terminal.printAbove(options.greeting);
  return {
    ended: runner.ended,
    printAbove: (text) => runner.terminal.printAbove(text),
    refresh: () => runner.terminal.refresh(),
    close: () => runner.terminal.close(),
    open: () => runner.terminal.open(),
  };
}

/** Executes the lines of the terminal in order, one at a time. */
class TerminalRunner {
  readonly terminal: Terminal;
  readonly ended: Promise<"exit">;
  readonly #executor: LineExecutor;
  readonly #history: History;
  readonly #waiting: string[] = [];
  /** Interrupts the current command. Null if no command is running. */
  #running: AbortController | null = null;
  #endsAfterWaiting = false;
  readonly #end: (error?: unknown) => void;

  constructor(options: RunTerminalOptions) {
    const { promise, resolve, reject } = Promise.withResolvers<"exit">();
    this.ended = promise;
    this.#end = (error) => {
      this.terminal.close();
      if (error === undefined) resolve("exit");
      else reject(error);
    };
    this.#executor = new LineExecutor(options.store, options.monotonicMs, options.keyspaces);
    const { keyspace } = this.#executor;
    this.#history = History.open(options.historyPath);
    this.terminal = new Terminal({
      input: options.input,
      output: options.output,
      jobControl: options.jobControl,
      prompt: () => (this.#executor.isOpen ? "... " : keyspace.shownIn(options.prompt())),
      history: this.#history.lines,
      complete: (before) =>
        completer(keyspace.store, undefined, (signal) => keyspace.names(signal))(before),
      onLine: (line) => this.#enter(line),
      onInterrupt: () => this.#interrupt(),
      onEndOfInput: () => {
        this.#endsAfterWaiting = true;
        this.#runWaiting();
      },
      onHangup: () => this.#end(),
      onError: this.#end,
    });
  }

  #enter(line: string): void {
    this.#history.add(line);
    this.#waiting.push(line);
    if (this.#waiting.length >= waitingLinesMax) this.terminal.setPaused(true);
    this.#runWaiting();
  }

  #interrupt(): boolean {
    const count = this.#discardWaiting();
    this.#running?.abort();
    if (this.#executor.drop()) return true;
    return count > 0 || this.#running !== null;
  }

  /** Returns the number of discarded lines. */
  #discardWaiting(): number {
    const count = this.#waiting.length;
    this.#waiting.length = 0;
    if (count > 0) {
      this.terminal.printAbove(
        `${count} waiting ${count === 1 ? "line was" : "lines were"} discarded`,
      );
    }
    return count;
  }

  #runWaiting(): void {
    if (this.#running !== null) return;
    const line = this.#waiting.shift();
    if (this.#waiting.length < waitingLinesMax / 2) this.terminal.setPaused(false);
    if (line === undefined) {
      this.terminal.setBusy(false);
      if (this.#endsAfterWaiting) this.#end();
      return;
    }
    this.#running = new AbortController();
    this.terminal.echo(line);
    this.terminal.setBusy(true);
    this.#run(line, this.#running.signal).catch(this.#end);
  }

  async #run(line: string, signal: AbortSignal): Promise<void> {
    const { text, exit, warning, endsScript } = await this.#executor.execute(line, {
      signal,
      columns: this.terminal.columns,
      print: (shown) => {
        this.terminal.printAbove(shown);
        return this.terminal.drained();
      },
    });
    if (warning !== undefined) this.terminal.printAbove(warning);
    if (text !== null) this.terminal.printAbove(text);
    if (endsScript === true) this.#discardWaiting();
    await this.terminal.drained();
    this.#running = null;
    if (exit) this.#end();
    else this.#runWaiting();
  }
}

export interface PipeOutput extends Drainable {
  write(text: string): boolean;
}

export interface RunPipeOptions {
  /** The store of the cluster, and of the keyspace `default`. */
  readonly store: CommandStore;
  /** The other keyspaces, for `use`. */
  readonly keyspaces?: PromptKeyspaces;
  /** For example `process.stdin`. */
  readonly input: AsyncIterable<Uint8Array>;
  readonly output: PipeOutput;
  /** Takes the texts of errors. Default: `output`. */
  readonly errors?: PipeOutput;
  /** Takes the warnings, which are no answers. Default: they go with the errors. */
  readonly warn?: (text: string) => void;
  /** Is called for each line that fails. */
  readonly onFailure?: (code: Failure["code"]) => void;
  /** The clock for `.timing`. */
  readonly monotonicMs?: () => number;
}

const notText: Problem = {
  ok: false,
  column: null,
  detail: "the line is not valid UTF-8 and was not executed",
  advice: 'write such bytes as \\xHH in double quotes, for example "\\xff"',
};

/**
 * Executes the lines of the input as commands and prints the answers, without a prompt. Returns "exit"
 * after the command `exit`, and "end" at the end of the input, or after a line that has failed (see `.bail`).
 * The last line needs no newline. Values are escaped as on a terminal, so each takes one line. If the
 * reader of the output is gone, the remaining lines are still executed.
 */
export async function runPipe(options: RunPipeOptions): Promise<"exit" | "end"> {
  const splitter = new LineSplitter();
  const printer = new PipePrinter(options.output);
  const errors = options.errors === undefined ? printer : new PipePrinter(options.errors);
  const executor = new LineExecutor(options.store, options.monotonicMs, options.keyspaces);
  const print = (shown: string): Promise<void> => printer.print(shown);
  const warn: (text: string) => unknown = options.warn ?? ((text) => errors.print(text));
  /** Resolves to null if the next line may be executed. */
  const show = async (executed: ExecutedLine): Promise<"exit" | "end" | null> => {
    const { text, warning, failure, isErrorText = false } = executed;
    if (failure !== undefined) options.onFailure?.(failure);
    if (warning !== undefined) await warn(warning);
    if (text !== null) await (isErrorText ? errors : printer).print(text);
    if (executed.endsScript !== true) return executed.exit ? "exit" : null;
    await warn("no further line is executed, because this one has failed");
    return "end";
  };
  const run = async (line: Line) =>
    show(
      line.ok
        ? await executor.execute(line.text, { columns: null, print })
        : executor.refuse(line.reason === "tooLong" ? lineTooLong : notText),
    );
  const text = new TextInput();
  for await (const chunk of options.input) {
    for (const line of splitter.push(text.push(chunk))) {
      const end = await run(line);
      if (end !== null) return end;
    }
  }
  const last = splitter.end();
  const end = last === null ? null : await run(last);
  await show(await executor.end({ columns: null }));
  return end ?? "end";
}

/** Writes answers. It waits for a slow reader, so that answers do not accumulate in memory. */
class PipePrinter {
  readonly #output: PipeOutput;
  #broken = false;

  constructor(output: PipeOutput) {
    this.#output = output;
    // The listeners are never removed. An error without a listener would end the process, which may be a node.
    const broke = (): void => {
      this.#broken = true;
    };
    output.on("error", broke);
    output.on("close", broke);
  }

  async print(text: string): Promise<void> {
    if (this.#broken) return;
    try {
      if (this.#output.write(`${text}\n`)) return;
    } catch {
      // Deno throws if the disk is full. Other runtimes emit an error.
      this.#broken = true;
      return;
    }
    await drained(this.#output);
  }
}
