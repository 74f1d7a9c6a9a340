/** `kv cluster`: runs all nodes on this machine, each in its own process, with one prompt for all. */

import { spawn, type ChildProcess } from "node:child_process";
import { randomBytes } from "node:crypto";
import { once } from "node:events";
import { devNull } from "node:os";
import { createInterface } from "node:readline";
import { useAccessToken } from "../../node/outbound/access-token.ts";
import { RemoteStore } from "../remote/remote-store.ts";
import { masterTokenOf } from "../../server/api/access/token-text.ts";
import { must } from "../../server/raft/assert.ts";
import type { NodeId } from "../../server/raft/entry.ts";
import { loadSqlite } from "../../storage/sqlite/open.ts";
import { builtInCluster, parseCluster } from "../../node/config/cluster-plan.ts";
import { nodeConfig } from "../../node/config/node-config.ts";
import type { NodeFlagValues } from "../../node/config/node-flags.ts";
import { NodeSettings } from "../../node/config/node-settings.ts";
import { type LogFormat, type LogLevel, createLog, type Log } from "../../node/process/log.ts";
import { unknownVariables } from "../../node/config/environment.ts";
import { exitCodes, StartError } from "../../node/process/exit.ts";
import { lifelineVariable, localTokenVariable } from "../../node/process/input.ts";
import { endsWithTerminal, signalled } from "../process/signals.ts";
import { systemClock } from "../../node/process/system.ts";
import { requireRuntime } from "../../node/process/version.ts";
import { ServingPrompt } from "./prompt.ts";
import { delay } from "../../server/delay.ts";

interface Child {
  readonly id: NodeId;
  readonly process: ChildProcess;
  readonly ended: Promise<unknown>;
}

/** Time for the nodes to stop. Then they are killed. */
const endGraceMs = 4_000;
/** Maximum time that the first line waits for a leader. Then it is executed, and fails. */
const leaderWaitMs = 30_000;
const leaderPollMs = 50;

export async function runCluster(flags: NodeFlagValues): Promise<void> {
  requireRuntime();
  const settings = new NodeSettings(flags, process.env);
  const spec = settings.text("cluster") ?? builtInCluster;
  const plan = parseCluster({ text: spec, from: "--cluster" });
  // Wrong flags and a missing SQLite are reported once here, and not by every node.
  const configs = plan.map(({ id }) => nodeConfig({ ...flags, nodeid: String(id) }, process.env));
  await loadSqlite();
  const { logLevel, logFormat, prompt } = must(configs[0], "a cluster has members");
  const cluster = new LocalCluster(logLevel, logFormat, new ServingPrompt(prompt));
  for (const { name, warning } of unknownVariables(process.env)) {
    cluster.warn(warning);
    // The nodes must not repeat the warning.
    delete process.env[name];
  }
  const token = masterTokenOf(randomBytes(32));
  useAccessToken(token);
  for (const { id } of plan) cluster.start(id, flags, token);
  const scheme = configs[0]?.tls ? "https" : "http";
  const endpoints = plan.map(({ http }) => `${scheme}://${http}`);
  const store = new RemoteStore(endpoints);
  const ending = signalled(endsWithTerminal() ? null : () => cluster.reloadFiles());
  const failed = cluster.firstFailure();
  const left = cluster.runPrompt(store, settings.value("data-dir").text);
  const why = await Promise.race([ending, failed, left]);
  await cluster.end();
  if (typeof why === "object") throw new StartError(why.message, why.code);
  process.exit(exitCodes.done);
}

/** Resolves when a node knows a leader, but after `leaderWaitMs` at the latest. */
async function leaderKnown(store: RemoteStore): Promise<void> {
  const endMs = systemClock.monotonicMs() + leaderWaitMs;
  while (systemClock.monotonicMs() < endMs) {
    const answer = await store.status();
    if (answer.ok && answer.status.leaderId !== null) return;
    await delay(systemClock, leaderPollMs);
  }
}

class LocalCluster {
  readonly #children: Child[] = [];
  readonly #log: Log;
  readonly #format: LogFormat;
  readonly #prompt: ServingPrompt;
  /** The nodes are being stopped. */
  #isEnding = false;

