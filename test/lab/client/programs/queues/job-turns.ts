/**
 * A queue with a limit on its running jobs gets bursts of slow jobs, and has two schedules. Workers die and stall.
 * A job *runs* from its take until it ends, is given back, or its lease ends.
 *
 * - After a take, no more jobs run than the limit allows.
 * - No occurrence is added while an earlier one awaits its first attempt.
 * - With `overlap: false`, no occurrence is taken while another one runs.
 * - After the faults, the workers do every job, and both schedules go on.
 */

import type { Jobs } from "../../../../../client/client.ts";
import { claim } from "../../../../../lab/world/trace.ts";
import type { ClientScene, Program } from "../../scene.ts";
import { CommittingWorkers } from "./committing-workers.ts";
import { JobModel, type JobLife } from "./job-model.ts";

const queue = "turns";
const periodMs = 600;
const retry = [50, 50];
/** The text of an occurrence is the name of its schedule. */
const schedules = { plain: { every: periodMs }, alone: { every: periodMs, overlap: false } };

export const jobTurns: Program = (scene) => new Turns(scene).run();

class Turns {
  readonly #scene: ClientScene;
  readonly #model: JobModel;
  readonly #concurrency: number;
  #added = 0;

  constructor(scene: ClientScene) {
    this.#scene = scene;
    this.#concurrency = scene.random.pick([1, 2, 2, 3]);
    this.#model = new JobModel(scene, queue, {
      added: (life) => this.#checkAdded(life),
      taken: (life, index) => this.#checkTake(life, index),
    });
  }

  async run(): Promise<void> {
    const [scene, model] = [this.#scene, this.#model];
    const jobs = scene.connect().jobs(queue);
    while ("error" in (await scene.ending("limiting", jobs.concurrency(this.#concurrency))));
    for (const [name, times] of Object.entries(schedules))
      while (
        "error" in (await scene.ending("declaring", jobs.schedule(name, times, name, { retry })))
      );
    let lastIndex = Infinity;
    const isLate = ({ addedAt }: JobLife): boolean => addedAt > lastIndex;
    const isDone = (): boolean =>
      model.lives.every((life) => isLate(life) || !model.isPending(life)) &&
      Object.keys(schedules).every((name) =>
        model.lives.some((life) => life.text === name && isLate(life)),
      );
    await Promise.all([
      scene.repeat(10_000, () => this.#addBurst(jobs)).then(() => (lastIndex = scene.revision)),
      new CommittingWorkers(scene, model, { failingShare: 0.05, handlerMs: 1_000, isDone }).run(),
    ]);
  }

  async #addBurst(jobs: Jobs): Promise<void> {
    const scene = this.#scene;
    const add = (): Promise<unknown> => {
      const text = `job ${++this.#added}`;
      const priority = scene.random.pick([0, 0, 7]);
      return scene.ending(`adding ${text}`, jobs.add(text, { retry, priority }));
    };
    await Promise.all(Array.from({ length: scene.random.pick([1, 4, 8]) }, add));
    await scene.sleep(2_000);
  }

  #checkAdded({ text }: JobLife): void {
    const waiting = this.#model.lives.find((life) => life.text === text && !life.wasTaken);
    claim(
      waiting === undefined,
      () => `${text} is added while its job of entry ${waiting?.addedAt} awaits its first attempt`,
    );
  }

  #checkTake({ text, attempt, firstState }: JobLife, index: number): void {
    const { history, coverage } = this.#scene;
    const nowMs = history.timeMs(index);
    const leased = this.#model.lives.filter((life) => life.leaseEndMs > 0);
    const running = leased.filter((life) => life.leaseEndMs > nowMs);
    const max = this.#concurrency;
    claim(
      running.length <= max,
      () => `${running.length} jobs run after entry ${index}, but the limit is ${max}`,
    );
    const alone = running.filter((life) => life.text === "alone");
    claim(alone.length <= 1, () => `two occurrences overlap after entry ${index}`);

    if (running.length === max) coverage.add("a queue reaches its concurrency");
    if (leased.length > running.length) coverage.add("a job is taken after a lease has ended");
    if (text === "plain" && attempt === 1 && Date.now() > (firstState.scheduledMs ?? 0) + periodMs)
      coverage.add("an occurrence waits for longer than its period");
    if (text !== "alone" && alone.some(({ addedAt }) => history.timeMs(addedAt) + periodMs < nowMs))
      coverage.add("an occurrence runs for longer than its period");
  }
}
