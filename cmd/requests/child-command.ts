/** The command after `--`, as in `kv lock acquire NAME -- COMMAND`. It runs as long as this process holds something. */

import { spawn, type SpawnOptions } from "node:child_process";
import { constants } from "node:os";
import { setTimeout as sleep } from "node:timers/promises";
import { givenEnvironment } from "../../node/config/environment.ts";
import { printStderr } from "../../node/process/output.ts";
import { descendants, signalEach, type RunningProcess } from "../process/descendants.ts";
import { ignoresHangup, shutdownSignals } from "../process/signals.ts";

/** The program and its arguments. */
export type CommandWords = readonly [string, ...string[]];

/** If the command must end, it gets SIGTERM, and after this time SIGKILL. */
const killMs = 5_000;
/** Time between two checks whether the processes of a stopped command have ended. */
const checkMs = 50;
/** Shell conventions: the program does not exist, or cannot be executed. */
const notFoundCode = 127;
const notRunnableCode = 126;
/** Shell convention: the exit code after a signal is this number plus that of the signal. */
const signalCode = 128;

const codeAfter = (signal: NodeJS.Signals): number => signalCode + constants.signals[signal];

/** Aborts with the first signal that asks this process to end. Its reason is the exit code for that signal. */
export function untilSignalled(): AbortSignal {
  const heard = new AbortController();
  for (const signal of shutdownSignals()) process.on(signal, () => heard.abort(codeAfter(signal)));
  return heard.signal;
}

interface Running {
  /** More environment variables. */
  readonly variables: NodeJS.ProcessEnv;
  /** Default: the standard input of this process. */
  readonly input?: Uint8Array;
  /** If it aborts, the command is stopped, and `why` is printed. */
  readonly lost: AbortSignal;
  readonly why: () => string;
}

interface Ending {
  /** The exit code, as a shell reports it. */
  readonly code: number;
  /** Continues "the command". */
  readonly how: string;
}

/** Resolves when the command has ended. Signals are passed on to it. Call `untilSignalled` first. */
export function runCommand(
  [program, ...words]: CommandWords,
  { variables, input, lost, why }: Running,
): Promise<Ending> {
  const env = { ...givenEnvironment, ...variables };
  const options: SpawnOptions = { stdio: [input ? "pipe" : "inherit", "inherit", "inherit"], env };
  // Runtimes reset the signals of a child process, but under `nohup`, the command must ignore SIGHUP too.
  const child = ignoresHangup()
    ? spawn("sh", ["-c", `trap "" HUP; exec "$0" "$@"`, program, ...words], options)
    : spawn(program, words, options);
  // A process group of its own would take the terminal from the command. So its processes are noted before each signal.
  let started: readonly RunningProcess[] = [];
  const send = (signal: NodeJS.Signals): void => {
    if (child.exitCode !== null || child.signalCode !== null) return;
    started = descendants(started, child.pid);
    child.kill(signal);
  };
  for (const signal of shutdownSignals()) {
    // After Ctrl-C, the terminal signals the command itself.
    if (signal === "SIGINT" && process.stdin.isTTY) continue;
    process.on(signal, () => send(signal));
  }
  // A command may end without reading its input.
  child.stdin?.on("error", () => {});
  child.stdin?.end(input);
  return new Promise((resolve) => {
    let kill: ReturnType<typeof setTimeout> | undefined;
    const stop = (): void => {
      printStderr(`kv: ${why()}`);
      send("SIGTERM");
      kill = setTimeout(() => send("SIGKILL"), killMs);
    };
    lost.addEventListener("abort", stop);
    const end = (code: number, how: string): void => {
      clearTimeout(kill);
      lost.removeEventListener("abort", stop);
      resolve(stopAll(started).then(() => ({ code, how })));
    };
    child.on("error", (error: NodeJS.ErrnoException) => {
      if (child.pid !== undefined) return;
      const how = `cannot be started (${error.code ?? error.message})`;
      printStderr(`kv: ${program} ${how}`);
      end(error.code === "ENOENT" ? notFoundCode : notRunnableCode, how);
    });
    child.on("exit", (code, signal) => {
      if (signal === null) end(code ?? signalCode, `has ended with exit code ${code}`);
      else end(codeAfter(signal), `was ended by ${signal}`);
    });
    if (lost.aborted) stop();
  });
}

/** A shell that ends at a signal leaves its children running. They must end before the lock or the job is released. */
async function stopAll(started: readonly RunningProcess[]): Promise<void> {
  if (started.length === 0) return;
  let running = descendants(started);
  signalEach(running, "SIGTERM");
  const endMs = performance.now() + killMs;
  while (running.length > 0 && performance.now() < endMs) {
    await sleep(checkMs);
    running = descendants(running);
  }
  signalEach(running, "SIGKILL");
}
