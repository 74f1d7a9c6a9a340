/**
 * Several clients keep declaring the same schedules, while workers do their jobs.
 *
 * - An occurrence becomes at most one job, and never before its time.
 * - With `catchUp`, each occurrence becomes a job, from the one that the first declaration has named.
 * - Every schedule goes on after the faults.
 */

import type { Jobs } from "../../../../../client/client.ts";
import { claim } from "../../../../../lab/world/trace.ts";
import type { ClientScene, Program } from "../../scene.ts";
import { CommittingWorkers } from "./committing-workers.ts";
import { JobModel, type JobLife } from "./job-model.ts";

const queue = "schedules";

const schedules = [
  { name: "each", times: { every: 1_300 }, periodMs: 1_300, catchUp: true },
  { name: "latest", times: { every: 900 }, periodMs: 900, catchUp: false },
  {
    name: "cron",
    times: { cron: "*/3 * * * * *", timeZone: "Asia/Kolkata" },
    periodMs: 3_000,
    catchUp: true,
  },
] as const;

export const jobSchedules: Program = (scene) => new Schedules(scene).run();

class Schedules {
  readonly #scene: ClientScene;
  /** The times of the occurrences that have become jobs, by the name of the schedule. */
  readonly #added = new Map<string, number[]>(schedules.map(({ name }) => [name, []]));
  /** The earliest next occurrence that a declaration has reported, by the name of the schedule. */
  readonly #firstMs = new Map<string, number>();

  constructor(scene: ClientScene) {
    this.#scene = scene;
  }

  async run(): Promise<void> {
    const scene = this.#scene;
    const model = new JobModel(scene, queue, { added: (life) => this.#checkAdded(life) });
    const declarers = Array.from({ length: 3 }, () => scene.connect().jobs(queue));
    const declaring = declarers.map(async (jobs) => {
      for (const schedule of schedules) await this.#declare(jobs, schedule);
      await scene.repeat(5_000, () => this.#declare(jobs, scene.random.pick(schedules)));
      for (const schedule of schedules) await this.#declare(jobs, schedule);
    });
    let endMs = Infinity;
    const isLate = ({ firstState }: JobLife): boolean => (firstState.scheduledMs ?? 0) > endMs;
    const isDone = (): boolean =>
      [...this.#added.values()].every((times) => (times.at(-1) ?? 0) > endMs) &&
      model.lives.every((life) => isLate(life) || !model.isPending(life));
    await Promise.all([
      Promise.all(declaring).then(() => (endMs = Date.now())),
      new CommittingWorkers(scene, model, { failingShare: 0.05, isDone }).run(),
    ]);
    for (const [name, firstMs] of this.#firstMs) {
      const [addedMs = Infinity] = this.#added.get(name) ?? [];
      claim(addedMs <= firstMs, () => `the first occurrence of ${name} has no job`);
    }
  }

  async #declare(jobs: Jobs, { name, times, catchUp }: (typeof schedules)[number]): Promise<void> {
    const declaring = jobs.schedule(name, times, name, { catchUp, retry: [50, 50] });
    const ending = await this.#scene.ending(`declaring ${name}`, declaring);
    if ("error" in ending) return;
    const nextMs = ending.value.nextAt.getTime();
    this.#firstMs.set(name, Math.min(nextMs, this.#firstMs.get(name) ?? Infinity));
  }

  #checkAdded({ text, firstState: { scheduledMs = NaN } }: JobLife): void {
    const schedule = schedules.find(({ name }) => name === text);
    const times = this.#added.get(text);
    claim(schedule !== undefined && times !== undefined, () => `no schedule adds ${text}`);
    const { periodMs, catchUp } = schedule;
    const occurrence = `the occurrence of ${text} at ${scheduledMs}`;
    claim(scheduledMs % periodMs === 0, () => `${occurrence} is not in the calendar`);
    claim(scheduledMs <= Date.now(), () => `${occurrence} is added at ${Date.now()}`);
    const lastMs = times.at(-1) ?? scheduledMs - periodMs;
    claim(scheduledMs > lastMs, () => `${occurrence} is added after the one at ${lastMs}`);
    const hasGap = scheduledMs > lastMs + periodMs;
    claim(!catchUp || !hasGap, () => `${occurrence} follows the one at ${lastMs}`);
    times.push(scheduledMs);
    if (hasGap) this.#scene.coverage.add("missed occurrences become one job");
    if (catchUp && Date.now() > scheduledMs + periodMs)
      this.#scene.coverage.add("a schedule catches up");
  }
}
