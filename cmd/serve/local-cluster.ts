/** `kv cluster`: runs all nodes on this machine, each in its own process, with one prompt for all. */

import { spawn, type ChildProcess } from "node:child_process";
import { randomBytes } from "node:crypto";
import { devNull } from "node:os";
import { useAccessToken } from "../../node/outbound/access-token.ts";
import { keyspaceOpener } from "../remote/keyspace-store.ts";
import { RemoteStore } from "../remote/remote-store.ts";
import { masterTokenOf } from "../../server/api/access/token-text.ts";
import { must } from "../../server/base/assert.ts";
import type { NodeId } from "../../server/raft/entry.ts";
import { loadSqlite } from "../../storage/sqlite/open.ts";
import { nodeConfig } from "../../node/config/node-config.ts";
import type { NodeFlagValues } from "../../node/config/node-flags.ts";
import { NodeSettings } from "../../node/config/node-settings.ts";
import { requireSafeDisk } from "../../node/directory/safe-disk.ts";
import { type LogFormat, type LogLevel, createLog, type Log } from "../../node/process/log.ts";
import { unknownVariables } from "../../node/config/environment.ts";
import { exitCodes, StartError } from "../../node/process/exit.ts";
import { lifelineVariable, localTokenVariable } from "../../node/process/input.ts";
import { pipesVariable, pipeTextsForNodes } from "../../node/process/private-file.ts";
import { endsWithTerminal, signalled } from "../process/signals.ts";
import { systemClock } from "../../node/process/system.ts";
import { requireRuntime } from "../../node/process/version.ts";
import { clusterLayout, rememberLayout, type LocalNode } from "./cluster-layout.ts";
import { isAboutJoining, joinNodes, requireFreePorts } from "./joining.ts";
import { layoutFlags, type LayoutFlagValues } from "./layout-flags.ts";
import { forEachLine, isAboutElection, withNodeId } from "./node-lines.ts";
import { ServingPrompt } from "./prompt.ts";
import { delay } from "../../server/base/delay.ts";

interface NodeFailure {
  readonly message: string;
  readonly code: 1 | 4;
}

interface Child {
  readonly id: NodeId;
  readonly process: ChildProcess;
  readonly ended: Promise<unknown>;
}

/** Time for the nodes to stop. Then they are killed. */
const endGraceMs = 4_000;
/** Maximum time that the first line waits for a leader, and for nodes that join. Then it is executed, and fails. */
const leaderWaitMs = 30_000;
const leaderPollMs = 50;
/** The exit code of a node that is started with the directory of a removed member. No other end has this code. */
const removedExitCode = 100;

