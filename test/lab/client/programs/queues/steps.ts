/**
 * Orders have steps, a sleep, a wait for a signal, and children. Their ids are used again, also by a successor within one entry.
 * Workers throw, stall and die.
 *
 * - The write of a step counts once, and every run gets the result that was committed with it.
 * - No step reaches a later job with the same id, and no page outlives its job.
 * - Each signal wakes its job, also after one that does not fit its schema. Each child is added once.
 * - A job that has only run code with a patch gets true.
 * - A hold rejects `tx.signal` and `tx.cancel`. Most runs then have the code without the patch, because it fails their attempt.
 */

import * as v from "valibot";
import type { Client, ResumableJob } from "../../../../../client/client.ts";
import { claim } from "../../../../../lab/world/trace.ts";
import { pageOfKey } from "../../../../../server/domains/jobs/state/step-pages.ts";
import type { ClientScene, Program } from "../../scene.ts";

const [orders, parts] = ["step-orders", "step-parts"];
const options = { keepId: 0, retry: Array<number>(40).fill(50) };
const ttlMs = 600;

export const jobSteps: Program = (scene) => new Orders(scene).run();

class Orders {
  readonly #scene: ClientScene;
  /** The committed writes of the steps, by their keys. */
  readonly #effects = new Map<string, string>();
  /** The id of each order that is in its queue, and its text. */
  readonly #present = new Map<string, string>();
  readonly #children = new Set<string>();
  /** The orders that have run the code without the patch. */
  readonly #unpatched = new Set<string>();
  /** During a hold, a signal that does not fit fails each attempt, as in 2.0.0. A failed job keeps its pages. */
  readonly #failedInHold = new Set<string>();
  #isAdding = true;
  #count = 0;

