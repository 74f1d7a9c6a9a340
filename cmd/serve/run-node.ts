/**
 * `kv --nodeid N`: a process that is one node. `node/node-server.ts` has the node itself. This file adds what belongs to
 * a process of its own: the prompt, the signals that stop the node, and the exit code.
 */

import { NodeServer } from "../../node/node-server.ts";
import { lineBytesMax } from "../../repl/parse/words.ts";
import { nodePrompt } from "../../repl/repl.ts";
import { unknownVariables } from "../../node/config/environment.ts";
import { httpUrlOf, type NodeConfig } from "../../node/config/node-config.ts";
import { DirectoryRemoved, endAtOnce, exitCodes } from "../../node/process/exit.ts";
import { reportFatal } from "../../node/process/fatal-error.ts";
import { lifelineEnd } from "../../node/process/input.ts";
import { endsWithTerminal, signalled } from "../process/signals.ts";
import { collectAfterLargeReads, collectWhileIdle } from "./heap.ts";
import { promptStores } from "./prompt-store.ts";
import { ServingPrompt } from "./prompt.ts";

export async function runNode(config: NodeConfig): Promise<void> {
  const prompt = new ServingPrompt(config.prompt);
  // A node with a certificate reads it again even if it was started in a terminal.
  const reloads = prompt.input !== "terminal" && (config.tls !== null || !endsWithTerminal());
  const server = new NodeServer({
    config,
    hasHttp: true,
    print: prompt.print,
    warnings: unknownVariables(process.env).map(({ warning }) => warning),
    programLimits: { promptLineBytesMax: lineBytesMax },
    leadershipChanged: () => prompt.refresh(),
    // Ends the process at once, with one line and without closing files. No further answer may be sent.
    failed: (error) => {
      prompt.close();
      const code = reportFatal(error, config.logFormat);
      endAtOnce(error instanceof DirectoryRemoved ? config.removedExitCode : code);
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
  collectWhileIdle(() => server.shards.replicas.count > 0);
  collectAfterLargeReads(server.store.responses, 2 * config.limits.responseBytesMax);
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
  return prompt.run({
    ...promptStores(server),
    prompt: () => nodePrompt(server.id, server.role),
    directory,
    log: server.log,
    url: httpUrlOf(server.config),
  });
}
