/**
 * Runs a drawn handler (`handlers.ts`) on simulated nodes: once whole, and then once for each *boundary*. A boundary is the
 * start or the end of a call or of a step's function. There the run is *cut*: it freezes and gives its job back, and its writes
 * in flight may or may not arrive. Responses to writes are lost too, and each fifth seed has shards.
 * Each third seed has a patch before each wait and after each lookup, and a wrong signal before each correct one.
 *
 * A *parallel* handler has only steps, most of them without writes, and `record-traffic.ts` disturbs their records.
 */

import * as v from "valibot";
import type { Client, ResumableJob, StepTransaction } from "../../../../../../client/client.ts";
import type { StepRecord } from "../../../../../../client/wire/step-records.ts";
import { simulate, type Lab } from "../../../../../../lab/simulate.ts";
import { SeededRandom } from "../../../../../../lab/world/random.ts";
import { startWorker } from "../job-scene.ts";
import { relayedClient, type ClientRelay } from "../../../../../lab/relayed-client.ts";
import {
  drawParallelTree,
  drawTree,
  interpret,
  isPossible,
  leavesOf,
  type Tree,
} from "./handlers.ts";
import { RecordTraffic } from "./record-traffic.ts";

/** Changes the records that a replay reads. */
export type PlantedBug = (records: StepRecord[]) => StepRecord[];

interface CutOptions {
  readonly isParallel?: boolean;
  readonly bug?: PlantedBug;
}

const never = new Promise<never>(() => {});
const [queue, parts] = ["{s}q", "{s}parts"];
const keyOf = (id: string, step = ""): string => `{s}done/${id}/${step}`;

/** Resolves to a description of each job that is wrong or stuck. */
export async function faultsOfSeed(seed: number, options: CutOptions = {}): Promise<string[]> {
  const faults: string[] = [];
  const shards = seed % 5 === 0 && { keyspace: { shards: 2, replicas: 1 } };
  await simulate({ nodes: 1, seeds: 1, ...shards }, async (lab) => {
    faults.push(...(await new CutJobs(lab, seed, options).run()));
  });
  return faults;
}

class CutJobs {
  readonly #lab: Lab;
  readonly #seed: number;
  readonly #bug: PlantedBug | undefined;
  readonly #tree: Tree;
  readonly #random: SeededRandom;
  readonly #kv: Client;
  /** The number of boundaries that each job has passed, in all of its runs. */
  readonly #passed = new Map<string, number>();
  /** The keys of the flaky steps that have failed, and of the bad steps whose last error a handler has got. */
  readonly #healed = new Set<string>();
  /** Null unless the handler is parallel. */
  readonly #traffic: RecordTraffic | null;
  /** The jobs of which a run has seen a result too early, or out of order. */
  readonly #disordered = new Set<string>();

  constructor(lab: Lab, seed: number, { isParallel = false, bug }: CutOptions) {
    this.#lab = lab;
    this.#seed = seed;
    this.#bug = bug;
    this.#tree = isParallel ? drawParallelTree(seed) : drawTree(seed);
    this.#random = new SeededRandom(seed + 1);
    this.#traffic = isParallel ? new RecordTraffic(lab, this.#random) : null;
    this.#kv = relayedClient(lab, this.#relay).kv;
  }

