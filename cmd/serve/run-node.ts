/**
 * `kv --nodeid N`: a process that is one node. `node/node-server.ts` has the node itself. This file adds what belongs to
 * a process of its own: the prompt, the signals that stop the node, and the exit code.
 */

import { join } from "node:path";
import { NodeServer } from "../../node/node-server.ts";
import { lineBytesMax } from "../../repl/parse/words.ts";
import { runPipe, runTerminal, nodePrompt, type TerminalPrompt } from "../../repl/repl.ts";
import { misspellingWarnings, unknownVariables } from "../../node/config/environment.ts";
import { nodeConfig, type NodeConfig } from "../../node/config/node-config.ts";
import { nodeFlags } from "../../node/config/node-flags.ts";
import { endAtOnce, exitCodes } from "../../node/process/exit.ts";
import { reportFatal } from "../../node/process/fatal-error.ts";
import { lifelineEnd, standardInput } from "../../node/process/input.ts";
import { printStderr } from "../../node/process/output.ts";
import { endsWithTerminal, shutdownSignals } from "../process/signals.ts";
import { systemClock } from "../../node/process/system.ts";
import { requireRuntime } from "../../node/process/version.ts";
import { subcommand } from "../command-line/subcommand.ts";

export const nodeCommand = subcommand({
  usage: "",
  help: "Start a node of a replicated key-value store, or send a request to running nodes",
  group: null,
  flags: nodeFlags,
  choices: "commands",
  example: "kv --nodeid 1",
  footer:
    "Every flag with a value can also be set as an environment variable: --data-dir as KV_DATA_DIR.\n" +
    "kv COMMAND --help shows the flags of a command.",
  startsNodes: true,
  run: ({ flags, warn }) => {
    requireRuntime();
    try {
      return runNode(nodeConfig(flags, process.env));
    } catch (error) {
      // A misspelled variable may be the cause.
      misspellingWarnings(process.env).forEach(warn);
      throw error;
    }
  },
});

async function runNode(config: NodeConfig): Promise<void> {
  // Deno soon hides whether SIGHUP was ignored, so this comes before the start.
  const signals = shutdownSignals();
  const hasPrompt = config.prompt && standardInput() === "terminal";
  // Released versions with a certificate read it again even if they were started in a terminal.
  const reloads = !hasPrompt && (config.tls !== null || !endsWithTerminal());
  const prompt = new NodePrompt(config);
  const server = new NodeServer({
    config,
    hasHttp: true,
    print: (line) => prompt.print(line),
    warnings: unknownVariables(process.env).map(({ warning }) => warning),
    programLimits: { promptLineBytesMax: lineBytesMax },
    leadershipChanged: () => prompt.refresh(),
    // Ends the process at once, with one line and without closing files. No further answer may be sent.
    failed: (error) => {
      prompt.close();
      endAtOnce(reportFatal(error, config.logFormat));
    },
  });
  try {
    await server.start();
  } catch (error) {
    await server.abandon();
    throw error;
  }
  for (const bug of ["uncaughtException", "unhandledRejection"]) {
    process.on(bug, (error: unknown) => process.exit(reportFatal(error, config.logFormat)));
  }
  const signalled = new Promise<"exit">((resolve) => {
    for (const signal of signals) {
      if (signal !== "SIGHUP" || !reloads) process.on(signal, () => resolve("exit"));
    }
  });
  if (reloads) process.on("SIGHUP", () => server.reloadFiles());
  await Promise.race([signalled, lifelineEnd(), server.removed, prompt.run(server)]);
  prompt.close();
  await server.shutDown();
  process.exit(exitCodes.done);
}

/** The prompt of a node. Log lines are printed above the line that is being typed. */
class NodePrompt {
  readonly #config: NodeConfig;
  #terminal: TerminalPrompt | null = null;

  constructor(config: NodeConfig) {
    this.#config = config;
  }

  /** Resolves when the user leaves the prompt. Never resolves without a prompt. */
  async run(server: NodeServer): Promise<"exit"> {
    const { prompt, nodeId, directory } = this.#config;
    const input = prompt ? standardInput() : "none";
    const talk = {
      store: server.store,
      input: process.stdin,
      output: process.stdout,
      monotonicMs: () => systemClock.monotonicMs(),
    };
    if (input === "terminal") {
      const terminal = runTerminal({
        ...talk,
        prompt: () => nodePrompt(nodeId, server.role),
        historyPath: join(directory, "history"),
      });
      this.#terminal = terminal;
      return terminal.ended;
    }
    if (input === "pipe") {
      // The first line waits for a leader, because lines may be written before the start has finished.
      await server.ready();
      const end = await runPipe({ ...talk, warn: printStderr });
      if (end === "exit") return "exit";
    }
    return new Promise(() => {});
  }

  print(line: string): void {
    if (this.#terminal) this.#terminal.printAbove(line);
    else printStderr(line);
  }

  refresh(): void {
    this.#terminal?.refresh();
  }

  close(): void {
    this.#terminal?.close();
    this.#terminal = null;
  }
}