  constructor(level: LogLevel, format: LogFormat, prompt: ServingPrompt) {
    const write = prompt.print;
    this.#prompt = prompt;
    this.#format = format;
    this.#log = createLog({ level, format, wallMs: () => systemClock.wallMs(), write });
  }

  warn(text: string): void {
    this.#log.warn(text);
  }

  /** `token` is that of the prompt. */
  start(id: NodeId, flags: NodeFlagValues, token: string): void {
    const words = ["--nodeid", String(id), "--no-repl"];
    for (const [name, value] of Object.entries(flags))
      words.push(value === true ? `--${name}` : `--${name}=${value}`);
    const [program, ...before] = ownCommand();
    // `detached`: Ctrl-C in the terminal only signals this process, which then stops the nodes.
    const child = spawn(program, [...before, ...words], {
      // Standard input is a lifeline: the node stops if this process ends, even if it is killed.
      stdio: ["pipe", "ignore", "pipe"],
      env: { ...process.env, [lifelineVariable]: "stdin", [localTokenVariable]: token },
      detached: true,
    });
    child.stdin.on("error", () => {});
    const lines = createInterface({ input: child.stderr });
    lines.on("line", (line) => this.#prompt.print(this.#ofNode(id, line)));
    const ended = Promise.race([once(child, "exit"), once(child, "error")]);
    this.#children.push({ id, process: child, ended });
    // The nodes never outlive this process.
    process.once("exit", () => child.kill("SIGKILL"));
  }

  /** Resolves when the user leaves the prompt. Never resolves without a prompt. */
  async runPrompt(store: RemoteStore, directory: string): Promise<"exit"> {
    // Lines may be written, or pasted, before the nodes have started.
    if (this.#prompt.input !== "none") await leaderKnown(store);
    if (this.#isEnding) return new Promise(() => {});
    return this.#prompt.run({ store, prompt: () => "kv[cluster]> ", directory });
  }

  reloadFiles(): void {
    for (const { process: child } of this.#children) child.kill("SIGHUP");
  }

  /** Resolves when a node cannot run. A node that crashes or is killed does not stop the others. */
  firstFailure(): Promise<{ message: string; code: 1 | 4 }> {
    return new Promise((resolve) => {
      for (const { id, process: child } of this.#children) {
        child.once("error", (error) => {
          resolve({ message: `node ${id} cannot be started: ${error.message}`, code: 1 });
        });
        child.once("exit", (code, signal) => {
          if (this.#isEnding) return;
          const how = signal ? `signal ${signal}` : `exit code ${code}`;
          const fatal = code === exitCodes.refused || code === exitCodes.damaged;
          if (!fatal) {
            // The node has crashed or was killed. The other nodes continue.
            this.#log.warn(`node ${id} ended with ${how}; the other nodes continue`);
            return;
          }
          const message = `node ${id} ended with ${how}; its last log line says why`;
          resolve({ message, code: code === exitCodes.damaged ? 4 : 1 });
        });
      }
    });
  }

  async end(): Promise<void> {
    this.#isEnding = true;
    this.#prompt.close();
    for (const { process: child } of this.#children) child.kill("SIGTERM");
    const timer = systemClock.after(endGraceMs, () => {
      for (const { process: child } of this.#children) child.kill("SIGKILL");
    });
    await Promise.all(this.#children.map(({ ended }) => ended));
    timer.cancel();
  }

  /** Adds the node id to a log line. */
  #ofNode(id: NodeId, line: string): string {
    const isJson = this.#format === "json" && line.startsWith("{");
    return isJson ? `{"node":${id},${line.slice(1)}` : `[${id}] ${line}`;
  }
}

/** The command that starts kv again: the executable itself, or the runtime with the script. */
function ownCommand(): [string, ...string[]] {
  const script = process.argv[1] ?? "";
  if (script.startsWith("/$bunfs/") || isCompiledByDeno()) return [process.execPath];
  if ("Deno" in globalThis) return [process.execPath, "run", "-A", script];
  // Bun would read `.env` and `bunfig.toml` of the current folder.
  const flags = "Bun" in globalThis ? ["--no-env-file", `--config=${devNull}`] : [];
  return [process.execPath, ...flags, script];
}

function isCompiledByDeno(): boolean {
  const deno = (globalThis as { Deno?: { build?: { standalone?: boolean } } }).Deno;
  return deno?.build?.standalone === true;
}
