/**
 * The shell commands of the manual, in blocks of the language `console`:
 *
 *     $ curl localhost:8001/v1/txn -d '{
 *     >   "then": [{"op": "get", "key": "a"}]}'
 *     {"succeeded":true,"results":[null],"revision":7}
 *
 * Revisions, and the tokens and leases that are revisions, differ from run to run. The first time that an
 * output shows one, it stands for the real one from then on: in later commands and in later outputs.
 */

import { codeBlocks } from "../style/manual.ts";

interface Step {
  readonly command: string;
  readonly prints: string;
}

export function stepsIn(markdown: string): Step[] {
  return codeBlocks(markdown, "console").flatMap((block) => {
    const steps = block.split(/^\$ /m).slice(1);
    return steps.map((step) => {
      const lines = step.trimEnd().split("\n");
      const end = lines.findIndex((line, at) => at > 0 && !line.startsWith("> "));
      const [first = "", ...more] = end < 0 ? lines : lines.slice(0, end);
      const command = [first, ...more.map((line) => line.slice(2))].join("\n");
      return { command, prints: end < 0 ? "" : lines.slice(end).join("\n") };
    });
  });
}

/** A revision, a token or a lease, in JSON or behind its name. A revision begins each item of a batch, and each version. */
const shown =
  /(?<=\b(?:\w*[rR]evision|token|lease|id)"?[: ]|^\[\[|\],\[)\d+|^\d+(?= (?:put|delete) )/gm;
/** The same where a command names one. */
const named =
  /(?<=leases\/|release \S+ |\b(?:since|after|lease|token|revision)[ =]|"(?:token|lease)": ?|Match: ")\d+/g;
const duration = /\d+(?:\.\d+)? ms\b/g;

export class Numbers {
  readonly #real = new Map<string, string>();

  /** The command with the numbers of this run. */
  inCommand(command: string): string {
    return command.replaceAll(named, (number) => this.#real.get(number) ?? number);
  }

  /** The manual's output with the numbers of this run, as far as `actual` has the same ones. */
  inOutput(prints: string, actual: string): string {
    const found = actual.match(shown) ?? [];
    for (const [at, number] of (prints.match(shown) ?? []).entries()) {
      const real = found[at];
      if (real !== undefined && !this.#real.has(number)) this.#real.set(number, real);
    }
    const times = actual.match(duration) ?? [];
    let time = 0;
    return prints
      .replaceAll(shown, (number) => this.#real.get(number) ?? number)
      .replaceAll(duration, (text) => times[time++] ?? text);
  }
}
