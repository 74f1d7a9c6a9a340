/**
 * Reads from the records of a job how each call of its handler has ended, and in which order. It does no I/O.
 *
 * A *mark* is a record at which a replay may have to stop: the end of a call, or a `begin`. Workers write one record at a time,
 * so every run finds the marks in the same order. Signals and the ends of children are no marks. They only make a wait over.
 *
 * An *old* record was stored before 2.0.0. It has no `holdMs`, and is no mark. Old calls end by their times.
 */

import { placeText, type StepPlace, type StepRecord } from "../wire/step-records.ts";

export type CallKind = "step" | "sleep" | "wait" | "children";

export interface Mark {
  readonly record: StepRecord;
  /** Its position in `marks`. */
  readonly at: number;
  /** How long a replay waits here for the call. */
  holdMs: number;
}

const isEnd = ({ kind, untilMs }: StepRecord): boolean =>
  kind === "step" ||
  kind === "end" ||
  kind === "signal" ||
  (kind === "try" && untilMs === undefined);

/** The parts of the history with one name. */
interface CallHistory {
  end: Mark | undefined;
  readonly marks: Mark[];
  /** The failed attempts of a step since it has last got new attempts. */
  tries: StepRecord[];
  /** The number of marks before its last record. -1 if no replay has to make the call. */
  lastAt: number;
}

export class StepHistory {
  readonly marks: Mark[] = [];
  /** The records of each `job.patched`, without inherited ones. */
  readonly patches: Map<string, StepRecord[]> = new Map();
  /** The position of the last mark before a moment at which only one call was open. */
  lastAloneAt = -1;
  /** The time of the last old record. */
  oldMs = -1;
  /** Each record has a later time than the records before it. */
  readonly #records = new Map<string, { readonly record: StepRecord; readonly ms: number }>();
  readonly #calls = new Map<string, CallHistory>();
  /** The names of the calls with an old record. */
  readonly #old = new Set<string>();
  /** By name: the number of children that have ended, and the time of the last end. */
  readonly #children = new Map<string, { readonly count: number; readonly ms: number }>();
  #lastMs = 0;

  get(place: StepPlace): StepRecord | undefined {
    return this.#records.get(placeText(place))?.record;
  }

  timeOf(place: StepPlace): number | undefined {
    return this.#records.get(placeText(place))?.ms;
  }

  all(): StepRecord[] {
    return Array.from(this.#records.values(), ({ record }) => record);
  }

  /** A number that no record of a worker has as its `at`. */
  get freeAt(): number {
    return this.#records.size;
  }

  endOf(name: string): Mark | undefined {
    return this.#calls.get(name)?.end;
  }

  /** Undefined unless the call has an end. */
  kindOfEnded(name: string): CallKind | undefined {
    const kind = this.endOf(name)?.record.kind;
    if (kind === undefined) return undefined;
    if (kind === "step" || kind === "try") return "step";
    const waits = ["sleep", "wait"] as const;
    return waits.find((each) => this.get({ kind: each, name, at: 0 })) ?? "children";
  }

  triesOf(name: string): readonly StepRecord[] {
    return this.#calls.get(name)?.tries ?? [];
  }

  /** The number of its `begin` records. */
  beginsOf(name: string): number {
    return this.#calls.get(name)?.marks.filter(({ record }) => record.kind === "begin").length ?? 0;
  }

  endedChildren(name: string): { readonly count: number; readonly ms: number } {
    return this.#children.get(name) ?? { count: 0, ms: 0 };
  }

  /** Whether the call has a record that is not old. */
  has(name: string): boolean {
    return this.#calls.has(name);
  }

  /** Whether the call has no place in the order yet. An old call has its place by its time. */
  isNew(name: string): boolean {
    return !this.#old.has(name) && (this.#calls.get(name)?.lastAt ?? -1) < 0;
  }

  /** The calls that are not in `made`, although they have a record after the mark at this position. */
  leftOut(made: ReadonlySet<string>, at: number): string[] {
    return [...this.#calls].flatMap(([name, { lastAt }]) =>
      lastAt > at && !made.has(name) ? name : [],
    );
  }

  /** The number of steps that are not in `made`, although they wait for their next attempt. */
  abandonedSteps(made: ReadonlySet<string>): number {
    const isAbandoned = ([name, { end, tries }]: [string, CallHistory]): boolean =>
      end === undefined && tries.length > 0 && !made.has(name);
    return [...this.#calls].filter(isAbandoned).length;
  }

  /** Ignores a record whose place has one. */
  add(record: StepRecord): void {
    const { kind, name, problem, holdMs, storedMs = 0 } = record;
    const place = placeText(record);
    if (this.#records.has(place)) return;
    const ms = (this.#lastMs = Math.max(this.#lastMs + 0.001, storedMs));
    this.#records.set(place, { record, ms });
    if (kind === "child")
      this.#children.set(name, { count: this.endedChildren(name).count + 1, ms });
    else if (kind === "patch") this.#addPatch(record);
    // A timeout after a rejection is no end. An `end` follows it, so that no successor inherits the rejected signals.
    else if (kind === "reject" || (kind === "signal" && (problem === undefined || record.at > 0)))
      return;
    else if (holdMs === undefined) {
      this.oldMs = ms;
      this.#old.add(name);
    } else if (kind === "skip") this.#skip(this.#callOf(name));
    else if (kind === "reopen") this.#reopen(this.#callOf(name));
    else this.#addOfCall(record, holdMs);
  }

  #addPatch(record: StepRecord): void {
    const { name, order } = record;
    if (order !== "none") this.patches.set(name, [...(this.patches.get(name) ?? []), record]);
  }

  #callOf(name: string): CallHistory {
    let call = this.#calls.get(name);
    if (call === undefined)
      this.#calls.set(name, (call = { end: undefined, marks: [], tries: [], lastAt: -1 }));
    return call;
  }

  #addOfCall(record: StepRecord, holdMs: number): void {
    const call = this.#callOf(record.name);
    const isOrdered = record.order !== "none";
    if (isOrdered) call.lastAt = this.marks.length;
    if (record.kind === "try") call.tries.push(record);
    if (record.kind === "begin") this.#mark(call, record, holdMs);
    else if (isEnd(record)) call.end = this.#mark(call, record, holdMs);
    const isAlone = record.order === "alone" || (isEnd(record) && isOrdered && holdMs === 0);
    if (isAlone) this.lastAloneAt = this.marks.length - 1;
  }

  #mark(call: CallHistory, record: StepRecord, holdMs: number): Mark {
    const mark = { record, at: this.marks.length, holdMs };
    this.marks.push(mark);
    call.marks.push(mark);
    return mark;
  }

  /** Other calls have ended without waiting for this call. If a later run makes it after all, it must end after them. */
  #skip(call: CallHistory): void {
    for (const mark of call.marks) mark.holdMs = 0;
    call.lastAt = -1;
    call.end &&= this.#mark(call, call.end.record, 0);
  }

  #reopen(call: CallHistory): void {
    if (call.end !== undefined) call.end.holdMs = 0;
    call.end = undefined;
    call.tries = [];
  }
}
