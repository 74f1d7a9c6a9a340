/**
 * `job.patched` in one run. It is false if an earlier run has stored a call that this run has yet to reach (`patch-history.ts`).
 *
 *   1. The handler asks. Until it has the answer, no new call begins.
 *   2. In the next turn, the run decides and stores the answer, unless it is stored.
 *   3. The handler gets the answer before any call ends. So the question changes the order of no race.
 *
 * If this run or an earlier one has done work outside steps, another branch may be about to make the stored call. The run then
 * continues its replay for a while before it decides.
 *
 * A job whose patch is true may meet a worker with the old code, which would do the old work in addition. Old code looks like
 * code from which the question was removed. So code without the call gives the job back, until `job.retirePatch` has run in it.
 */

import { badArgument, KvError } from "../values/error.ts";
import { pause } from "../values/time.ts";
import type { StepRecord } from "../wire/step-records.ts";
import type { JobSteps } from "./job-steps.ts";
import { callOfRecord, missingPatch, recordsAhead, type Progress } from "./patch-history.ts";

export interface Question {
  readonly name: string;
  /** Whether the call is `job.retirePatch`, so that the handler has only the new path. */
  readonly isRetired: boolean;
  /** Whether the handler awaits the answer. */
  readonly isHeard: () => boolean;
  /** Whether it follows directly from the top of the handler or from an end, and not from work outside steps. */
  readonly isPrompt: boolean;
  /** How long the run waits for the calls of other branches. 0 unless it has done work outside steps. */
  readonly patienceMs: number;
}

interface OpenQuestion extends Question, PromiseWithResolvers<boolean> {
  readonly progress: Progress;
  state: "asked" | "waiting" | "waited" | "storing" | "stored";
  /** The records that make the answer false, unless the handler makes their calls. */
  ahead?: readonly StepRecord[];
}

/** The parts of the run that `JobSteps` keeps private. */
export interface PatchPort {
  readonly made: ReadonlySet<string>;
  /** A copy, which later calls do not change. */
  readonly progress: () => Progress;
  /** The time for which a replay waits for a call that follows work outside steps. */
  readonly holdMs: () => number;
  readonly schedule: () => void;
}

const pollMs = 20;
/** The wait for the call of a patch, if the job has had neither parallel branches nor work outside steps. */
const promptMs = 100;
const noProgress: Progress = { made: new Set(), replayed: new Set() };

const textOf = (name: string, isRetired = false): string =>
  `\`job.${isRetired ? "retirePatch" : "patched"}(${JSON.stringify(name)})\``;

/** Whether the record shows that its call may come only after work outside steps. */
const followsWork = ({ kind, holdMs = 0 }: StepRecord): boolean =>
  holdMs > 0 && (kind === "patch" || kind === "begin");

export class JobPatches {
  readonly #steps: JobSteps;
  readonly #port: PatchPort;
  readonly #counts = new Map<string, number>();
  /** In the order of asking. */
  readonly #open: OpenQuestion[] = [];
  /** The patches for whose calls the run has waited. */
  readonly #checks = new Map<StepRecord, Promise<void>>();

  constructor(steps: JobSteps, port: PatchPort) {
    this.#steps = steps;
    this.#port = port;
  }

  get areOpen(): boolean {
    return this.#open.length > 0;
  }

  /** How often this run has asked for the name. */
  countOf(name: string): number {
    return this.#counts.get(name) ?? 0;
  }

  ask(question: Question): Promise<boolean> {
    this.#counts.set(question.name, this.countOf(question.name) + 1);
    const isStored = this.#steps.history.get({ kind: "patch", name: question.name, at: 0 });
    const progress = isStored ? noProgress : this.#port.progress();
    const open = { ...question, ...Promise.withResolvers<boolean>() };
    this.#open.push({ ...open, progress, state: "asked" });
    this.#port.schedule();
    return open.promise;
  }

