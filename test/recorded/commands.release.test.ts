/**
 * Plays the transcripts in `commands/`. See `transcript.ts` for their form and `recorded-node.ts` for names in them.
 *
 *   > get a                  a line for `kv shell`, and for the prompt of a second node. If the answers differ,
 *                            each has a label
 *   $ KV_X=1 kv put a - < b  a process with a variable and with input. `!` marks a line of standard error
 *   close                    creates the tokens; later commands have the admin's token
 *   standby                  starts a standby at `$standby`
 *
 * Processes ask the node of the shell, so they come after the lines: until then, both nodes have the same data. A
 * case can end with one of these:
 *
 *   | up-to: TEXT     interrupts the process after the line with this text
 *   | until: TEXT     repeats the process until it prints this text
 *   | show: PATTERN   records only the matches
 */

import { symlinkSync } from "node:fs";
import { delimiter, join } from "node:path";
import { test } from "uvu";
import { formationMs } from "../e2e/cluster.ts";
import { executable } from "../e2e/executable.ts";
import { KvProcess } from "../e2e/process.ts";
import type { Scope } from "../e2e/scope.ts";
import { until } from "../e2e/wait.ts";
import { RecordedNode } from "./recorded-node.ts";
import { playTranscripts } from "./transcript.ts";

const answerMs = 10_000;

/** This line follows each line of a case. Its answer shows where the answer to the case ends. */
const separator = { line: ".timing off", answer: "timing off\n" };

const linesOf = (text: string): string[] =>
  text === "" ? [] : text.replace(/\n$/, "").split("\n");

function partsOf(text: string) {
  const [, command = "", option, value = ""] =
    /^(.*?)(?: \| (up-to|until|show): (.*))?$/.exec(text) ?? [];
  const shown = (answer: string): string => {
    if (option === "up-to") return answer.slice(0, answer.indexOf("\n", answer.indexOf(value)) + 1);
    return option === "show" ? (answer.match(new RegExp(value, "g")) ?? []).join(" ") : answer;
  };
  return { command: command.replaceAll("⏎", "\n"), option, value, shown };
}

async function answerAt(
  prompt: KvProcess,
  recorded: RecordedNode,
  text: string,
): Promise<string[]> {
  const { command, shown } = partsOf(await recorded.expand(text));
  const from = prompt.stdout.length;
  prompt.write(`${command}\n${separator.line}\n`);
  await until(`the answer to ${text}`, answerMs, () =>
    prompt.stdout.slice(from).endsWith(separator.answer),
  );
  const answer = prompt.stdout.slice(from, -separator.answer.length);
  recorded.remember(answer);
  return linesOf(await recorded.normalise(shown(answer)));
}

class CommandPlayer {
  readonly #scope: Scope;
  readonly #remote: RecordedNode;
  /** The node that reads lines at its own prompt. Null if the transcript has no lines. */
  readonly #local: RecordedNode | null;
  readonly #directory: string;
  #shell: KvProcess | null = null;

  constructor(scope: Scope, remote: RecordedNode, local: RecordedNode | null) {
    this.#scope = scope;
    this.#remote = remote;
    this.#local = local;
    this.#directory = scope.temporaryDirectory();
    symlinkSync(executable, join(this.#directory, "kv"));
    remote.define("directory", this.#directory);
  }

  async play(line: string): Promise<string[]> {
    if (line.startsWith("> ")) return this.#playLine(line.slice(2));
    if (line.startsWith("$ ")) return this.#playProcess(line.slice(2));
    if (line === "close") await Promise.all([this.#remote.close(), this.#local?.close()]);
    else if (line === "standby") await this.#remote.startStandby(this.#scope);
    else throw new Error(`this is not a case: ${line}`);
    return [];
  }

  async #playLine(text: string): Promise<string[]> {
    const local = this.#local;
    if (local === null) throw new Error("no node has a prompt");
    if (this.#shell === null) {
      this.#shell = await this.#start("kv shell 2>&1");
      await answerAt(local.node.process, local, ".bail off");
      await answerAt(this.#shell, this.#remote, ".bail off");
    }
    const [ofNode, ofShell] = await Promise.all([
      answerAt(local.node.process, local, text),
      answerAt(this.#shell, this.#remote, text),
    ]);
    if (ofNode.join("\n") === ofShell.join("\n")) return ofNode;
    return [...ofNode.map((line) => `node: ${line}`), ...ofShell.map((line) => `shell: ${line}`)];
  }

  async #playProcess(text: string): Promise<string[]> {
    const { command, option, value, shown } = partsOf(await this.#remote.expand(text));
    const [words = "", input = ""] = command.split(" < ");
    const run = async (): Promise<KvProcess | null> => {
      const child = await this.#start(words);
      child.write(input);
      child.endInput();
      if (option === "up-to") {
        await until(value, answerMs, () => child.stdout.includes(value));
        child.signal("SIGINT");
      }
      await child.endsWithin(answerMs);
      return option !== "until" || (child.stdout + child.stderr).includes(value) ? child : null;
    };
    const child = option === "until" ? await until(value, formationMs, run) : await run();
    const { stdout = "", stderr = "", ending } = child ?? {};
    this.#remote.remember(stdout + stderr);
    const isUnended = option !== "show" && /[^\n]$/.test(stdout);
    const lines = [
      ...linesOf(shown(stdout) + (isUnended ? " (no line feed)" : "")),
      ...linesOf(stderr).map((line) => `! ${line}`),
      ...(ending?.code === 0 ? [] : [`exit ${ending?.code ?? ending?.signal}`]),
    ];
    return linesOf(await this.#remote.normalise(lines.map((line) => `${line}\n`).join("")));
  }

  /** The variables keep every command, and a node that starts by mistake, away from the built-in cluster. */
  async #start(words: string): Promise<KvProcess> {
    const { token } = this.#remote;
    return new KvProcess(this.#scope, {
      name: words,
      command: ["sh", "-c", `exec env ${words}`],
      input: "pipe",
      directory: this.#directory,
      environment: {
        PATH: `${this.#directory}${delimiter}${process.env["PATH"]}`,
        KV_ENDPOINTS: await this.#remote.expand("$http"),
        KV_CLUSTER: await this.#remote.expand("1=$spare1/$spare2"),
        ...(token === null ? {} : { KV_TOKEN: token }),
      },
    });
  }
}

playTranscripts("commands", async (scope, cases) => {
  const hasLines = cases.some((line) => line.startsWith("> "));
  const [remote, local] = await Promise.all([
    RecordedNode.start(scope),
    hasLines ? RecordedNode.start(scope, "pipe") : null,
  ]);
  const player = new CommandPlayer(scope, remote, local);
  const answers: string[][] = [];
  for (const line of cases) answers.push(await player.play(line));
  return answers;
});

test.run();
