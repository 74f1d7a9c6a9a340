/** `kv shell`: the prompt of a node, for a cluster that runs elsewhere. */

import { homedir } from "node:os";
import { join } from "node:path";
import { exitCodeOf, exitCodes, StartError } from "../../node/process/exit.ts";
import { standardInput } from "../../node/process/input.ts";
import { cleanOnSignal } from "../process/interruption.ts";
import { OutputError, write } from "../../node/process/output.ts";
import { systemClock } from "../../node/process/system.ts";
import { keyspaceOpener, requireKeyspace } from "../remote/keyspace-store.ts";
import { librarySockets } from "../remote/direct-client.ts";
import { RemoteStore } from "../remote/remote-store.ts";
import {
  connectionFlags,
  dataTargetOf,
  keyspaceFlags,
  type DataTarget,
} from "../../node/config/endpoints.ts";
import { subcommand } from "../command-line/subcommand.ts";
import { greeting } from "../command-line/first-steps.ts";

export const shellCommand = subcommand({
  usage: "shell",
  help: "Open a prompt for a running cluster; from a pipe, each line is a command",
  group: "tools",
  flags: { ...keyspaceFlags, ...connectionFlags },
  example: "kv shell --endpoints 10.0.0.1:8001,10.0.0.2:8001",
  run: ({ flags }) => runShell(dataTargetOf(flags)),
});

/** In the home directory, like the histories of other shells. */
const historyName = ".kv_history";

/**
 * Runs a prompt until the user leaves it. If standard input is not a terminal, its lines are commands.
 * The exit code is then the highest one of the commands that have failed. Throws a `StartError` if no node answers.
 */
async function runShell({ endpoints, keyspace }: DataTarget): Promise<never> {
  const { runPipe, runTerminal } = await import("../../repl/repl.ts");
  const sockets = librarySockets();
  const store = new RemoteStore(endpoints, { sockets });
  const answer = await store.status();
  if (!answer.ok) throw new StartError(answer.detail, exitCodeOf(answer));
  const first = await requireKeyspace(endpoints, { keyspace, sockets });
  const talk = {
    store,
    keyspaces: { first, open: keyspaceOpener(endpoints, { sockets }) },
    input: process.stdin,
    output: process.stdout,
    monotonicMs: () => systemClock.monotonicMs(),
  };
  if (standardInput() === "terminal") {
    const historyPath = join(homedir(), historyName);
    const session = runTerminal({ ...talk, prompt: () => "kv> ", greeting, historyPath });
    const keep = cleanOnSignal(() => session.close());
    await session.ended;
    keep();
    process.exit(exitCodes.done);
  }
  let code: number = exitCodes.done;
  let lost: string | null = null;
  process.stdout.on("error", (error: NodeJS.ErrnoException) => {
    if (error.code !== "EPIPE") lost ??= error.code ?? error.name;
  });
  await runPipe({
    ...talk,
    errors: process.stderr,
    onFailure: (failure) => (code = Math.max(code, exitCodeOf({ code: failure }))),
  });
  // The process must not end before the last answers are written.
  await write(process.stdout, "");
  if (lost !== null) throw new OutputError(lost);
  process.exit(code);
}
