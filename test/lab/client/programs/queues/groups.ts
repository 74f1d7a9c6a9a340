/**
 * A client adds jobs to groups, cancels some, and retries failed jobs. Workers throw, stall and die.
 *
 * - The jobs of a group start in the order in which they have joined it, and only below their limit.
 * - With a limit of 1, the effects of a group therefore keep their order.
 * - No window of the log's clock has more takes of a group than its rate limit allows, while an operator pauses and resumes groups.
 * - A hold rejects the limit and the pauses. The limit then applies to groups that already have jobs.
 * - No job is stranded in its group.
 */

import type { Client } from "../../../../../client/client.ts";
import { claim } from "../../../../../lab/world/trace.ts";
import { jobOfKey } from "../../../../../server/domains/jobs/state/job-rows.ts";
import type { ClientScene, Program } from "../../scene.ts";
import { CommittingWorkers } from "./committing-workers.ts";
import { JobModel, type JobLife } from "./job-model.ts";

const queue = "groups";

const allTerms = [
  { group: "a", groupMax: 1 },
  { group: "b", groupMax: 1 },
  { group: "c", groupMax: 2 },
  { group: "d" },
  {},
] as const;

const pausedGroups = ["a", "c", "d"];
/** Each group has this limit. */
const rate = { max: 3, per: 400 };
const ofSetting = { needsUpgrade: true };

export const jobGroups: Program = (scene) => new Groups(scene).run();

class Groups {
  readonly #scene: ClientScene;
  readonly #model: JobModel;
  /** The entry in which a job has joined its group again. Its text orders the jobs of one add. */
  readonly #retriedAt = new Map<JobLife, number>();
  readonly #cancelled = new Set<string>();
  /** The entry of each take, by group. */
  readonly #takes = new Map<string, number[]>();
  /** The rate limit applies to the entries after this one. */
  #limitedAfter = Infinity;
  #count = 0;

  constructor(scene: ClientScene) {
    this.#scene = scene;
    scene.onCommit(`${queue}/failed/`, () => this.#noteRetries());
    this.#model = new JobModel(scene, queue, {
      taken: (life, index) => {
        this.#checkTake(life);
        this.#checkRate(life, index);
      },
      cancelled: ({ text }) => claim(this.#cancelled.has(text), () => `job ${text} is lost`),
    });
  }

  async run(): Promise<void> {
    const [scene, model] = [this.#scene, this.#model];
    const operator = scene.connect().jobs(queue);
    const limiting = this.#setLimit(operator);
    if (!scene.isHeld) await limiting;
    let isAdding = true;
    const isDone = (): boolean => !isAdding && !model.lives.some((life) => model.isPending(life));
    const adding = async (kv: Client): Promise<void> => {
      await scene.repeat(1_000, () => this.#change(kv));
      isAdding = false;
      // A `pause` with the outcome `unknown` may still arrive.
      for (; !isDone(); await scene.sleep(3_000))
        for (const name of pausedGroups)
          await scene.ending("resuming", operator.group(name).resume());
    };
    const workers = new CommittingWorkers(scene, model, { failingShare: 0.1, isDone });
    await Promise.all([adding(scene.connect()), workers.run(), limiting]);
  }

  async #setLimit(jobs: ReturnType<Client["jobs"]>): Promise<void> {
    const scene = this.#scene;
    while ("error" in (await scene.ending("setting the limit", jobs.groupLimit(rate), ofSetting)))
      await scene.rest(1_000);
    this.#limitedAfter = scene.revision;
  }

  async #change(kv: Client): Promise<void> {
    const [scene, jobs] = [this.#scene, kv.jobs(queue)];
    const { random } = scene;
    const ids = Array.from({ length: random.pick([1, 3, 6]) }, () => String(++this.#count));
    const added = ids.map((id) => ({ value: id, id, retry: [100, 100], ...random.pick(allTerms) }));
    const calls: Promise<unknown>[] = scene.chance(0.5)
      ? added.map(({ value, ...options }) => jobs.add(value, options))
      : [
          kv
            .txn()
            .do(...added.map((job) => ({ op: "addJob", queue, ...job }) as const))
            .commit(),
        ];
    await Promise.all(calls.map((call) => scene.ending("adding jobs", call)));
    const group = jobs.group(random.pick(pausedGroups));
    if (scene.chance(0.4)) {
      const change = scene.chance(0.3) ? group.pause() : group.resume();
      await scene.ending("changing a pause", change, ofSetting);
    }
    const id = String(this.#count - random.below(8));
    if (scene.chance(0.3)) await scene.ending("retrying", jobs.retryFailed({ id }));
    if (!scene.chance(0.2)) return;
    this.#cancelled.add(id);
    await scene.ending("cancelling", jobs.cancel(id));
  }

  #noteRetries(): void {
    const { jobHistory: history, revision } = this.#scene;
    for (const { key, after } of history.of(revision)) {
      const job = jobOfKey(key);
      const life = this.#model.lives.find(({ id }) => id === job?.id);
      if (job?.queue !== `${queue}/failed` || after !== null || life === undefined) continue;
      this.#retriedAt.set(life, revision);
      life.wasTaken = false;
      this.#scene.coverage.add("a failed job joins its group again");
    }
  }

  #checkRate({ firstState: { group } }: JobLife, index: number): void {
    if (group === undefined || index <= this.#limitedAfter) return;
    const { history, coverage } = this.#scene;
    const sinceMs = history.timeMs(index) - rate.per;
    const takes = [...(this.#takes.get(group) ?? []), index].filter(
      (each) => history.timeMs(each) > sinceMs,
    );
    this.#takes.set(group, takes);
    claim(takes.length <= rate.max, () => `${takes.length} jobs of ${group} are taken in a window`);
    if (takes.length === rate.max) coverage.add("a group reaches its rate limit");
  }

  #checkTake(life: JobLife): void {
    const { group, groupMax = Infinity } = life.firstState;
    if (group === undefined) return;
    const joinedAt = (each: JobLife): number => this.#retriedAt.get(each) ?? each.addedAt;
    const others = this.#model.lives.filter(
      (each) => each.firstState.group === group && this.#model.isPending(each),
    );
    const earlier = others.filter(
      (each) => (joinedAt(each) - joinedAt(life) || Number(each.text) - Number(life.text)) < 0,
    );
    const passed = earlier.find(({ wasTaken }) => !wasTaken);
    claim(passed === undefined, () => `job ${life.text} is taken before job ${passed?.text}`);
    claim(earlier.length < groupMax, () => `job ${life.text} exceeds the limit of ${group}`);
    if (life.attempt > 1 && others.length > groupMax)
      this.#scene.coverage.add("a job keeps its place in a group across attempts");
    if (earlier.length > 0) this.#scene.coverage.add("jobs of a group run together");
  }
}
