/** A cluster of real processes: started, asked, killed, stopped and started again. */

import { rmSync } from "node:fs";
import { Agent } from "node:http";
import { join } from "node:path";
import * as assert from "uvu/assert";
import { patience, promised } from "../faults/form.ts";
import { commandLineOf, type ProgramForm } from "./executable.ts";
import { type ReceivedAnswer, askPort, type HttpQuestion } from "./http.ts";
import { freePorts } from "./ports.ts";
import { type Ending, type Input, KvProcess } from "./process.ts";
import type { Scope } from "./scope.ts";
import { suspectedCauses, until } from "./wait.ts";

/** `GET /v1/status`, as far as the tests look at it. */
interface Status {
  nodeId: number;
  clusterId: string | null;
  role: "leader" | "follower" | "candidate" | "learner";
  term: number;
  leaderId: number | null;
  commitIndex: number;
  appliedIndex: number;
  firstLogIndex: number;
  lastLogIndex: number;
  features?: readonly string[];
  featuresOf?: string;
  snapshotIndex: number;
  stateHash: string;
  mending: { log: string | null; state: string | null } | null;
  differing: number[];
  members: { id: number; role: string; raft: string; http: string; holdsBack?: string[] }[];
}

export interface ClusterOptions {
  readonly size?: number;
  /** So many nodes form the cluster, and `join` adds the others. Default: all. */
  readonly founders?: number;
  /** Of each node in the order of ids; default: the executable everywhere. */
  readonly forms?: readonly ProgramForm[];
  /** Given to every node at every start. */
  readonly flags?: readonly string[];
  /** The nodes listen for peers elsewhere than they say, so that something can stand in between. */
  readonly behindProxies?: boolean;
  /** `builtInPorts`, for data that was stored with them. Default: ports that are free. */
  readonly ports?: readonly number[];
}

export interface StartOptions {
  readonly input?: Input;
  readonly flags?: readonly string[];
}

/** Of each node of the built-in cluster: its peer port, its HTTP port, and none for a proxy. */
export const builtInPorts = [63001, 8001, 0, 63002, 8002, 0, 63003, 8003, 0] as const;

/** How long a cluster may take to form, or to come together again after a restart of all. */
export const formationMs = 15_000;
/** How long it may be without a leader after the old one was killed. */
export const electionMs = 5_000;
/** How long a stopping process may take. */
export const stopMs = 3_000;
/** A look that is repeated waits this long for a node, which may be frozen. */
const lookMs = 2_000;

export const kvPath = (key: string): string => `/v1/kv/${encodeURIComponent(key)}`;

/** `ID=RAFT/HTTP` */
export const memberSpecOf = ({ id, raftPort, httpPort }: ClusterNode): string =>
  `${id}=127.0.0.1:${raftPort}/127.0.0.1:${httpPort}`;

const summaryOf = ({ nodeId, term, leaderId, appliedIndex }: Status): string =>
  `node ${nodeId}: term ${term}, leader ${leaderId}, applied ${appliedIndex}`;

export class ClusterNode {
  readonly id: number;
  readonly httpPort: number;
  /** Where its peers look for it. */
  readonly raftPort: number;
  /** Where it listens for them: the same unless a proxy stands in between. */
  readonly raftListenPort: number;
  form: ProgramForm;
  /** Runs in place of `form`: a service, which takes the flags of a node. */
  program: readonly string[] | null = null;
  /** Of every process from now on. */
  environment: Record<string, string> = {};
  /** What every process from now on is started under: a program that becomes the node's own. */
  wrapper: readonly string[] = [];
  /** Given to every process from now on, after those of the cluster. */
  flags: readonly string[] = [];
  /** Of a machine that came after the formation; otherwise the cluster's. */
  spec: string | null = null;
  readonly #scope: Scope;
  readonly #cluster: Cluster;
  #process: KvProcess | null = null;

  constructor(
    scope: Scope,
    cluster: Cluster,
    options: {
      id: number;
      httpPort: number;
      raftPort: number;
      raftListenPort: number;
      form: ProgramForm;
    },
  ) {
    this.#scope = scope;
    this.#cluster = cluster;
    this.id = options.id;
    this.httpPort = options.httpPort;
    this.raftPort = options.raftPort;
    this.raftListenPort = options.raftListenPort;
    this.form = options.form;
    const cause = (): string | null => this.#process?.ownEnding ?? null;
    suspectedCauses.add(cause);
    scope.onEnd(() => void suspectedCauses.delete(cause));
  }