  constructor(scene: ClientScene) {
    this.#scene = scene;
    scene.onCommit("step-effects/", ({ key, after }) => {
      claim(!this.#effects.has(key), () => `${key} is committed twice`);
      this.#effects.set(key, Buffer.from(after?.value ?? []).toString());
    });
    scene.onCommit(`${orders}/job/`, ({ key, after }) => {
      const id = key.slice(`${orders}/job/`.length);
      if (id.includes(".")) return;
      if (after === null) this.#present.delete(id);
      else this.#present.set(id, Buffer.from(after.value).toString());
    });
    scene.onCommit(`${orders}/failed/job/`, ({ key }) => {
      if (scene.isHeld) this.#failedInHold.add(key.replace("/failed/", "/"));
    });
    scene.onCommit(`${parts}/job/`, ({ after }) => {
      const text = after && Buffer.from(after.value).toString();
      claim(text === null || !this.#children.has(text), () => `the child ${text} is added twice`);
      if (text !== null) this.#children.add(text);
    });
  }

  async run(): Promise<void> {
    const scene = this.#scene;
    const frail = async (): Promise<void> => {
      while (!this.#isDone()) await this.#work(true);
    };
    const adding = Promise.all(["a", "b", "c"].map((id) => this.#keepAdding(scene.connect(), id)));
    await Promise.all([adding.then(() => (this.#isAdding = false)), this.#work(false), frail()]);
    const isOwnPage = (key: string): boolean =>
      key.startsWith("step-") &&
      pageOfKey(key) !== null &&
      !this.#failedInHold.has(key.slice(0, key.lastIndexOf(".")));
    const left = scene.jobHistory.rowsAt(scene.revision, isOwnPage);
    claim(left.length === 0, () => `${left[0]?.key} has outlived its job`);
  }

  readonly #isDone = (): boolean => !this.#isAdding && this.#present.size === 0;

  /** The wait of an order has no near timeout, so the run ends only if each signal has arrived. */
  async #keepAdding(kv: Client, id: string): Promise<void> {
    const [scene, jobs] = [this.#scene, kv.jobs(orders)];
    while (!scene.isOver || this.#present.has(id)) {
      if (!this.#present.has(id))
        await scene.ending("adding", jobs.add(String(++this.#count), { ...options, id }));
      await scene.rest(1_500);
      const text = this.#present.get(id);
      const codes = ["not_found"] as const;
      const isCancelled = scene.chance(0.1);
      if (scene.chance(0.3)) await scene.ending("signalling", jobs.signal(id, "go", 0), { codes });
      const alone = () =>
        isCancelled ? jobs.cancel(id, { running: true }) : jobs.signal(id, "go", true);
      const [isAlone, wasHeld] = [scene.chance(0.5), scene.isHeld];
      const call: Promise<unknown> = isAlone
        ? alone()
        : kv.transact((tx) =>
            isCancelled ? tx.cancel(jobs, id) : tx.signal(jobs, id, "go", true),
          );
      const terms = { codes, needsUpgrade: !isAlone };
      const ending = await scene.ending(isCancelled ? "cancelling" : "signalling", call, terms);
      if ("error" in ending || isCancelled) continue;
      // During a hold, the nodes drop a signal after one that does not fit, and tell the sender.
      if (wasHeld && ending.value === false) continue;
      const isStill = (): boolean => text !== undefined && this.#present.get(id) === text;
      const forget = scene.demand(() => this.#overdueSignal(id, isStill()));
      await scene.until(() => !isStill());
      forget();
    }
  }

  /** A text while the job is suspended in the wait whose signal it has got. */
  #overdueSignal(id: string, isSignalled: boolean): string | null {
    const { jobHistory: history, revision } = this.#scene;
    const isState = (key: string) => key.startsWith(`${orders}/due/`) && key.endsWith(`-${id}`);
    const [state] = isSignalled ? history.rowsAt(revision, isState) : [];
    const waits = Buffer.from(state?.value ?? []).includes('"waitsFor":["go"]');
    return waits ? `the order ${id} has missed its signal` : null;
  }

  /** While the process stalls, none of its requests leaves. After its death, none ever leaves. */
  async #work(isFrail: boolean): Promise<void> {
    const scene = this.#scene;
    let [stalling, isDead] = [Promise.resolve(), false];
    const kv = scene.connect({
      fetch: async (url, init) => {
        await stalling;
        if (isDead) throw new TypeError("the process is dead");
        return fetch(url, init);
      },
    });
    const trouble = async (): Promise<void> => {
      await scene.rest(100);
      if (scene.isOver) return;
      if (isFrail && scene.chance(0.1)) {
        scene.coverage.add("a worker dies in a step");
        scene.atAnyStep(() => ((isDead = true), kv[Symbol.dispose]()), 10);
      }
      if (isFrail && scene.chance(0.15))
        await (stalling = scene.sleep(ttlMs * (0.5 + 2 * scene.random.float())));
      if (scene.chance(0.1)) throw new Error("the step fails");
    };
    const stop = new AbortController();
    void scene.until(this.#isDone).then(() => stop.abort());
    const onError = (error: unknown): void => {
      if (error instanceof Error && error.name === "SimFailure") throw error;
    };
    const terms = { concurrency: 3, ttl: ttlMs, signal: stop.signal, onError, onLost: onError };
    await Promise.all([
      kv.jobs(orders).work((job) => this.#handle(kv, job, trouble), terms),
      kv.jobs(parts).work((job) => trouble().then(() => job.text()), terms),
    ]);
  }

  async #handle(kv: Client, job: ResumableJob, trouble: () => Promise<void>): Promise<void> {
    const [scene, text] = [this.#scene, job.text()];
    const step = async (name: string): Promise<void> => {
      const key = `step-effects/${text}/${name}`;
      let hasRun = false;
      const result = await job.step(name, async (txn) => {
        await trouble();
        const value = `${text} ${++this.#count}`;
        txn.do({ op: "put", key, value });
        hasRun = true;
        return value;
      });
      claim(result === this.#effects.get(key), () => `${key} has the foreign result ${result}`);
      if (!hasRun) scene.coverage.add("a stored step returns its result");
    };
    await step("charge");
    await job.sleep("rest", scene.random.below(300));
    const answer = await job.waitFor("go", { timeout: "1d", schema: v.boolean() });
    claim(answer !== undefined, () => `the wait of ${text} has ended early`);
    if (scene.isHeld && scene.chance(0.8)) this.#unpatched.add(text);
    else if (!(await job.patched("pack"))) {
      claim(this.#unpatched.has(text), () => `${text} has passed a patch without asking`);
      scene.coverage.add("an order has passed a patch during a hold");
    }
    const values = [`${text}/0`, `${text}/1`];
    const packing = job.children("pack", kv.jobs(parts), values, options);
    const [ends] = await Promise.all([packing, step("label"), step("bill")]);
    const results = ends.map((end) => (end.status === "fulfilled" ? end.value : end.reason));
    claim(results.join() === values.join(), () => `${text} has the children ${results.join()}`);
    scene.coverage.add("a parent gets the results of its children");
    if (scene.isOver || !scene.chance(0.4)) return;
    const successor = kv.jobs(orders).adding(String(++this.#count), { ...options, id: job.id });
    await job.commit(successor);
    scene.coverage.add("a job with steps passes on its id");
  }
}