  readonly #relay: ClientRelay = async (request, send) => {
    const { path } = request;
    const response = await (this.#traffic?.relay(request, send) ?? send());
    if (/\/(?:txn|suspend)$/.test(path) && this.#random.float() < 0.05)
      throw new TypeError("the response is lost");
    if (this.#bug === undefined || !path.includes("/steps?") || !response.ok) return response;
    const json = (await response.json()) as { records: StepRecord[] };
    return Response.json({ ...json, records: this.#bug(json.records) });
  };

  async run(): Promise<string[]> {
    const workers = [
      startWorker(this.#kv.jobs(queue), (job) => this.#handle(job), { concurrency: 100 }),
      startWorker(this.#lab.kv.jobs(parts), () => this.#rest(400), { concurrency: 100 }),
    ];
    const whole = await this.#faultOf(-1);
    const length = this.#passed.get("cut-1") ?? 0;
    const cut = await Promise.all(Array.from({ length }, (_, at) => this.#faultOf(at)));
    // A frozen run never ends, so the test does not wait for the workers.
    for (const worker of workers) void worker.stop();
    return [whole, ...cut].filter((fault) => fault !== null);
  }

  get #isPatched(): boolean {
    return this.#seed % 3 === 1 && this.#traffic === null;
  }

  #hasWrite(step: string): boolean {
    return this.#traffic === null || (this.#seed + step.charCodeAt(1)) % 5 === 0;
  }

  #rest(msMax: number): Promise<void> {
    return this.#lab.sleep(Math.ceil(msMax * this.#random.float()));
  }

  async #faultOf(cutAt: number): Promise<string | null> {
    const [lab, id] = [this.#lab, `cut${cutAt}`];
    const jobs = lab.kv.jobs(queue);
    await jobs.add(String(cutAt), { id, keepResult: "1h", retry: [20, 20] });
    const signals = leavesOf(this.#tree).map(async ({ id: name, op, signalMs }) => {
      if (op !== "wait" || signalMs === null) return;
      await lab.sleep(signalMs);
      if (this.#isPatched) await jobs.signal(id, name, "wrong").catch(() => {});
      await jobs.signal(id, name).catch(() => {});
    });
    const result = await jobs.result(id, { wait: "25s" }).catch(() => null);
    await Promise.all(signals);
    const info = await jobs.get(id);
    const outcome =
      info?.state === "failed" ? `failed ${info.error?.replace("Error: ", "")}` : String(result);
    const entries = await Array.fromAsync(lab.kv.list({ prefix: keyOf(id) }));
    const written = entries.map(({ key }) => key.slice(keyOf(id).length));
    const committed = this.#traffic?.stepsOf(id) ?? written;
    const isOnce =
      entries.every((entry) => entry.text() === "1") &&
      String(committed.filter((step) => this.#hasWrite(step)).sort()) === String(written.sort());
    if (isOnce && !this.#disordered.has(id) && (await isPossible(this.#tree, outcome, committed)))
      return null;
    const facts = [info?.state, outcome, committed, written, this.#tree];
    return `seed ${this.#seed}, ${id}: ${JSON.stringify(facts)}`;
  }

  #handle(job: ResumableJob): Promise<string> {
    let isCut = false;
    const isCutHere = (): boolean => {
      if (isCut) return true;
      const at = this.#passed.get(job.id) ?? 0;
      this.#passed.set(job.id, at + 1);
      isCut = at === Number(job.text());
      if (isCut) job.giveBack({ tried: false }).catch(() => {});
      return isCut;
    };
    const around = async <T>(call: () => Promise<T>): Promise<T> => {
      if (isCutHere()) return never;
      try {
        return await call();
      } finally {
        if (isCutHere()) await never;
      }
    };
    const seen: string[] = [];
    const onResult = (name: string, [, value]: readonly string[]): string => {
      seen.push(name);
      if (this.#traffic?.allows(job.id, seen) === false) this.#disordered.add(job.id);
      return String(value);
    };
    const step = (name: string, run: () => Promise<string>): Promise<string> => {
      const counted = async (txn: StepTransaction): Promise<string[]> => {
        if (isCutHere()) throw new Error("cut");
        const value = await run();
        if (this.#hasWrite(name)) txn.do({ op: "incr", key: keyOf(job.id, name) });
        if (isCutHere()) throw new Error("cut");
        return [job.id, value];
      };
      return around(() =>
        job.step(name, counted).then(
          (result) => onResult(name, result),
          (error: unknown) => {
            // If a step ran again after its last error, it would now commit.
            if (!isCut) this.#healed.add(keyOf(job.id, name));
            throw error;
          },
        ),
      );
    };
    const patch = async (name: string): Promise<void> => {
      if (!(await around(() => job.patched(name)))) throw new Error(`${name} is not patched`);
    };
    const waiting = <T>(name: string, call: () => Promise<T>): Promise<T> =>
      this.#isPatched ? patch(name).then(() => around(call)) : around(call);
    const terms = { timeout: "600ms", schema: this.#isPatched ? v.undefined() : undefined };
    return interpret(this.#tree, {
      step: (name, leaf) =>
        step(name, async () => {
          if (this.#traffic === null || leaf?.ms) await this.#rest(2 * (leaf?.ms ?? 0));
          const key = keyOf(job.id, name);
          if ((leaf?.op !== "bad" && leaf?.op !== "flaky") || this.#healed.has(key)) return name;
          if (leaf.op === "flaky") this.#healed.add(key);
          throw new Error(`!${name}`);
        }),
      outer: step,
      lookup: (name) =>
        this.#isPatched ? this.#rest(400).then(() => patch(name)) : this.#rest(400),
      sleep: (name, ms) => waiting(name, () => job.sleep(name, ms)),
      children: (name) => waiting(name, () => job.children(name, this.#kv.jobs(parts), ["a", "b"])),
      wait: ({ id }) => waiting(id, () => job.waitFor(id, terms).then(Boolean)),
    });
  }
}
