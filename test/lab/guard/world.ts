/**
 * Services whose code takes simulated time, or ends its process. The guards, their notes and their trials are real. This file stands in
 * for the watchdog thread: it pauses a node while its code blocks, and sends the notices.
 */

import { Client, connect, type Fetch, type Job } from "../../../client/client.ts";
import { LocalWorkers } from "../../../client/requests/local-workers.ts";
import { refusedBy, type LabGuard, type LabServer } from "../../../lab/lab-server.ts";
import type { Lab } from "../../../lab/lab.ts";
import { localOrigin } from "../../../node/http/local-fetch.ts";
import { guardSettings } from "../../../node/service/guard/guard-settings.ts";
import type { NotedRun } from "../../../node/service/guard/method-note.ts";
import { Trials } from "../../../node/service/guard/trials.ts";
import { BlockedNodes } from "../../../node/watchdog/blocked-nodes.ts";
import { jobGuard } from "../../../node/watchdog/job-guard.ts";
import type { Watchdog, WatchedRun } from "../../../node/watchdog/watchdog.ts";
import { must } from "../../../server/base/assert.ts";
import { noticeMs, type BlockNotice } from "../../../server/protocol/block-notice.ts";

/** Longer than any story. */
export const endless = 3_600_000;
/** A time in milliseconds, or the end of the process. */
export type Cost = number | "death";

let cost: Cost = 0;
/** A method or the beginning of a handler calls it. */
export const spend = (spent: Cost): void => void (cost = spent);

function costOf<T>(work: () => T): [T, Cost] {
  cost = 0;
  return [work(), cost];
}

export class GuardWorld {
  readonly log: string[] = [];
  readonly blocks: { node: number; label: string; fromMs: number; untilMs: number }[] = [];
  readonly processes = new Map<number, BlockingProcess>();
  deaths = 0;
  told: Lab | null = null;

  get lab(): Lab {
    return must(this.told, "the story has begun");
  }

  readonly guardOf = (server: LabServer, kv: Client): LabGuard => {
    const process = new BlockingProcess(this, server, kv);
    this.processes.set(server.process.id, process);
    return process.guard;
  };

  /** A client of all nodes, which sees the death of a node as a closed connection. */
  connect(timeout: string): Client {
    const fetch: Fetch = async (url, init) => {
      const [, id = "", path = ""] = /^http:\/\/node-(\d+)(.*)$/.exec(url) ?? [];
      await this.lab.sleep(1);
      const process = must(this.processes.get(Number(id)), "each node has started");
      if (process.isDead) throw refusedBy(Number(id));
      return process.server.fetch(localOrigin + path, init).catch((error: unknown) => {
        throw process.isDead ? new TypeError("connection closed") : error;
      });
    };
    const origins = this.lab.nodes.map(({ id }) => `http://node-${id}`);
    return connect(origins, { discover: false, fetch, timeout, warn: () => {} });
  }
}

class BlockingProcess implements Watchdog {
  readonly guard: LabGuard;
  readonly server: LabServer;
  readonly #world: GuardWorld;
  isDead = false;
  noted: NotedRun | null = null;
  #freeAtMs = 0;

  constructor(world: GuardWorld, server: LabServer, kv: Client) {
    const { id, clock: own } = server.process;
    this.#world = world;
    this.server = server;
    // Code after a block runs at once in the simulator, but it sees the time at which the block ends.
    const clock = { ...own, monotonicMs: () => own.monotonicMs() + this.#busyMs };
    const last = world.processes.get(id);
    const write = (run: NotedRun | null): void => void (this.isDead || (this.noted = run));
    const file = { write, clear: () => write(null), create: () => {} };
    const note = () => ({ ...file, fatal: last?.noted ?? null, isLeftOver: last !== undefined });
    const trials = new Trials({ kv, nodeId: () => id, note });
    const logError = (text: string): void => void world.log.push(text);
    const [blocked, settings] = [new BlockedNodes(clock, logError), guardSettings({}, {})];
    this.guard = {
      clock,
      blocked,
      settings,
      note,
      trials,
      logError,
      watchdog: this,
      exit: () => {},
    };
    if (last === undefined) return;
    clock.after(100, () => {
      void trials.report(["task"], AbortSignal.timeout(60_000));
      for (const other of world.processes.values()) other.guard.blocked.onJoined();
    });
  }

  get #busyMs(): number {
    return Math.max(0, this.#freeAtMs - performance.now());
  }

  get #node() {
    return must(this.#world.lab.nodes[this.server.process.id - 1], "ids count from 1");
  }

  async start(): Promise<void> {}

  method<T>(run: WatchedRun, work: () => T) {
    if (this.isDead) throw new Error("the process has ended");
    const [value, spent] = costOf(work);
    if (spent === "death") this.die(200 + 1_500 * this.#world.lab.random());
    else this.#block(run.label, Math.min(spent, run.timeoutMs), run);
    return spent !== "death" && spent > run.timeoutMs ? "ended" : { value };
  }

  async job(label: string, handler: () => unknown): Promise<unknown> {
    const [result, spent] = costOf(handler);
    this.#block(label, Number(spent));
    return result;
  }

  ended(ended: BlockNotice["ended"]): void {
    this.#tell(this.#busyMs, { blockedMs: 0, labels: [], ended });
  }

  die(downMs: number): void {
    this.isDead = true;
    this.#world.deaths++;
    this.#node.kill();
    setTimeout(() => this.#node.start(), downMs);
  }

  work(handler: (job: Job) => unknown, ttl: number): void {
    const workers = new LocalWorkers(jobGuard({ ...this.guard, watchdog: this }));
    const options = { discover: false, fetch: this.server.fetch, warn: () => {} };
    const kv = new Client(localOrigin, options, { ask: () => null, workers });
    void kv.jobs("mail").work(handler, { concurrency: 4, ttl });
  }

  #block(label: string, ms: number, run?: WatchedRun): void {
    if (ms === 0) return;
    const waitMs = this.#busyMs;
    const fromMs = performance.now() + waitMs;
    this.#freeAtMs = fromMs + ms;
    this.#node.pause(Math.ceil(waitMs + ms));
    const firstMs = noticeMs + 100 * this.#world.lab.random();
    if (ms < firstMs) return;
    this.#world.blocks.push({ node: this.#node.id, label, fromMs, untilMs: this.#freeAtMs });
    for (let blockedMs = firstMs; blockedMs < ms; blockedMs += noticeMs)
      this.#tell(waitMs + blockedMs, { blockedMs, labels: [label], run });
    this.#tell(waitMs + ms, { blockedMs: 0, labels: [] });
  }

  #tell(afterMs: number, block: Pick<BlockNotice, "blockedMs" | "ended" | "labels" | "run">): void {
    const { id: from, clusterId } = this.server.process;
    setTimeout(() => {
      for (const [id, { server, guard }] of this.#world.processes) {
        if (id === from || this.isDead) continue;
        server.process.enter(() =>
          guard.blocked.receive({ ...block, from, clusterId, cause: "known" }),
        );
      }
    }, afterMs + 2);
  }
}
