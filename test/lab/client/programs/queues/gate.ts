/**
 * A queue with a rate limit, which an operator pauses and resumes, while a client adds bursts of jobs.
 *
 * - No window of the log's clock has more takes than the limit allows.
 * - No job is taken between an acknowledged `pause` and the next call of `resume`.
 * - No job is taken before its date, and the workers do every job after the faults.
 */

import type { Jobs } from "../../../../../client/client.ts";
import { claim } from "../../../../../lab/world/trace.ts";
import type { ClientScene, Program } from "../../scene.ts";
import { CommittingWorkers } from "./committing-workers.ts";
import { JobModel, type JobLife } from "./job-model.ts";

const queue = "gate";

export const jobGate: Program = (scene) => new Gate(scene).run();

class Gate {
  readonly #scene: ClientScene;
  readonly #model: JobModel;
  readonly #rate: { readonly max: number; readonly per: number };
  /** The date of each job by its text, or 0. */
  readonly #datesMs = new Map<string, number>();
  /** The index of the entry of each take. */
  readonly #takes: number[] = [];
  /** A `resume` has ended with the outcome `unknown`, so it may still end any later pause. */
  #mayResume = false;

  constructor(scene: ClientScene) {
    this.#scene = scene;
    this.#rate = scene.random.pick([
      { max: 1, per: 200 },
      { max: 3, per: 700 },
      { max: 8, per: 2_000 },
    ]);
    this.#model = new JobModel(scene, queue, { taken: (life, at) => this.#checkTake(life, at) });
  }

  async run(): Promise<void> {
    const [scene, model] = [this.#scene, this.#model];
    const [operator, adder] = [scene.connect().jobs(queue), scene.connect().jobs(queue)];
    while ("error" in (await scene.ending("setting the limit", operator.limit(this.#rate))));
    let isCalling = true;
    const isDone = (): boolean => !isCalling && !model.lives.some((life) => model.isPending(life));
    const calls = Promise.all([
      scene.repeat(10_000, () => this.#addBurst(adder)),
      scene.repeat(10_000, () => this.#pause(operator)),
    ]);
    const resuming = async (): Promise<void> => {
      await calls;
      isCalling = false;
      // A `pause` with the outcome `unknown` may still arrive.
      for (; !isDone(); await scene.sleep(3_000)) await scene.ending("resuming", operator.resume());
    };
    const workers = new CommittingWorkers(scene, model, { failingShare: 0.05, isDone });
    await Promise.all([resuming(), workers.run()]);
  }

  async #addBurst(jobs: Jobs): Promise<void> {
    const scene = this.#scene;
    const add = async (): Promise<void> => {
      const text = `job ${this.#datesMs.size + 1}`;
      const at = scene.chance(0.3) ? Date.now() + scene.random.below(3_000) : 0;
      this.#datesMs.set(text, at);
      const options = { retry: [50, 50], priority: scene.random.pick([0, 0, -1, 7]) };
      const ending = await scene.ending(
        `adding ${text}`,
        jobs.add(text, at === 0 ? options : { ...options, at }),
      );
      const exists = this.#model.lives.some((life) => life.text === text);
      claim(exists || "error" in ending, () => `the acknowledged ${text} is missing`);
    };
    await Promise.all(Array.from({ length: scene.random.pick([1, 4, 10]) }, add));
    await scene.sleep(1_000);
  }

  async #pause(jobs: Jobs): Promise<void> {
    const scene = this.#scene;
    await scene.sleep(2_000);
    const paused = await scene.ending("pausing", jobs.pause());
    await scene.sleep(2_000 * scene.random.float());
    if ("value" in paused && !this.#mayResume) {
      const last = this.#takes.at(-1) ?? 0;
      claim(last <= paused.value.revision, () => `entry ${last} takes a job during a pause`);
      if (this.#model.lives.some((life) => this.#model.isPending(life)))
        scene.coverage.add("jobs wait during a pause");
    }
    const resumed = await scene.ending("resuming", jobs.resume());
    if ("error" in resumed && resumed.error.outcome !== "not_applied") this.#mayResume = true;
  }

  #checkTake({ text }: JobLife, index: number): void {
    const { history, coverage } = this.#scene;
    const { max, per } = this.#rate;
    claim(Date.now() >= (this.#datesMs.get(text) ?? 0), () => `${text} is taken before its date`);
    this.#takes.push(index);
    const sinceMs = history.timeMs(index) - per;
    const count = this.#takes.filter((each) => history.timeMs(each) > sinceMs).length;
    claim(count <= max, () => `${count} jobs are taken within ${per} ms, but the limit is ${max}`);
    if (count === max) coverage.add("a queue reaches its rate limit");
  }
}
