/** Adds records to the pages of a job: by the operation `appendStep`, and when a child ends. */

import { Buffer, isUtf8 } from "node:buffer";
import { createHash } from "node:crypto";
import {
  parentReserveBytes,
  stepsBytesMax,
  stepValueBytesMax,
  type StepRecord,
} from "../../../../client/wire/step-records.ts";
import type { Index } from "../../../raft/entry.ts";
import { rejected, type Failed } from "../../../state/commands/failed.ts";
import {
  dueKey,
  failedQueue,
  jobStateBytes,
  jobValueKey,
  partsOfToken,
  type JobParent,
} from "./job-rows.ts";
import type { Row } from "../../../state/commands/row.ts";
import type { TransactionOperationResult } from "../../../state/commands/transaction.ts";
import type { RowReader, Rows } from "../../../state/rows/rows.ts";
import { addSignal, laterSignalBytesMax, nextPlace } from "./job-signals.ts";
import { jobStateIn, steppedState, untracedStateIn } from "./job-state.ts";
import {
  appendLine,
  endOfPages,
  fullPageBytes,
  isOfSignal,
  isOrdered,
  lineOf,
  nextNth,
  nthIn,
  recordIn,
  StepPages,
} from "./step-pages.ts";
import type { AppendStepOperation } from "./job-operations.ts";

/** Whether the job waits, runs or has failed. Its pages stay for that time. */
export const isUnfinished = (rows: RowReader, queue: string, id: string): boolean =>
  [queue, failedQueue(queue)].some((each) => rows.revisions(jobValueKey(each, id)) !== null);

export function appendStep(
  rows: Rows,
  { queue, token, isSignal, line }: AppendStepOperation,
  { revision, hasRecords }: { readonly revision: Index; readonly hasRecords: boolean },
): TransactionOperationResult | Failed {
  const id = partsOfToken(token)?.id ?? "";
  // A signal leaves the state alone, because a renewal may have read it and will write it back.
  const held = isSignal ? null : rows.get(dueKey(queue, token));
  const state = held && (hasRecords ? jobStateIn : untracedStateIn)(held.value);
  if (isSignal && !isUnfinished(rows, queue, id)) return rejected("jobUnknown", null);
  if (!isSignal && state?.isTaken !== true) return rejected("jobLost", null);
  const signal = isSignal ? recordIn(line) : null;
  if (signal?.kind === "signal" && signal.at === nextPlace) {
    const fate = addSignal(rows, { pages: new StepPages(rows, queue, id), signal }, revision);
    if (fate === "full") return rejected("stepsFull", null, stepsBytesMax);
    if (fate === "crowded") return rejected("stepsFull", null, laterSignalBytesMax);
    // A result of the kind `revision` says that the signal is kept.
    return fate === "kept"
      ? { op: "revision", revision }
      : { op: "put", created: fate === "first", revision };
  }
  const problem = addLine(rows, { queue, id, isSignal, line }, revision);
  if (problem === "full") return rejected("stepsFull", null, stepsBytesMax);
  if (problem === "stored")
    return isSignal ? { op: "put", created: false, revision } : rejected("stepStored", null);
  // No release has stored an ordered record for a job that is keys.
  const stepped = state && steppedState(state, isOrdered(line));
  if (held && stepped && stepped !== state)
    rows.put(
      { key: held.key, value: jobStateBytes(stepped), contentType: held.contentType },
      revision,
    );
  return { op: "put", created: true, revision };
}

/**
 * A record with `nth` must follow the last record with one, so the earlier pages need no search for its place. Only a signal
 * can take the place of such a record. A short record may exceed the limit within the last page.
 */
function addLine(
  rows: Rows,
  {
    queue,
    id,
    isSignal,
    line,
  }: { readonly id: string } & Omit<AppendStepOperation, "op" | "token">,
  revision: Index,
): "stored" | "full" | null {
  const nth = nthIn(line);
  if (nth !== null) {
    const end = endOfPages(rows, queue, id);
    if (nth !== nextNth(rows, end)) return "stored";
    if ((end.last?.length ?? 0) + line.length <= fullPageBytes && !isOfSignal(line)) {
      appendLine(rows, end, line, revision);
      return null;
    }
  }
  const pages = new StepPages(rows, queue, id);
  if (pages.inPlaceOf(line) !== null || (isSignal && isTooLate(pages, line))) return "stored";
  const excess = pages.bytes + line.length - stepsBytesMax;
  // No release has stored a record with `nth` for a job that is keys.
  if (excess > 0 && (nth === null || excess > reserveOf(pages))) return "full";
  pages.append(rows, line, revision);
  return null;
}

/** The space of a parent above the limit. The short ends of children may have exceeded the limit, so they do not count. */
function reserveOf(pages: StepPages): number {
  const ends = pages.records.filter(({ kind }) => kind === "child");
  const short = ends.filter((end) => (end.value ?? end.valueBase64 ?? end.error) === undefined);
  return short.reduce(
    (sum, end) => sum + lineOf(end).length,
    ends.length > 0 ? parentReserveBytes : 0,
  );
}

/** Whether the wait for this signal has timed out. Only a worker stores that timeout, and none may be running. */
function isTooLate(pages: StepPages, line: Uint8Array): boolean {
  const signal = recordIn(line);
  const wait =
    signal?.kind === "begin"
      ? null
      : signal && pages.inPlaceOf(lineOf({ ...signal, kind: "wait" }));
  return (wait?.untilMs ?? Infinity) <= (signal?.storedMs ?? 0);
}

/** The pages have only this hash. So a reader of the parent cannot make a job that passes for its child. */
export const hashOfLink = (link: string): string =>
  createHash("sha256").update(link).digest("base64url");

export type ChildEnd = Omit<StepRecord, "kind" | "name" | "at">;

export function endWithResult(result: Pick<Row, "value" | "contentType"> | null): ChildEnd {
  if (result === null) return {};
  if (result.value.length > stepValueBytesMax) return { problem: "too_large" };
  const [bytes, contentType] = [Buffer.from(result.value), result.contentType ?? undefined];
  return isUtf8(bytes)
    ? { value: bytes.toString(), contentType }
    : { valueBase64: bytes.toString("base64"), contentType };
}

/**
 * Stores the first end of a child. A later job with the id of the parent lacks the link, so an orphan reports nothing.
 * The parent must wake, so a short record may exceed the limit of the pages.
 */
export function reportToParent(
  rows: Rows,
  { queue, id, link, at }: JobParent,
  { end, revision }: { readonly end: ChildEnd; readonly revision: Index },
): void {
  const pages = new StepPages(rows, queue, id);
  const added = pages.withLink(hashOfLink(link));
  if (added === null || pages.bytes > 2 * stepsBytesMax) return;
  const place = { kind: "child", name: added.name, at } as const;
  const line = lineOf({ ...place, ...end });
  if (pages.inPlaceOf(line) !== null) return;
  const hasResult = (end.value ?? end.valueBase64) !== undefined;
  const short = { ...place, problem: hasResult ? "too_large" : end.problem } as const;
  pages.append(rows, pages.bytes + line.length > stepsBytesMax ? lineOf(short) : line, revision);
}
