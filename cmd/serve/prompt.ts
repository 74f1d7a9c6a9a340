/** The prompt of a process that runs nodes. Log lines are printed above the line that is being typed. */

import { join } from "node:path";
import { standardInput, type StandardInput } from "../../node/process/input.ts";
import { printStderr } from "../../node/process/output.ts";
import { systemClock } from "../../node/process/system.ts";
import {
  runPipe,
  runTerminal,
  type RunTerminalOptions,
  type TerminalPrompt,
} from "../../repl/repl.ts";

interface PromptOptions extends Pick<RunTerminalOptions, "store" | "keyspaces" | "prompt"> {
  /** The directory of the history file. */
  readonly directory: string;
}

export class ServingPrompt {
  readonly input: StandardInput;
  #terminal: TerminalPrompt | null = null;

  constructor(isWanted: boolean) {
    this.input = isWanted ? standardInput() : "none";
  }

  /** Resolves when the user leaves the prompt. Never resolves without a prompt. */
  async run({ prompt, directory, ...stores }: PromptOptions): Promise<"exit"> {
    const talk = {
      ...stores,
      input: process.stdin,
      output: process.stdout,
      monotonicMs: () => systemClock.monotonicMs(),
    };
    if (this.input === "terminal") {
      this.#terminal = runTerminal({ ...talk, prompt, historyPath: join(directory, "history") });
      return this.#terminal.ended;
    }
    if (this.input === "none") return new Promise(() => {});
    const end = await runPipe({ ...talk, warn: printStderr });
    return end === "exit" ? end : new Promise(() => {});
  }

  readonly print = (line: string): void => {
    if (this.#terminal) this.#terminal.printAbove(line);
    else printStderr(line);
  };

  refresh(): void {
    this.#terminal?.refresh();
  }

  close(): void {
    this.#terminal?.close();
    this.#terminal = null;
  }
}