  /** Call it in each turn. Returns the question that it has answered, or whether the turn must end no call. */
  advance(): Question | boolean {
    const open = this.#open.find(({ state }) => state !== "waiting");
    if (open === undefined) return false;
    if (open.state === "storing") return true;
    const stored = this.#steps.history.get({ kind: "patch", name: open.name, at: 0 });
    if (!open.isHeard()) {
      const detail = `${textOf(open.name, open.isRetired)} returns a promise${open.isRetired ? "" : ", which is never false"}; write \`await\` before it`;
      void this.#steps.fail(badArgument(detail, "name"));
    } else if (stored === undefined) void this.#decide(open);
    else if (open.isRetired && stored.value !== "true")
      void this.#postpone(`${textOf(open.name)}, because it has taken the old path`);
    else if (open.isRetired && this.#steps.history.patches.get(open.name)?.length === 1)
      void this.#store(open, { at: 1 });
    else {
      this.#open.splice(this.#open.indexOf(open), 1);
      open.resolve(stored.value === "true");
      return open;
    }
    return true;
  }

  async #decide(open: OpenQuestion): Promise<void> {
    const { progress, isPrompt, patienceMs } = open;
    const ahead = (open.ahead ??= recordsAhead(this.#steps.history, progress, !isPrompt));
    if (open.state === "asked" && ahead[0] && (patienceMs > 0 || followsWork(ahead[0]))) {
      open.state = "waiting";
      this.#port.schedule();
      await this.#untilMade(ahead, patienceMs);
      open.ahead = this.#unmade(ahead);
      open.state = "waited";
      this.#port.schedule();
    } else await this.#store(open, { at: 0, value: String(ahead.length === 0) });
  }

  /** Null if the call may begin now. It is a call of the handler itself, and has no end. */
  beforeCall(name: string): Promise<void> | null {
    const patch = this.areOpen
      ? undefined
      : missingPatch(this.#steps.history, this.#port.made, name);
    const waiting = this.areOpen
      ? Promise.allSettled(this.#open.map(({ promise }) => promise))
      : patch && this.#checked(patch);
    return waiting?.then(() => this.beforeCall(name) ?? undefined) ?? null;
  }

  /** Null if the job may finish now. */
  beforeEnd(): Promise<void> | null {
    const patch = missingPatch(this.#steps.history, this.#port.made);
    return patch ? this.#checked(patch).then(() => this.beforeEnd() ?? undefined) : null;
  }

  #checked(patch: StepRecord): Promise<void> {
    if (!this.#checks.has(patch)) this.#checks.set(patch, this.#check(patch));
    return this.#checks.get(patch) as Promise<void>;
  }

  /** Resolves when the handler has made the call of the patch. A branch that does work outside steps may still make it. */
  async #check(patch: StepRecord): Promise<void> {
    const isPrompt = this.#steps.history.all().every(({ holdMs = 0 }) => holdMs === 0);
    await this.#untilMade([patch], isPrompt ? promptMs : this.#port.holdMs());
    if (this.#unmade([patch]).length === 0) return;
    const { name } = patch;
    return this.#postpone(
      `${textOf(name)}, because it has taken the new path; if you have removed that call, put ${textOf(name, true)} in its place; if you have inserted a call before it, give that call a patch of its own`,
    );
  }

  #postpone(needed: string): Promise<never> {
    const error = new KvError("conflict", `the job waits for code with ${needed}`);
    return this.#steps.interrupt({ kind: "otherCode", error });
  }

  #unmade(records: readonly StepRecord[]): StepRecord[] {
    return records.filter((record) => !this.#port.made.has(callOfRecord(record)));
  }

  /** Resolves when the handler has made the calls of the records, or has had the time for it. */
  async #untilMade(records: readonly StepRecord[], leastMs: number) {
    const { signal } = this.#steps.patience;
    const waitMs = records.reduce((ms, { holdMs = 0 }) => Math.max(ms, holdMs), leastMs);
    const endMs = performance.now() + waitMs;
    while (this.#unmade(records).length > 0 && performance.now() < endMs) {
      await pause(pollMs, signal);
      if (signal.aborted || this.#steps.interruption !== null)
        return this.#steps.interrupt({ kind: "pause" });
    }
  }

  async #store(open: OpenQuestion, fields: Pick<StepRecord, "at" | "value">): Promise<void> {
    open.state = "storing";
    const problem = await this.#steps.put(
      { kind: "patch", name: open.name, ...fields, holdMs: open.patienceMs },
      this.#steps.custody.port.txn(),
    );
    if (problem === null) {
      open.state = "stored";
      return this.#port.schedule();
    }
    const detail = "`job.patched` needs the feature release-3; upgrade all nodes, and end the hold";
    const error = KvError.is(problem, "bad_request")
      ? new KvError("bad_request", detail, { cause: problem })
      : problem;
    return this.#steps.interrupt({ kind: "error", error });
  }

  /** Call it when the calls of the run reject. */
  reject(error: unknown): void {
    for (const { reject } of this.#open.splice(0)) reject(error);
  }
}
