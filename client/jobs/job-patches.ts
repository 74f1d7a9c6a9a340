/**
 * `job.patched` in one run. It is false if an earlier run has stored a call that this run has yet to reach (`patch-history.ts`).
 *
 *   1. The handler asks. Until it has the answer, no new call begins.
 *   2. In the next turn, the run decides and stores the answer, unless it is stored.
 *   3. The handler gets the answer before any call ends. So the question changes the order of no race.
 *
 * After work outside steps, another branch may be about to make the stored call. The run then continues its replay for a while
 * before it decides.
 *
 * A job whose patch is true may meet a worker with the old code, which would do the old work in addition. So before code without
 * the call begins a call or finishes the job, it must make all calls that code with the call has stored, and the other way round.
 */

import { badArgument, KvError } from "../values/error.ts";
import { pause } from "../values/time.ts";
import type { StepRecord } from "../wire/step-records.ts";
import type { JobSteps } from "./job-steps.ts";
import {
  callOfPatch,
  callOfRecord,
  recordsAhead,
  turnoverOf,
  type Progress,
  type Turnover,
} from "./patch-history.ts";

export interface Question {
  readonly name: string;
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
const noProgress: Progress = { made: new Set(), replayed: new Set() };

export class JobPatches {
  readonly #steps: JobSteps;
  readonly #port: PatchPort;
  readonly #counts = new Map<string, number>();
  /** In the order of asking. */
  readonly #open: OpenQuestion[] = [];
  /** Null unless the run checks a turnover. */
  #checking: Promise<void> | null = null;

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
      const detail = `\`job.patched(${JSON.stringify(open.name)})\` returns a promise, which is never false; write \`await\` before it`;
      void this.#steps.fail(badArgument(detail, "name"));
    } else if (stored === undefined) void this.#decide(open);
    else {
      this.#open.splice(this.#open.indexOf(open), 1);
      open.resolve(stored.value === "true");
      return open;
    }
    return true;
  }

  async #decide(open: OpenQuestion): Promise<void> {
    const { name, progress, isPrompt, patienceMs } = open;
    const ahead = (open.ahead ??= recordsAhead(this.#steps.history, progress, !isPrompt));
    if (open.state === "asked" && ahead.length > 0 && patienceMs > 0) {
      open.state = "waiting";
      this.#port.schedule();
      await this.#untilMade(ahead, patienceMs);
      open.ahead = this.#unmade(ahead);
      open.state = "waited";
    } else {
      open.state = "storing";
      await this.#store({ name, at: 0, value: String(ahead.length === 0) });
      open.state = "stored";
    }
    this.#port.schedule();
  }

  /** Null if the call may begin now. It is a call of the handler itself, and has no end. */
  beforeCall(name: string): Promise<void> | null {
    const { history } = this.#steps;
    if (this.areOpen) {
      const answers = Promise.allSettled(this.#open.map(({ promise }) => promise));
      return answers.then(() => this.beforeCall(name) ?? undefined);
    }
    const turnover = turnoverOf(history, this.#port);
    if (turnover === null) return null;
    const hasBegun = (record: StepRecord): boolean =>
      record.name === name && !["begin", "patch", "signal"].includes(record.kind);
    if (history.all().some(hasBegun)) return null;
    return this.#checked(turnover).then(() => this.beforeCall(name) ?? undefined);
  }

  /** Null if the job may finish now. */
  beforeEnd(): Promise<void> | null {
    const turnover = turnoverOf(this.#steps.history, this.#port);
    return turnover !== null && turnover.foreign.length > 0 ? this.#checked(turnover) : null;
  }

  #checked(turnover: Turnover): Promise<void> {
    return (this.#checking ??= this.#check(turnover).then(() => void (this.#checking = null)));
  }

  async #check({ name, isMade, foreign }: Turnover): Promise<void> {
    const { history, custody } = this.#steps;
    const patch = history.get({ kind: "patch", name, at: 0 }) as StepRecord;
    // A branch that does work outside steps may still make the call of the patch.
    const isPatchMade = (): boolean => !isMade && this.#port.made.has(callOfPatch(name));
    await this.#untilMade(isMade ? foreign : [patch, ...foreign], this.#port.holdMs(), isPatchMade);
    const turnover = turnoverOf(history, this.#port);
    if (turnover?.name !== name || turnover.isMade !== isMade) return;
    const [missing] = turnover.foreign;
    const isLast = custody.attempts.left === 0;
    // A job that fails keeps the record, so that `retryFailed` accepts this code.
    if (missing === undefined || isLast)
      await this.#store({ name, at: turnover.at, value: isMade ? "true" : undefined });
    if (missing === undefined) return;
    const code = `code ${isMade ? "without" : "with"} \`job.patched(${JSON.stringify(name)})\``;
    const detail = `${code} has stored the call ${JSON.stringify(missing.name)}, which this handler has not made; let such code continue the job, or accept this code with \`retryFailed\``;
    const error = new KvError("conflict", detail);
    return this.#steps.interrupt({ kind: isLast ? "fatal" : "error", error });
  }

  #unmade(records: readonly StepRecord[]): StepRecord[] {
    return records.filter((record) => !this.#port.made.has(callOfRecord(record)));
  }

  /** Resolves when the handler has made the calls of the records, or has had the time for it. */
  async #untilMade(records: readonly StepRecord[], leastMs: number, isOver = () => false) {
    const { signal } = this.#steps.patience;
    const waitMs = records.reduce((ms, { holdMs = 0 }) => Math.max(ms, holdMs), leastMs);
    const endMs = performance.now() + waitMs;
    while (this.#unmade(records).length > 0 && !isOver() && performance.now() < endMs) {
      await pause(pollMs, signal);
      if (signal.aborted || this.#steps.interruption !== null)
        return this.#steps.interrupt({ kind: "pause" });
    }
  }

  async #store(fields: Pick<StepRecord, "name" | "at" | "value">): Promise<void> {
    const { custody } = this.#steps;
    const problem = await this.#steps.put(
      { kind: "patch", ...fields, holdMs: 0 },
      custody.port.txn(),
    );
    if (problem === null) return;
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
