/** Whole nodes in this process, with real files and sockets. Only their time is simulated, so a start takes milliseconds. */

import { cpSync, mkdtempSync, rmSync } from "node:fs";
import { SimClock } from "../../../lab/world/clock.ts";
import { SimTime } from "../../../lab/world/time.ts";
import { setupOf } from "../../../node/flags.ts";
import { NodeServer } from "../../../node/node-server.ts";
import { fatalMessage } from "../../../node/process/fatal-error.ts";
import { delay } from "../../../server/base/delay.ts";
import { syncLogsInPool } from "../../../storage/disk/background-sync.ts";
import { freePorts } from "../../e2e/ports.ts";

syncLogsInPool();

const time = new SimTime();
const clocks = new SimClock({ time, nowMs: () => time.nowMs });
const ownClock = clocks.port((run) => run());
const addresses = (await freePorts(4)).map((port) => `127.0.0.1:${port}`);

export const member = (id: number) => ({ id, raft: addresses[id - 1], http: addresses[id + 1] });

/** Little data has several segments and a saved part of a snapshot, and waits have few ticks. */
const limits = {
  diskReserveBytes: 4 << 10,
  logBytesMax: 256 << 10,
  logEntriesMax: 16,
  requestDeadlineMs: 2_000,
  snapshotSaveMs: 0,
  snapshotTickSteps: 1,
  snapshotTimeoutMs: 1_000,
  tickMs: 50,
};

/** Time passes only during this call. */
async function passingTime<Result>(work: Promise<Result>): Promise<Result> {
  const state = { isOver: false };
  void Promise.allSettled([work]).then(() => (state.isOver = true));
  for (await new Promise(setImmediate); !state.isOver; await new Promise(setImmediate))
    time.step(time.nowMs + limits.tickMs);
  return work;
}

export const pass = (ms: number): Promise<void> => passingTime(delay(ownClock, ms));

export async function until(what: string, holds: () => Promise<boolean>): Promise<void> {
  const endMs = time.nowMs + 120_000;
  while (!(await holds())) {
    if (time.nowMs > endMs) throw new Error(`timed out until ${what}`);
    await pass(200);
  }
}

export class TestNode {
  static readonly open = new Set<TestNode>();
  readonly dataDir = mkdtempSync(`${process.cwd()}/data-`);
  readonly server: NodeServer;
  readonly log: string[] = [];
  /** Null until an error has ended the node. */
  lastLine: string | null = null;
  readonly #end = Promise.withResolvers<Response>();

  private constructor(id: number) {
    const members = [1, 2].slice(0, id).map(member);
    const cluster = members.map((each) => `${each.id}=${each.raft}/${each.http}`).join(",");
    // The imitation of macOS lacks the library that flushes a drive.
    const unsafeDisk = process.platform === "darwin";
    const setup = setupOf({ id, cluster, dataDir: this.dataDir, http: false, unsafeDisk });
    const config = setup.config();
    this.server = new NodeServer({
      ...setup,
      config: { ...config, limits: { ...config.limits, ...limits } },
      ownClock: clocks.port((run) => TestNode.open.has(this) && this.lastLine === null && run()),
      print: (line) => this.log.push(line),
      programLimits: {},
      leadershipChanged: () => {},
      failed: (error) => {
        this.lastLine ??= fatalMessage(error).line;
        this.server.halt();
        this.#end.resolve(Response.error());
      },
    });
  }

  /** Starts on a copy of `image`. */
  static async start(id: number, image?: string): Promise<TestNode> {
    const node = new TestNode(id);
    if (image !== undefined) cpSync(image, node.dataDir, { recursive: true });
    TestNode.open.add(node);
    await node.server.start();
    return node;
  }

  /** The status is 0 if the node has ended. */
  async ask(route: string, body?: string): Promise<{ status: number; body: Buffer }> {
    const [method = "", path] = route.split(" ");
    const headers = {
      ...(method === "POST" && { "content-type": "application/json" }),
      ...(path === "/v1/members" && { "if-match": "*" }),
    };
    const request = new Request(`http://127.0.0.1${path}`, { method, headers, body: body ?? null });
    const asked = this.lastLine === null ? [this.server.http.fetch(request)] : [];
    const response = await passingTime(Promise.race([this.#end.promise, ...asked]));
    if (this.lastLine !== null) return { status: 0, body: Buffer.alloc(0) };
    return { status: response.status, body: Buffer.from(await response.arrayBuffer()) };
  }

  /** Returns a directory with the files that a killed process would leave. */
  async kill(): Promise<string> {
    const image = `${this.dataDir}-image`;
    cpSync(this.dataDir, image, { recursive: true });
    await this.discard();
    return image;
  }

  async discard(): Promise<void> {
    TestNode.open.delete(this);
    this.server.halt();
    // After an error, the last flush may fail too.
    await this.server.abandon().catch(() => {});
    rmSync(this.dataDir, { recursive: true });
  }
}
