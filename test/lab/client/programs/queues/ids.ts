/**
 * Clients race to add jobs with a few ids, while others cancel, retry and read these jobs.
 *
 * - A job is added only if its id is free. A call that adds nothing has met a job with that id.
 * - A job ends only with its effect, or by a call of `cancel` that does not report false.
 * - `get` returns what the id had at some moment of the call.
 */

import type { Jobs } from "../../../../../client/client.ts";
import { textOf } from "../../../../../client/values/bytes.ts";
import { claim } from "../../../../../lab/world/trace.ts";
import { idInKeys } from "../../../../../server/domains/jobs/state/reused-ids.ts";
import type { ClientScene, Program } from "../../scene.ts";
import { CommittingWorkers } from "./committing-workers.ts";
import { JobModel, type JobLife } from "./job-model.ts";
import { checkEndInRecap } from "./recaps.ts";

const queue = "ids";
/** The keys have a hash of the last one. */
const ids = ["a", "b", "c", "order/4 é"];

interface CancelCall {
  readonly id: string;
  /** The job that has ended because of this call. */
  life: JobLife | null;
  /** False after a response. After the outcome `unknown`, the request may still arrive. */
  mayCancel: boolean;
}

export const jobIds: Program = (scene) => new JobIds(scene).run();

class JobIds {
  readonly #scene: ClientScene;
  readonly #model: JobModel;
  readonly #clients: readonly Jobs[];
  /** The `keepId` of each call of `add`, by the text of its job. */
  readonly #keptMs = new Map<string, number>();
  /** The texts of the calls that have reported that they added nothing. */
  readonly #notAdded = new Set<string>();
  readonly #cancels: CancelCall[] = [];

