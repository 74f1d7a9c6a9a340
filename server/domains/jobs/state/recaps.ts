/**
 * A *recap* is what stays of a job that has finished or was cancelled. The manual calls it a *record*.
 *
 *   1. `finishJob` and `cancelJob` make the recap, if the job has something to tell. A plain job leaves none, and so keeps its speed.
 *   2. At its end, the entry writes its recaps together (`recap-sheets.ts`).
 *   3. A recap goes with its deadline, with the bound of its queue, or when space is short. A request may also erase it.
 *
 * So nothing may rely on a recap. The kept id and the result have rows of their own.
 */

import { Buffer } from "node:buffer";
import { decodeJson, isCount } from "../../../base/json.ts";
import { afterPrefix, compareKeys, type KeyRange } from "../../../state/commands/key-range.ts";
import { noBytes, type Row } from "../../../state/commands/row.ts";
import type { RowReader, Rows } from "../../../state/rows/rows.ts";
import { jobsIn } from "./job-access.ts";
import type { JobPast } from "./job-past.ts";
import type { Job } from "./job-record.ts";
import {
  dueKey,
  duePrefix,
  jobValueKey,
  originOfFailed,
  priorityOf,
  scheduleLane,
  type JobState,
} from "./job-rows.ts";
import { fieldsOf, jobStateIn, keptMsOf, usesSteps } from "./job-state.ts";
import { pageKey } from "./step-pages.ts";
import { hashOfLink } from "./step-records.ts";

export interface Recap {
  /** The id in the keys of the job. */
  readonly id: string;
  readonly isCancelled: boolean;
  /** The time of day. */
  readonly endedMs: number;
  readonly priority: number;
  /** The last state of the job. */
  readonly state: Uint8Array;
  readonly past: JobPast;
  /** Null if it is above `recapPartBytesMax`. */
  readonly value: Uint8Array | null;
  readonly contentType: string | null;
  /** The lines of its steps (`step-pages.ts`). */
  readonly steps: Uint8Array;
  readonly areStepsCut: boolean;
}

export interface NewRecap {
  readonly queue: string;
  readonly keptMs: number;
  readonly recap: Recap;
}

/** These numbers decide what an entry does, so a change needs a feature. */
export const recapPartBytesMax: number = 64 << 10;
const keptMsMin = 86_400_000;

export interface RecapSettings {
  /** Plain jobs leave a recap too. */
  readonly all: boolean;
  /** The bound for all recaps of the queue. */
  readonly bytes: number;
}

export const defaultRecapSettings: RecapSettings = { all: false, bytes: 16 << 20 };

export const recapSettingsKey = (queue: string): string => dueKey(queue, "_ended");

/** An import may have written anything. */
export function recapSettingsIn(row: Pick<Row, "value"> | null): RecapSettings {
  if (row === null) return defaultRecapSettings;
  const { all, bytes } = fieldsOf(decodeJson(row.value));
  return { all: all === true, bytes: isCount(bytes) ? bytes : defaultRecapSettings.bytes };
}

/** The recaps of one id, of one group, or with both null, all recaps. */
export interface RecapFilter {
  /** The id of the program, or the id in the keys. */
  readonly id: string | null;
  readonly group: string | null;
  /** With it, only the children with one of these `lineageOf`, whatever `id` and `group` are. */
  readonly lineages?: readonly string[] | undefined;
}

/** Names the children that one transaction has added. It includes the queue, because an imported copy of the parent has the same link. */
export const lineageOf = (parentQueue: string, linkHash: string): string =>
  hashOfLink(`${parentQueue}\0${linkHash}`);

/** Empty for a job without a parent. */
export const lineageIn = ({ parent }: JobState): string =>
  parent === undefined ? "" : lineageOf(parent.queue, hashOfLink(parent.link));

export function isRecapOf({ id, group, lineages }: RecapFilter, recap: Recap): boolean {
  if (lineages !== undefined) return lineages.includes(lineageIn(jobStateIn(recap.state)));
  if (id === null && group === null) return true;
  const state = jobStateIn(recap.state);
  const hasId = id === null || id === recap.id || id === state.id;
  return hasId && (group === null || group === state.group);
}

/** Whether a deletion of the range deletes the queue. Its right to write is then also the right to erase the recaps. */
export const coversQueue = ({ start, end }: KeyRange, queue: string): boolean =>
  compareKeys(start, duePrefix(queue)) <= 0 &&
  compareKeys(afterPrefix(jobValueKey(queue, "")), end) <= 0;

/** The recaps that stay after a deletion of the range. */
export const recapsOutside = (range: KeyRange, all: readonly NewRecap[]): NewRecap[] =>
  all.filter(({ queue }) => !coversQueue(range, queue));

const hasMoreToTell = ({ state, past }: Job): boolean =>
  state.attempt > 1 ||
  keptMsOf(state) > 0 ||
  usesSteps(state) ||
  (state.error ?? state.schedule) !== undefined ||
  past.errors.length > 0;

/** Step 1. Call it before the job is removed, because a successor with its id removes its steps in the same transaction. */
export function keepRecap(
  { rows, wallMs }: { readonly rows: Rows; readonly wallMs?: number | undefined },
  job: Job,
  isCancelled: boolean,
): void {
  const [jobs, { id, state }] = [jobsIn(rows), job];
  // A failed job that is cancelled belongs to the queue in which it has failed, and has its steps there.
  const queue = (isCancelled && state.failure && originOfFailed(job.queue)) || job.queue;
  const [{ all, bytes }, isPlain] = [
    jobs.recapSettings(queue),
    !isCancelled && !hasMoreToTell(job),
  ];
  if ((isPlain && !all) || bytes === 0 || job.lane === scheduleLane) return;
  const lines = isPlain ? noBytes : firstPages(rows, queue, id);
  const areStepsCut = lines.length > recapPartBytesMax;
  const recap = {
    id,
    isCancelled,
    // Only an entry from the moment of an upgrade lacks the time of day.
    endedMs: wallMs ?? rows.timeMs,
    priority: state.failure?.priority ?? priorityOf(job.lane),
    state: job.stateBytes,
    past: job.past,
    value: job.valueBytes > recapPartBytesMax ? null : jobs.valueOf(job),
    contentType: job.contentType,
    steps: areStepsCut ? wholeLines(lines.subarray(0, recapPartBytesMax)) : lines,
    areStepsCut,
  };
  jobs.keepRecap({ queue, keptMs: Math.max(keptMsMin, state.keepResultMs ?? 0), recap });
}

/** It stops after the page that exceeds `recapPartBytesMax`. */
function firstPages(rows: RowReader, queue: string, id: string): Uint8Array {
  const pages: Uint8Array[] = [];
  for (let bytes = 0; bytes <= recapPartBytesMax;) {
    const page = rows.get(pageKey(queue, id, pages.length));
    if (page === null) break;
    pages.push(page.value);
    bytes += page.value.length;
  }
  return pages.length > 1 ? Buffer.concat(pages) : (pages[0] ?? noBytes);
}

const wholeLines = (lines: Uint8Array): Uint8Array =>
  lines.subarray(0, lines.lastIndexOf("\n".charCodeAt(0)) + 1);
