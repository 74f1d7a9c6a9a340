/**
 * `kv --nodeid N`: a process that is one node. `node/node-server.ts` has the node itself. This file adds what belongs to
 * a process of its own: the prompt, the signals that stop the node, and the exit code.
 */

import type { NodeServer } from "../../node/node-server.ts";
import { lineBytesMax } from "../../repl/parse/words.ts";
import { nodePrompt } from "../../repl/repl.ts";
import { misspellingWarnings, unknownVariables } from "../../node/config/environment.ts";
import { nodeConfig, type NodeConfig } from "../../node/config/node-config.ts";
import { nodeFlags } from "../../node/config/node-flags.ts";
import { endAtOnce, exitCodes } from "../../node/process/exit.ts";
import { reportFatal } from "../../node/process/fatal-error.ts";
import { lifelineEnd } from "../../node/process/input.ts";
import { endsWithTerminal, ignoresHangup, signalled } from "../process/signals.ts";
import { requireRuntime } from "../../node/process/version.ts";
import { subcommand } from "../command-line/subcommand.ts";
import { ServingPrompt } from "./prompt.ts";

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
  ignoresHangup();
  // All commands load this file, and only a node needs the server.
  const { NodeServer: Server } = await import("../../node/node-server.ts");
  const prompt = new ServingPrompt(config.prompt);
  // Released versions with a certificate read it again even if they were started in a terminal.
  const reloads = prompt.input !== "terminal" && (config.tls !== null || !endsWithTerminal());
  const server = new Server({
    config,
    hasHttp: true,
    print: prompt.print,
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
  const ending = signalled(reloads ? () => server.reloadFiles() : null);
  const left = runPrompt(prompt, server, config.directory);
  await Promise.race([ending, lifelineEnd(), server.removed, left]);
  prompt.close();
  await server.shutDown();
  process.exit(exitCodes.done);
}

async function runPrompt(
  prompt: ServingPrompt,
  server: NodeServer,
  directory: string,
): Promise<"exit"> {
  // The first line waits for a leader, because lines may be written before the start has finished.
  if (prompt.input === "pipe") await server.ready();
  const { id, store } = server;
  return prompt.run({ store, prompt: () => nodePrompt(id, server.role), directory });
}
