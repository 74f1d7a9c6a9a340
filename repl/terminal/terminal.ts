/**
 * The prompt on a terminal. It reads keys, draws the line that is being typed in the last row, and prints
 * everything else above it:
 *
 *   1. `keys.ts`          decodes the bytes of the terminal into keys
 *   2. `line-editor.ts`   applies a key to the line
 *   3. this file          redraws the last row, and passes a finished line to `onLine`
 *
 * The terminal is in raw mode. kv does not use the `readline` of the runtimes, because they behave
 * differently, and because log lines can only be printed above a row whose content is known.
 */

import { shortenedTo, shown, windowOf } from "../render/display.ts";
import { columnsOf } from "../render/text-width.ts";
import type { Complete, Completion } from "./completion.ts";
import { drained } from "./drained.ts";
import { HistorySearch } from "./history-search.ts";
import type { Drainable } from "./drained.ts";
import { KeyDecoder, bracketedPasteOff, bracketedPasteOn } from "./keys.ts";
import type { Key, KeyEvent } from "./keys.ts";
import { LineEditor } from "./line-editor.ts";
import { renderLine } from "../../server/store/format/terminal-text.ts";

/** The part of `process.stdin` that the prompt uses. */
export interface TerminalInput {
  on(event: "data", listener: (chunk: Uint8Array) => void): unknown;
  on(event: "end" | "close" | "error", listener: () => void): unknown;
  removeListener(event: string, listener: (chunk: Uint8Array) => void): unknown;
  pause(): unknown;
  resume(): unknown;
  setRawMode?(on: boolean): unknown;
  readonly isRaw?: boolean;
}

/** The part of `process.stdout` that the prompt uses. */
export interface TerminalOutput extends Drainable {
  write(text: string): unknown;
  on(event: "resize" | "drain" | "error" | "close", listener: () => void): unknown;
  removeListener(event: "resize" | "drain" | "error" | "close", listener: () => void): unknown;
  readonly columns?: number;
  readonly writableLength?: number;
  readonly writableNeedDrain?: boolean;
}

/** For a process that keeps running when the shell moves it to the background. */
export interface JobControl {
  readonly isInBackground: () => boolean;
  /** Called after Ctrl-Z. */
  readonly onSuspend: () => void;
}

export interface TerminalOptions {
  readonly jobControl?: JobControl | undefined;
  readonly input: TerminalInput;
  readonly output: TerminalOutput;
  /** Called for each redraw. */
  readonly prompt: () => string;
  /** The oldest line is the first. The caller may append lines later. */
  readonly history: readonly string[];
  readonly complete: Complete;
  readonly onLine: (line: string) => void;
  /** Ctrl-C: stops the current command and discards waiting lines. Returns false if there was nothing to stop. */
  readonly onInterrupt: () => boolean;
  /** Called after Ctrl-D on an empty line. */
  readonly onEndOfInput: () => void;
  /** The terminal was closed. */
  readonly onHangup: () => void;
  /** Completion has thrown an error, which is a bug. */
  readonly onError: (error: unknown) => void;
}

/** Maximum output that waits for a stopped or slow terminal. Further prints are dropped. */
export const terminalOutputBytesMax = 4 * 1_048_576;
/** Maximum characters of an entered line that are printed again. */
export const echoLengthMax = 2_000;
/** Maximum number of completions that are shown. */
export const candidatesShownMax = 40;

const eraseRow = "\r\x1b[2K";
const clearAll = "\x1b[H\x1b[2J";
const columnsDefault = 80;
/** A narrower terminal is treated as if it had this width. */
const columnsMin = 20;

const leaveHint = "type exit or press Ctrl-D to leave";

export class Terminal {
  readonly #options: TerminalOptions;
  readonly #editor: LineEditor;
  readonly #decoder = new KeyDecoder();
  /** Keys that wait until the current completion has finished. */
  readonly #keys: KeyEvent[] = [];
  #completing = false;
  /** The search that Ctrl-R has started. Null if there is none. */
  #search: HistorySearch | null = null;
  /** Whether a command is running. The prompt of an empty line is hidden until it has finished. */
  #busy = false;
  #paused = false;
  #closed = false;
  #droppedPrints = 0;