  /** The last process of this node. */
  get process(): KvProcess {
    if (this.#process === null) throw new Error(`node ${this.id} was never started`);
    return this.#process;
  }

  get isRunning(): boolean {
    return this.#process?.isRunning ?? false;
  }

  get directory(): string {
    return join(this.#cluster.dataDirectory, `node-${this.id}`);
  }

  get command(): string[] {
    const own = ["--nodeid", String(this.id), "--data-dir", this.#cluster.dataDirectory];
    const common = ["--cluster", this.spec ?? this.#cluster.spec, ...this.#cluster.flags];
    const command = [
      ...(this.program ?? commandLineOf(this.form)),
      ...own,
      ...common,
      ...this.flags,
    ];
    if (this.raftListenPort === this.raftPort) return command;
    return [...command, "--raft", `127.0.0.1:${this.raftListenPort}`];
  }

  start(options: StartOptions = {}): KvProcess {
    const { input = "none", flags = [] } = options;
    assert.not(this.isRunning, `node ${this.id} runs already`);
    const quiet = input === "none" ? ["--no-repl"] : [];
    this.#process = new KvProcess(this.#scope, {
      name: `node ${this.id}`,
      command: [...this.wrapper, ...this.command, ...quiet, ...flags],
      input,
      environment: this.environment,
    });
    return this.#process;
  }

  async kill(): Promise<void> {
    await this.process.kill();
  }

  /** An orderly stop: ends with 0 in time. */
  async stop(signal: NodeJS.Signals = "SIGTERM"): Promise<Ending> {
    this.process.signal(signal);
    // `stopMs` binds only the executable. A program of the test decides itself when it ends.
    const ending = await this.process.endsWithin(
      this.program === null ? promised(stopMs) : formationMs,
    );
    assert.equal(ending, { code: 0, signal: null }, `how node ${this.id} ended after ${signal}`);
    return ending;
  }

  /** Removes the directory of a node that does not run. */
  wipe(): void {
    assert.not(this.isRunning, `node ${this.id} runs`);
    rmSync(this.directory, { recursive: true, force: true });
  }

  ask(method: string, path: string, question: HttpQuestion = {}): Promise<ReceivedAnswer> {
    const { token, agent } = this.#cluster;
    const authorization = token === null ? {} : { authorization: `Bearer ${token}` };
    const headers = { ...authorization, ...question.headers };
    return askPort(this.httpPort, method, path, { ...(agent && { agent }), ...question, headers });
  }

  put(
    key: string,
    value: string | Uint8Array,
    question: HttpQuestion = {},
  ): Promise<ReceivedAnswer> {
    return this.ask("PUT", kvPath(key), { ...question, body: value });
  }

  get(key: string, level?: "local"): Promise<ReceivedAnswer> {
    return this.ask("GET", kvPath(key) + (level === undefined ? "" : `?level=${level}`));
  }

  async status(timeoutMs = patience * lookMs): Promise<Status> {
    const answer = await this.ask("GET", "/v1/status", { timeoutMs });
    if (answer.status !== 200) throw new Error(`status ${answer.status}: ${answer.text}`);
    return answer.json() as unknown as Status;
  }

  async isReady(): Promise<boolean> {
    const answer = await this.ask("GET", "/readyz", { timeoutMs: patience * lookMs });
    return answer.status === 200;
  }

  /** A put that must succeed, though perhaps not at the first try; returns the revision. */
  async mustPut(key: string, value: string | Uint8Array, within = electionMs): Promise<number> {
    const answer = await until(`a put on node ${this.id}`, within, async () => {
      const tried = await this.put(key, value);
      if (tried.status > 201) throw new Error(`${tried.status} ${tried.text}`);
      return tried;
    });
    return answer.json()["revision"] as number;
  }
}

export class Cluster {
  /** In the order of ids; a test that changes the members changes it too. */
  nodes: readonly ClusterNode[];
  /** What `--cluster` is given. */
  readonly spec: string;
  dataDirectory: string;
  readonly flags: readonly string[];
  /** Sent with every request that has no token of its own. */
  token: string | null = null;
  /** Null: each request has a connection of its own. */
  agent: Agent | null = null;
  readonly #scope: Scope;

  private constructor(scope: Scope, ports: readonly number[], options: ClusterOptions) {
    const { size = 3, forms = [], flags = [], behindProxies = false } = options;
    this.#scope = scope;
    this.flags = flags;
    this.dataDirectory = join(scope.temporaryDirectory(), "data");
    this.nodes = Array.from({ length: size }, (_, offset) => {
      const [raftPort = 0, httpPort = 0, hiddenPort = 0] = ports.slice(3 * offset);
      const raftListenPort = behindProxies ? hiddenPort : raftPort;
      const form = forms[offset] ?? "executable";
      const own = { id: offset + 1, raftPort, raftListenPort, httpPort, form };
      return new ClusterNode(scope, this, own);
    });
    const founders = this.nodes.slice(0, options.founders ?? size);
    this.spec = founders.map(memberSpecOf).join(",");
    for (const node of this.nodes.slice(founders.length)) {
      node.spec = `${this.spec},${memberSpecOf(node)}`;
    }
  }

  /** Adds a running node that is no founder as a learner, and waits until it is ready. */
  async join(node: ClusterNode): Promise<void> {
    const { id, raftPort, httpPort } = node;
    const member = { id, raft: `127.0.0.1:${raftPort}`, http: `127.0.0.1:${httpPort}` };
    const headers = { "If-Match": "*", "Content-Type": "application/json" };
    const founder = this.node(1);
    await until(`node ${id} is a member`, formationMs, async () => {
      await founder.ask("POST", "/v1/members", { headers, body: JSON.stringify(member) });
      return (await founder.status()).members.some((each) => each.id === id);
    });
    await until(`node ${id} is ready`, formationMs, () => node.isReady());
  }

  /** A machine that is no member, with an address of its own. It is started like any other. */
  async newMachine(id: number): Promise<ClusterNode> {
    const [raftPort = 0, httpPort = 0] = await freePorts(2);
    const own = { id, raftPort, raftListenPort: raftPort, httpPort, form: "executable" } as const;
    const machine = new ClusterNode(this.#scope, this, own);
    const others = this.nodes.filter((node) => node.id !== id);
    machine.spec = [...others, machine].map(memberSpecOf).join(",");
    return machine;
  }

  /** Nothing runs yet. */
  static async prepare(scope: Scope, options: ClusterOptions = {}): Promise<Cluster> {
    const ports = options.ports ?? (await freePorts(3 * (options.size ?? 3)));
    return new Cluster(scope, ports, options);
  }

  /** All nodes run and know their leader. */
  static async start(scope: Scope, options: ClusterOptions = {}): Promise<Cluster> {
    const cluster = await Cluster.prepare(scope, options);
    cluster.startAll();
    await cluster.whole();
    return cluster;
  }

  /** From now on requests share connections, which costs less. For nodes that are not started again. */
  keepConnections(): void {
    const agent = new Agent({ keepAlive: true });
    this.#scope.onEnd(() => agent.destroy());
    this.agent = agent;
  }

  startAll(): void {
    for (const node of this.nodes) if (!node.isRunning) node.start();
  }

  node(id: number): ClusterNode {
    const node = this.nodes.find((each) => each.id === id);
    if (node === undefined) throw new Error(`there is no node ${id}`);
    return node;
  }

  get running(): ClusterNode[] {
    return this.nodes.filter((node) => node.isRunning);
  }

  /** From now on the nodes' files are in another, empty place. */
  moveToEmptyDirectory(): void {
    this.dataDirectory = join(this.#scope.temporaryDirectory(), "data");
  }

  async killAll(): Promise<void> {
    await Promise.all(this.running.map((node) => node.kill()));
  }

  async stopAll(): Promise<void> {
    for (const node of this.running) node.process.signal("SIGTERM");
    for (const node of this.running) await node.process.endsWithin(2 * stopMs);
  }

  /** The node that a majority, itself included, follows in one term. */
  leader(within = electionMs): Promise<ClusterNode> {
    return until("a leader with a majority", within, async () => {
      const states = await Promise.allSettled(this.running.map((node) => node.status(lookMs)));
      const known = states.flatMap((state) => (state.status === "fulfilled" ? [state.value] : []));
      const leading = known.filter(({ role }) => role === "leader").sort((a, b) => b.term - a.term);
      const [first] = leading;
      if (first === undefined) return null;
      const following = known.filter(
        ({ leaderId, term }) => leaderId === first.nodeId && term === first.term,
      );
      return 2 * following.length > this.nodes.length ? this.node(first.nodeId) : null;
    });
  }

  async followers(within = electionMs): Promise<ClusterNode[]> {
    const leader = await this.leader(within);
    return this.running.filter((node) => node !== leader);
  }

  /** All nodes run, are ready and follow one leader. */
  whole(within = formationMs): Promise<ClusterNode> {
    return until("all nodes follow one leader", within, async () => {
      const states = await Promise.all(this.nodes.map((node) => node.status()));
      const [first] = states;
      const agree = states.every(
        ({ leaderId, term }) => leaderId === first?.leaderId && term === first.term,
      );
      const leaderId = first?.leaderId ?? null;
      if (!agree || leaderId === null) throw new Error(states.map(summaryOf).join("; "));
      const ready = await Promise.all(this.nodes.map((node) => node.isReady()));
      if (ready.every(Boolean)) return this.node(leaderId);
      const lines = states.map((each, at) => summaryOf(each) + (ready[at] ? "" : ", not ready"));
      throw new Error(lines.join("; "));
    });
  }

  /** Waits until all nodes that run have applied the same index, and holds their states to be equal. */
  async assertSameState(within = formationMs): Promise<void> {
    const states = await until("all nodes have applied the same index", within, async () => {
      const asked = await Promise.all(this.running.map((node) => node.status()));
      const indexes = new Set(asked.map(({ appliedIndex }) => appliedIndex));
      if (indexes.size !== 1) throw new Error(`applied: ${[...indexes].join(", ")}`);
      return asked;
    });
    const hashes = new Set(states.map(({ stateHash }) => stateHash));
    assert.is(hashes.size, 1, `state hashes differ at one index: ${[...hashes].join(", ")}`);
  }
}