  constructor(scene: ClientScene) {
    this.#scene = scene;
    this.#clients = Array.from({ length: 3 }, () => scene.connect().jobs(queue));
    this.#model = new JobModel(scene, queue, {
      added: (life, previous) => this.#checkAdded(life, previous),
      cancelled: (life) => this.#checkCancelled(life),
    });
  }

  async run(): Promise<void> {
    const [scene, model] = [this.#scene, this.#model];
    const often = (restMs: number, call: (jobs: Jobs, id: string) => Promise<unknown>) =>
      scene.repeat(restMs, () => call(scene.random.pick(this.#clients), scene.random.pick(ids)));
    let isCalling = true;
    const calls = Promise.all([
      often(1_500, (_, id) => Promise.all(this.#clients.map((jobs) => this.#add(jobs, id)))),
      often(4_000, (jobs, id) => this.#cancel(jobs, id)),
      often(10_000, (jobs, id) => this.#retry(jobs, id)),
      often(2_000, (jobs, id) => this.#get(jobs, id)),
      this.#getMovingJobs(),
    ]);
    const isDone = (): boolean => !isCalling && !model.lives.some((life) => model.isPending(life));
    const workers = new CommittingWorkers(scene, model, { failingShare: 0.25, isDone });
    await Promise.all([calls.then(() => (isCalling = false)), workers.run()]);
  }

  async #add(jobs: Jobs, id: string): Promise<void> {
    const scene = this.#scene;
    const text = `job ${this.#keptMs.size + 1} with the id ${id}`;
    const keepId = scene.random.pick([0, 0, 2_000]);
    this.#keptMs.set(text, keepId);
    const adding = jobs.add(text, {
      ...{ id, keepId, retry: scene.random.pick([[], [50, 50]]) },
      ...scene.random.pick([{}, {}, { delay: 700 }, { priority: 5 }, { at: Date.now() + 700 }]),
    });
    const ending = await scene.ending(`adding ${text}`, adding);
    const life = this.#model.lives.find((each) => each.text === text);
    if ("error" in ending && ending.error.outcome !== "not_applied") return;
    if ("value" in ending && ending.value.added) {
      claim(life?.addedAt === ending.value.revision, () => `the acknowledged ${text} is missing`);
      return;
    }
    claim(life === undefined, () => `${text} exists, although its call has denied it`);
    this.#notAdded.add(text);
    if ("error" in ending) return;
    const { revision } = ending.value;
    const answers = this.#answersBetween(id, revision - 1, revision);
    claim(
      answers.some((each) => each !== "nothing"),
      () => `${text} is not added, although the id is free`,
    );
    scene.coverage.add("an add meets a taken id");
  }

  #checkAdded({ text, addedAt }: JobLife, previous: JobLife | undefined): void {
    claim(!this.#notAdded.has(text), () => `${text} exists, although its call has denied it`);
    const isRepeated = this.#model.lives.some((each) => each.text === text);
    claim(!isRepeated, () => `${text} is added twice`);
    if (previous === undefined) return;
    claim(!this.#isKept(previous, addedAt), () => `${text} is added while the id is kept`);
    this.#scene.coverage.add("an id is used again");
  }

  /** Whether the `keepId` of a job that has ended is still running at this entry. */
  #isKept({ text, isFinished, endedAt }: JobLife, index: number): boolean {
    const { history } = this.#scene;
    const passedMs = history.timeMs(index) - history.timeMs(endedAt);
    return isFinished && passedMs < (this.#keptMs.get(text) ?? 0);
  }

  async #cancel(jobs: Jobs, id: string): Promise<void> {
    const call: CancelCall = { id: idInKeys(id), life: null, mayCancel: true };
    this.#cancels.push(call);
    const ending = await this.#scene.ending(`cancelling ${id}`, jobs.cancel(id));
    if ("error" in ending && ending.error.outcome !== "not_applied") return;
    call.mayCancel = false;
    // An earlier call with an unknown outcome may have been the one that has cancelled the job.
    const earlier = this.#cancels.find((each) => each.id === call.id && each.mayCancel);
    if ("value" in ending && ending.value) {
      claim(
        call.life !== null,
        () => `cancel reports true, but no job with the id ${id} has ended`,
      );
      this.#scene.coverage.add("a job is cancelled");
    } else claim(call.life === null || earlier !== undefined, () => `${call.life?.text} is lost`);
  }

  #checkCancelled(life: JobLife): void {
    const call = this.#cancels.findLast(({ id, mayCancel }) => id === life.id && mayCancel);
    claim(call !== undefined, () => `${life.text} is lost`);
    call.life = life;
    checkEndInRecap(this.#scene, queue, life);
  }

  async #retry(jobs: Jobs, id: string): Promise<void> {
    const scene = this.#scene;
    const retrying = jobs.retryFailed(scene.chance(0.5) ? { id } : {});
    const ending = await scene.ending("retrying failed jobs", retrying);
    if ("value" in ending && ending.value > 0) scene.coverage.add("a failed job is retried");
  }

  /** Reads a job just after a commit, when the index of some nodes is still old. */
  async #getMovingJobs(): Promise<void> {
    const scene = this.#scene;
    let moved = (): void => {};
    scene.onCommit(`${queue}/`, () => moved());
    await scene.repeat(1_000, async () => {
      await Promise.race([new Promise<void>((resolve) => (moved = resolve)), scene.sleep(1_000)]);
      const jobs = scene.random.pick(this.#clients);
      await Promise.all(ids.map((id) => this.#get(jobs, id)));
    });
  }

  async #get(jobs: Jobs, id: string): Promise<void> {
    const scene = this.#scene;
    const from = scene.revision;
    const ending = await scene.ending(`getting ${id}`, jobs.get(id));
    if ("error" in ending) return;
    const { state = "nothing", value } = ending.value ?? {};
    const answer = value ? `${state === "failed" ? "failed " : ""}${textOf(value)}` : state;
    const answers = this.#answersBetween(id, from, scene.revision);
    claim(
      answers.includes(answer),
      () => `get of ${id} finds ${answer}, not ${answers.join(" or ")}`,
    );
    scene.coverage.add(`get finds: ${state}`);
  }

  /** The possible answers for the id, after each of these entries. */
  #answersBetween(id: string, from: number, through: number): string[] {
    const lives = this.#model.lives.filter((life) => life.id === idInKeys(id));
    const answersAt = (index: number): string[] => {
      const life = lives.findLast(({ addedAt }) => addedAt <= index);
      if (life === undefined) return ["nothing"];
      if (index < life.endedAt)
        return [`${this.#model.isFailedAt(life, index) ? "failed " : ""}${life.text}`];
      if (this.#isKept(life, index)) return ["finished"];
      // A row expires some time after its deadline.
      return life.isFinished && this.#keptMs.get(life.text) ? ["finished", "nothing"] : ["nothing"];
    };
    const indexes = Array.from({ length: through - from + 1 }, (_, at) => from + at);
    return [...new Set(indexes.flatMap(answersAt))];
  }
}
