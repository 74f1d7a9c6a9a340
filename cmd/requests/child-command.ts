/** The command after `--`, as in `kv lock acquire NAME -- COMMAND`. It runs as long as this process holds something. */

import { spawn, type ChildProcess, type SpawnOptions } from "node:child_process";
import { constants } from "node:os";
import { givenEnvironment } from "../../node/config/environment.ts";
import { printStderr } from "../../node/process/output.ts";
import { ignoresHangup, type ShutdownSignal } from "../process/signals.ts";

/** The program and its arguments. */
export type CommandWords = readonly [string, ...string[]];

/** If the command must end, it gets SIGTERM, and after this time SIGKILL. */
const killMs = 5_000;
/** Shell conventions: the program does not exist, or cannot be executed. */
const notFoundCode = 127;
const notRunnableCode = 126;
/** Shell convention: the exit code after a signal is this number plus that of the signal. */
const signalCode = 128;

export const codeAfter = (signal: NodeJS.Signals): number => signalCode + constants.signals[signal];

/**
 * Starts the command with more environment variables. Runtimes reset the signals of a child process, but under `nohup`,
 * the command must ignore SIGHUP too.
 */
export function startCommand(
  [program, ...words]: CommandWords,
  variables: NodeJS.ProcessEnv,
  input: "inherit" | "pipe" = "inherit",
): ChildProcess {
  const env = { ...givenEnvironment, ...variables };
  const options: SpawnOptions = { stdio: [input, "inherit", "inherit"], env };
  if (!ignoresHangup()) return spawn(program, words, options);
  return spawn("sh", ["-c", `trap "" HUP; exec "$0" "$@"`, program, ...words], options);
}

/** Passes a signal on. After Ctrl-C, the terminal signals the command itself. */
export function passOn(signal: ShutdownSignal, child: ChildProcess): void {
  if (!(signal === "SIGINT" && process.stdin.isTTY)) child.kill(signal);
}

/** Resolves to the exit code of the command. If `lost` aborts, the command is stopped, and `why` is printed. */
export function endOfCommand(
  child: ChildProcess,
  program: string,
  { lost, why }: { readonly lost: AbortSignal; readonly why: () => string },
): Promise<number> {
  return new Promise((resolve) => {
    let kill: ReturnType<typeof setTimeout> | undefined;
    const stop = (): void => {
      printStderr(`kv: ${why()}`);
      child.kill("SIGTERM");
      kill = setTimeout(() => child.kill("SIGKILL"), killMs);
    };
    lost.addEventListener("abort", stop);
    const end = (code: number): void => {
      clearTimeout(kill);
      lost.removeEventListener("abort", stop);
      resolve(code);
    };
    child.on("error", (error: NodeJS.ErrnoException) => {
      if (child.pid !== undefined) return;
      printStderr(`kv: ${program} cannot be started (${error.code ?? error.message})`);
      end(error.code === "ENOENT" ? notFoundCode : notRunnableCode);
    });
    child.on("exit", (code, signal) => {
      end(code ?? (signal === null ? signalCode : codeAfter(signal)));
    });
    if (lost.aborted) stop();
  });
}
