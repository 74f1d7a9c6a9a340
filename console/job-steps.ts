/** The outcomes of the steps of one job, and its children. The last cell of a row opens to the whole result, or to the errors. */

import {
  childrenMax,
  placeText,
  type StepProblem,
  type StepRecord,
} from "../client/wire/step-records.ts";
import { expandable, h, nameCell, type Child, type LiveRow } from "./dom.ts";
import { linesText, timeText } from "./format.ts";
import type { JobEvent } from "./job-events.ts";
import type { SeenJob } from "./job-lookup.ts";
import { idCell } from "./job-parts.ts";
import { listTable } from "./paged-table.ts";
import type { JobValue } from "./queue-jobs.ts";
import { valuePanel } from "./value-panel.ts";
import { valueIn, valueStart } from "./value.ts";

export type ShownTable<Data> = readonly [element: HTMLElement, show: (data: Data) => void];

const resultPanel = (name: string, result: JobValue): HTMLElement =>
  valuePanel(name, valueIn(result), `Result of ${name}`);

// ------------------------------------------------------------------ steps

/** The form in which a worker stores the last error of a step (`client/jobs/step-errors.ts`). */
interface StoredError {
  readonly value?: unknown;
  readonly fields?: Readonly<Record<string, unknown>>;
  readonly cause?: StoredError;
  readonly errors?: readonly StoredError[];
}

function linesOfError({ value, fields, cause, errors = [] }: StoredError): string[] {
  if (fields === undefined) return [JSON.stringify(value) ?? "undefined"];
  const { name, message, stack, ...others } = fields;
  const frames = String(stack)
    .split("\n")
    .filter((line) => /^\s+at /.test(line));
  return [
    [name, message].filter((part) => typeof part === "string").join(": "),
    ...Object.entries(others).map(([field, each]) => `    ${field}: ${JSON.stringify(each)}`),
    ...frames,
    ...[...(cause ? [cause] : []), ...errors].map(
      (inner) => `caused by ${linesOfError(inner).join("\n")}`,
    ),
  ];
}

/** Only the last try of a step has its causes and its stack. */
function errorOfTry({ error = "", value, untilMs }: StepRecord): string {
  if (value === undefined || untilMs !== undefined) return error;
  try {
    return linesOfError(JSON.parse(value) as StoredError).join("\n");
  } catch {
    // A program may have written anything into a record.
    return `${error}\n${value}`;
  }
}

const tryParts = (failed: StepRecord, at: number): Child[] => [
  h("p.quiet", `Try ${at + 1} failed at ${timeText(failed.storedMs ?? 0)}`),
  h("pre.bad", linesText(errorOfTry(failed))),
];

/** `opened` has the names of the open steps, because a further try replaces the cell. */
export function outcomeCell(
  { name, state, value, error, tries = [] }: JobEvent,
  opened: Set<string>,
): Child {
  if (error !== undefined)
    return expandable(h("span.bad", valueStart({ value: error.replace(/\n.*/s, "") }).text), () => [
      h("pre.bad", linesText(error)),
      value !== undefined && resultPanel(name, { value }),
    ]);
  const hasFailed = tries.length > 0 && state !== "done";
  const result = hasFailed || value === undefined ? undefined : { value };
  if (result === undefined && tries.length === 0) return null;
  const start = hasFailed
    ? h("span.bad", valueStart({ value: tries.at(-1)?.error ?? "" }).text)
    : result === undefined
      ? h("span.quiet", "no result")
      : valueStart(result).text;
  const cell = expandable(start, () => [
    result && resultPanel(name, result),
    ...tries.flatMap(tryParts),
  ]);
  cell.open = opened.has(name);
  cell.addEventListener("toggle", () => (cell.open ? opened.add(name) : opened.delete(name)));
  return cell;
}

// ------------------------------------------------------------------ children

interface ChildJob {
  /** The name of the call that has added the child, and its position there. */
  readonly name: string;
  readonly at: number;
  /** Missing if a node of 1.4.0 has added the child. */
  readonly queue: string | undefined;
  readonly id: string | undefined;
  readonly end: StepRecord | undefined;
}

/** The open children come first, and then those without a result. */
function childrenIn(records: readonly StepRecord[]): ChildJob[] {
  const byPlace = new Map(records.map((record) => [placeText(record), record]));
  const rank = ({ end }: ChildJob): number => (end === undefined ? 0 : end.problem ? 1 : 2);
  return records
    .filter(({ kind }) => kind === "children")
    .flatMap(({ name, at: first, count = 0, queue, ids }) =>
      Array.from({ length: Math.min(count, childrenMax) }, (_, nth) => {
        const at = first + nth;
        const end = byPlace.get(placeText({ kind: "child", name, at }));
        return { name, at, queue, id: ids?.[nth], end };
      }),
    )
    .sort((a, b) => rank(a) - rank(b));
}

const problemTexts: Readonly<Record<StepProblem, string>> = {
  failed: "failed",
  lost: "failed, because its lease has ended",
  cancelled: "cancelled",
  timeout: "timed out",
  too_large: "finished, but its result is too large",
  unstored: "finished, but its result is lost",
};

function endCell({ name, at, end }: ChildJob): Child {
  if (end?.error !== undefined) {
    const text = linesText(end.error);
    return expandable(h("span.bad", valueStart({ value: end.error }).text), () => [
      h("pre.bad", text),
    ]);
  }
  if (end === undefined || (end.value ?? end.valueBase64) === undefined) return null;
  const result = end as JobValue;
  return expandable(valueStart(result).text, () => [resultPanel(`${name} ${at}`, result)]);
}

/** `readable` has prefixes of keys. A child in another queue gets no link. */
export function childrenTable(): ShownTable<SeenJob> {
  let openText = "";
  let prefixes: readonly string[] = [];
  const lineOf = (child: ChildJob): LiveRow => {
    const { name, at, queue, id, end } = child;
    const isReadable = queue !== undefined && prefixes.some((own) => `${queue}/`.startsWith(own));
    return [
      `${id} ${at} ${end !== undefined} ${name}`,
      id !== undefined && isReadable ? idCell(queue, { id }) : nameCell(id ?? "unknown"),
      nameCell(queue ?? "unknown"),
      nameCell(`${name} [${at}]`),
      h(
        "div.state",
        end === undefined ? openText : end.problem ? problemTexts[end.problem] : "finished",
      ),
      () => endCell(child),
    ];
  };
  const columns = ["Job", "Queue", "Added by", "State", "Result"];
  const [table, show] = listTable({ label: "Children", columns }, lineOf);
  return [
    h("div.steps", table),
    ({ records, readable, record }) => {
      openText = record ? "end not recorded" : "open";
      prefixes = readable;
      show(childrenIn(records));
    },
  ];
}