  constructor(options: TerminalOptions) {
    this.#options = options;
    this.#editor = new LineEditor(options.history);
    const { input, output } = options;
    for (const event of ["end", "close", "error"] as const) input.on(event, this.#onHangup);
    output.on("error", this.#onHangup);
    this.open();
  }

  /** Takes the terminal. After `close`, the prompt continues with the line that was being typed. */
  open(): void {
    const { input, output } = this.#options;
    this.#closed = false;
    // After a `close` in the background, the runtime assumes that the mode is still raw, and would not set it.
    if (input.isRaw === true) input.setRawMode?.(false);
    input.setRawMode?.(true);
    input.on("data", this.#onData);
    output.on("resize", this.refresh);
    output.write(bracketedPasteOn);
    this.#draw();
    this.#paused = false;
    input.resume();
  }

  /** Restores the terminal. Further calls have no effect. */
  close(): void {
    if (this.#closed) return;
    this.#closed = true;
    const { input, output, jobControl } = this.#options;
    // In the background, the mode and the last row belong to the shell.
    if (jobControl?.isInBackground() !== true) {
      output.write(`${eraseRow}${bracketedPasteOff}`);
      input.setRawMode?.(false);
    }
    input.removeListener("data", this.#onData);
    output.removeListener("resize", this.refresh);
    // The error listeners stay. An error without a listener would end the process.
    input.pause();
  }

  /** Redraws the last row, for example after the prompt has changed. */
  readonly refresh = (): void => {
    if (!this.#closed) this.#draw();
  };

  get columns(): number {
    return Math.max(columnsMin, this.#options.output.columns || columnsDefault);
  }

  setBusy(busy: boolean): void {
    this.#busy = busy;
    this.refresh();
  }

  /** While it is paused, no keys are read. */
  setPaused(paused: boolean): void {
    if (this.#closed || paused === this.#paused) return;
    this.#paused = paused;
    if (paused) this.#options.input.pause();
    else this.#options.input.resume();
  }

  /**
   * Prints text above the line that is being typed. Control characters are always escaped. If the
   * terminal is too slow, prints are dropped, and their number is printed later.
   */
  printAbove(text: string): void {
    const { output } = this.#options;
    if ((output.writableLength ?? 0) > terminalOutputBytesMax) {
      this.#droppedPrints++;
      return;
    }
    let lines = text.replace(/\n$/, "");
    if (this.#droppedPrints > 0) lines = `(${this.#droppedPrints} messages were dropped)\n${lines}`;
    this.#droppedPrints = 0;
    const safe = lines.split("\n").map(renderLine).join("\r\n");
    output.write(this.#closed ? `${safe}\r\n` : `${eraseRow}${safe}\r\n${this.#drawing()}`);
  }

  /** Prints an entered line with its prompt, as if it had been typed there. */
  echo(line: string, suffix = ""): void {
    const start = shown(line.slice(0, echoLengthMax));
    const cut = line.length > echoLengthMax ? "…" : "";
    this.printAbove(`${this.#options.prompt()}${start}${cut}${suffix}`);
  }

  /** Resolves when the terminal accepts more output, or is closed. */
  async drained(): Promise<void> {
    const { output } = this.#options;
    if (output.writableNeedDrain !== true || this.#closed) return;
    await drained(output);
  }

  readonly #onHangup = (): void => {
    if (!this.#closed) this.#options.onHangup();
  };

  readonly #onData = (chunk: Uint8Array): void => {
    this.#keys.push(...this.#decoder.push(chunk));
    this.#work();
  };

  #work(): void {
    while (!this.#completing && !this.#closed) {
      const event = this.#keys.shift();
      if (event === undefined) break;
      if (this.#search !== null && this.#pressInSearch(this.#search, event)) continue;
      if (event.type === "text") this.#editor.insert(event.text);
      else this.#press(event.key);
    }
    this.refresh();
  }

  #press(key: Key): void {
    switch (key) {
      case "enter":
        this.#options.onLine(this.#editor.take());
        break;
      case "complete":
        this.#complete();
        break;
      case "interrupt":
        this.#interrupt();
        break;
      case "suspend":
        this.#options.jobControl?.onSuspend();
        break;
      case "endOfInput":
        if (this.#editor.text === "") this.#options.onEndOfInput();
        else this.#editor.press("delete");
        break;
      case "clearScreen":
        this.#options.output.write(clearAll);
        break;
      case "search":
        this.#search = new HistorySearch(this.#options.history);
        break;
      case "cancel":
        break;
      default:
        this.#editor.press(key);
    }
  }

  /** Returns false if the key ends the search and applies to the found line. */
  #pressInSearch(search: HistorySearch, event: KeyEvent): boolean {
    if (event.type === "text") search.type(event.text);
    else if (event.key === "search") search.older();
    else if (event.key === "backspace") search.erase();
    else {
      this.#search = null;
      const isCancelled = event.key === "cancel" || event.key === "interrupt";
      if (!isCancelled && search.back > 0) this.#editor.recall(search.back, search.offset);
      return isCancelled;
    }
    return true;
  }

  #interrupt(): void {
    const line = this.#editor.take();
    const isStopped = this.#options.onInterrupt();
    if (line !== "") this.echo(line, "^C");
    else if (!isStopped) this.printAbove(leaveHint);
  }

  /** Keys that arrive during the completion wait, so that they apply to the completed line. */
  #complete(): void {
    const editor = this.#editor;
    const before = editor.text.slice(0, editor.cursor);
    this.#completing = true;
    const apply = (completion: Completion | null): void => {
      this.#completing = false;
      if (completion !== null) {
        const isSame = before.slice(completion.start) === completion.text;
        editor.replaceBefore(completion.start, completion.text);
        if (isSame) this.#showCandidates(completion.candidates, completion.more);
      }
      this.#work();
    };
    this.#options.complete(before).then(apply).catch(this.#options.onError);
  }

  #showCandidates(candidates: readonly string[], more: boolean): void {
    const some = candidates
      .slice(0, candidatesShownMax)
      .map((candidate) => shortenedTo(candidate, this.columns - 1));
    const isCut = more || some.length < candidates.length;
    this.printAbove(`${some.join("  ")}${isCut ? "  …" : ""}`);
  }

  #draw(): void {
    this.#options.output.write(`${eraseRow}${this.#drawing()}`);
  }

  #drawing(): string {
    const { columns } = this;
    if (this.#search !== null) return this.#row(searchPrompt(this.#search, columns), this.#search);
    const { text, cursor } = this.#editor;
    if (this.#busy && text === "") return "";
    return this.#row(this.#promptFor(columns), { line: text, offset: cursor });
  }

  /** Draws a prompt and the part of the line around the cursor, which is at `offset`. */
  #row(
    prompt: string,
    { line, offset }: { readonly line: string; readonly offset: number },
  ): string {
    const promptColumns = columnsOf(prompt);
    // The last column stays empty, because some terminals wrap as soon as it is written.
    const window = windowOf(line, offset, this.columns - promptColumns - 1);
    const column = promptColumns + window.columnsBefore;
    return `${prompt}${window.text}\r${column === 0 ? "" : `\x1b[${column}C`}`;
  }

  /** A prompt wider than half the row is replaced by a short one. */
  #promptFor(columns: number): string {
    const prompt = shown(this.#options.prompt());
    return columnsOf(prompt) <= columns / 2 ? prompt : "> ";
  }
}

/** Shows the end of the query, in at most about half of the row. */
function searchPrompt({ query, isFailed }: HistorySearch, columns: number): string {
  const title = isFailed ? "not found" : "search";
  const room = Math.max(3, Math.floor(columns / 2) - title.length - 4);
  return `(${title} ${windowOf(query, query.length, room).text})> `;
}
