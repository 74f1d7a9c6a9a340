/** Executes the lines of one terminal or pipe. A transaction may have several lines, other commands one. */

import type { CommandStore } from "../server/store/command-store.ts";
import { executeLine, refusedLine, type ExecutedLine } from "./execute/execute.ts";
import { UsedKeyspace, type PromptKeyspaces } from "./execute/keyspace.ts";
import { defaultSettings, type ExecuteOptions } from "./execute/options.ts";
import { endOfJson } from "./parse/transaction-line.ts";
import { lineBytesMax, type Problem } from "./parse/words.ts";

const noOutput: ExecutedLine = { text: null, exit: false };

export class LineExecutor {
  readonly keyspace: UsedKeyspace;
  readonly #store: CommandStore;
  readonly #monotonicMs: (() => number) | undefined;
  readonly #settings = defaultSettings();
  /** The lines of an incomplete transaction; null if there is none. */
  #open: string | null = null;

  /** `monotonicMs` is the clock for `.timing`. */
  constructor(store: CommandStore, monotonicMs?: () => number, keyspaces?: PromptKeyspaces) {
    this.keyspace = new UsedKeyspace(store, keyspaces);
    this.#store = store;
    this.#monotonicMs = monotonicMs;
  }

  /** Whether the next line continues a transaction. */
  get isOpen(): boolean {
    return this.#open !== null;
  }

  /** Discards an incomplete transaction. Returns whether there was one. */
  drop(): boolean {
    const wasOpen = this.isOpen;
    this.#open = null;
    return wasOpen;
  }

  /** An empty line ends an incomplete transaction, which then fails with a message about its JSON. */
  async execute(line: string, options: ExecuteOptions): Promise<ExecutedLine> {
    const isGoingOn = this.#open !== null;
    if (!isGoingOn && !startsTransaction.test(line)) return this.#execute(line, options);
    const text = isGoingOn ? `${this.#open}\n${line}` : line;
    const isEnded = (isGoingOn && line.trim() === "") || isWhole(text);
    if (!isEnded && text.length <= lineBytesMax) {
      this.#open = text;
      return noOutput;
    }
    this.#open = null;
    return this.#execute(text, options);
  }

  /** The answer to a line that cannot be read. A transaction is discarded, because it would lack that line. */
  refuse(problem: Problem): ExecutedLine {
    this.drop();
    return {
      ...refusedLine(problem, this.#settings.mode),
      endsScript: this.#settings.stopsAtError,
    };
  }

  /** Call it after the last line. It executes an incomplete transaction. */
  async end(options: ExecuteOptions): Promise<ExecutedLine> {
    const text = this.#open;
    this.#open = null;
    return text === null ? noOutput : this.#execute(text, options);
  }

  async #execute(text: string, options: ExecuteOptions): Promise<ExecutedLine> {
    const clock = this.#monotonicMs === undefined ? {} : { monotonicMs: this.#monotonicMs };
    const state = { settings: this.#settings, keyspace: this.keyspace };
    const executed = await executeLine(this.#store, text, { ...options, ...clock, ...state });
    if (executed.failure === undefined) return executed;
    // The lines after a `use` were written for another keyspace, so even `.bail off` does not execute them.
    return { ...executed, endsScript: this.#settings.stopsAtError || hasUse.test(text) };
  }
}

const startsTransaction = /^\s*txn(?:\s|$)/;

/** Also matches a `use` that cannot be parsed, and one that an incomplete transaction has taken for its next line. */
const hasUse = /(?:^|\n)[ \t]*["']?use\b/i;

const isWhole = (text: string): boolean => endOfJson(text.trimStart().slice("txn".length)) !== null;