export async function runCluster(given: NodeFlagValues & LayoutFlagValues): Promise<void> {
  requireRuntime();
  const part = (isOwn: boolean) =>
    Object.fromEntries(Object.entries(given).filter(([name]) => name in layoutFlags === isOwn));
  const settings = new NodeSettings(part(false), process.env);
  const directory = settings.value("data-dir").text;
  const { nodes, flags: layout } = clusterLayout(part(true), settings);
  const flagsOf = (node: LocalNode): NodeFlagValues => ({ ...part(false), ...node.flags });
  // Wrong flags, an unsafe disk and a missing SQLite are reported once here, and not by every node.
  const configs = nodes.map((node) =>
    nodeConfig({ ...flagsOf(node), nodeid: String(node.id) }, process.env),
  );
  for (const config of configs) requireSafeDisk(config);
  await loadSqlite();
  if (layout !== null) for (const config of configs) await requireFreePorts(config);
  const { logLevel, logFormat, prompt } = must(configs[0], "a cluster has members");
  const cluster = new LocalCluster(logLevel, logFormat, new ServingPrompt(prompt));
  for (const { name, warning } of unknownVariables(process.env)) {
    cluster.warn(warning);
    // The nodes must not repeat the warning.
    delete process.env[name];
  }
  const token = masterTokenOf(randomBytes(32));
  useAccessToken(token);
  const start = (node: LocalNode): void => cluster.start(node.id, flagsOf(node), token);
  nodes.filter(({ isVoter, hasDirectory }) => isVoter || hasDirectory).forEach(start);
  const endpointOf = ({ http }: LocalNode): string =>
    `${configs[0]?.tls ? "https" : "http"}://${http}`;
  const ending = signalled(endsWithTerminal() ? null : () => cluster.reloadFiles());
  const joined =
    layout === null
      ? null
      : joinNodes({
          nodes,
          endpointOf,
          start,
          signal: cluster.ending,
          isRunning: ({ id }) => cluster.isRunning(id),
          formed: () => cluster.remember(directory, layout),
          warn: (text) => cluster.warn(text),
        });
  if (joined !== null) cluster.joining = nodes;
  const left = cluster.runPrompt(nodes.map(endpointOf), directory, joined);
  const why = await Promise.race([ending, cluster.failed, left]);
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
  /** Until the prompt begins: the nodes whose warnings about joining are expected, and not printed. */
  joining: readonly LocalNode[] = [];
  readonly #children: Child[] = [];
  readonly #log: Log;
  readonly #level: LogLevel;
  readonly #format: LogFormat;
  readonly #prompt: ServingPrompt;
  readonly #ending = new AbortController();
  readonly #failure = Promise.withResolvers<NodeFailure>();
  /** Aborts when the nodes are stopped. */
  readonly ending = this.#ending.signal;
  /** Resolves when a node cannot run. A node that crashes, is killed or was removed does not stop the others. */
  readonly failed = this.#failure.promise;

  constructor(level: LogLevel, format: LogFormat, prompt: ServingPrompt) {
    const write = prompt.print;
    this.#prompt = prompt;
    this.#level = level;
    this.#format = format;
    this.#log = createLog({ level, format, wallMs: () => systemClock.wallMs(), write });
    // The nodes never outlive this process.
    process.once("exit", () => this.#children.forEach((child) => child.process.kill("SIGKILL")));
  }

  warn(text: string): void {
    this.#log.warn(text);
  }

  remember(directory: string, layout: LayoutFlagValues): void {
    try {
      rememberLayout(directory, layout);
    } catch (error) {
      const { code } = error as NodeJS.ErrnoException;
      this.warn(
        `the flags cannot be stored in ${directory} (${code}); give them at the next start too`,
      );
    }
  }

  isRunning(id: NodeId): boolean {
    const child = this.#children.find((each) => each.id === id)?.process;
    return child?.exitCode === null && child.signalCode === null;
  }

  /** Starts each node once. `token` is that of the prompt. */
  start(id: NodeId, flags: NodeFlagValues, token: string): void {
    if (this.#children.some((child) => child.id === id)) return;
    const words = ["--nodeid", String(id), "--no-repl", `--removed-exit-code=${removedExitCode}`];
    for (const [name, value] of Object.entries(flags))
      words.push(value === true ? `--${name}` : `--${name}=${value}`);
    const [program, ...before] = ownCommand();
    // `detached`: Ctrl-C in the terminal only signals this process, which then stops the nodes.
    const child = spawn(program, [...before, ...words], {
      // Standard input is a lifeline: the node stops if this process ends, even if it is killed.
      stdio: ["pipe", "ignore", "pipe"],
      env: {
        ...process.env,
        [lifelineVariable]: "stdin",
        [localTokenVariable]: token,
        [pipesVariable]: pipeTextsForNodes(),
      },
      detached: true,
    });
    child.stdin.on("error", () => {});
    forEachLine(child.stderr, (line) => {
      if (!this.#isExpected(line)) this.#prompt.print(withNodeId(id, line, this.#format));
    });
    child.once("error", (error) => {
      this.#failure.resolve({ message: `node ${id} cannot be started: ${error.message}`, code: 1 });
    });
    // `close` comes after the last line.
    child.once("close", (code, signal) => this.#ended(id, code, signal));
    const ended = new Promise((resolve) => child.once("exit", resolve).once("error", resolve));
    this.#children.push({ id, process: child, ended });
  }

  #ended(id: NodeId, code: number | null, signal: string | null): void {
    if (this.ending.aborted) return;
    if (code === removedExitCode)
      return this.#log.warn(`node ${id} ended, because it was removed; the other nodes continue`);
    const how = `node ${id} ended with ${signal ? `signal ${signal}` : `exit code ${code}`}`;
    const isFatal = code === exitCodes.damaged || code === exitCodes.refused;
    if (isFatal) this.#failure.resolve({ message: `${how}; its last log line says why`, code });
    else this.#log.warn(`${how}; the other nodes continue`);
  }

  /** Resolves when the user leaves the prompt. Never resolves without a prompt. `joined` is null if no node has to join. */
  async runPrompt(
    endpoints: readonly string[],
    directory: string,
    joined: Promise<void> | null,
  ): Promise<"exit"> {
    const store = new RemoteStore(endpoints);
    // Lines may be written, or pasted, before the nodes have started.
    if (joined !== null) await Promise.race([joined, delay(systemClock, leaderWaitMs)]);
    else if (this.#prompt.input !== "none") await leaderKnown(store);
    this.joining = [];
    if (this.ending.aborted) return new Promise(() => {});
    const keyspaces = { open: keyspaceOpener(endpoints) };
    return this.#prompt.run({
      store,
      keyspaces,
      prompt: () => "kv[cluster]> ",
      directory,
      log: this.#log,
      url: must(endpoints[0], "a cluster has members"),
    });
  }

  reloadFiles(): void {
    for (const { process: child } of this.#children) child.kill("SIGHUP");
  }

  async end(): Promise<void> {
    this.#ending.abort();
    this.#prompt.close();
    for (const { process: child } of this.#children) child.kill("SIGTERM");
    const timer = systemClock.after(endGraceMs, () => {
      for (const { process: child } of this.#children) child.kill("SIGKILL");
    });
    await Promise.all(this.#children.map(({ ended }) => ended));
    timer.cancel();
  }

  /**
   * Whether a log line of a node only reports an effect of what this process does. Nodes that stop together lose their leaders,
   * and cannot transfer a leadership. Their warnings and errors are still printed.
   */
  #isExpected(line: string): boolean {
    if (this.#level === "debug") return false;
    return isAboutJoining(line, this.joining) || (this.ending.aborted && isAboutElection(line));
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
