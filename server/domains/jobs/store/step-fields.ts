/** The operation `putStep` of a transaction, with which the taker of a job stores a record of its steps. */

import { Buffer } from "node:buffer";
import * as v from "valibot";
import { atMsMax } from "../../../../client/wire/job-options.ts";
import {
  childrenMax,
  stepNameBytesMax,
  stepOrders,
  stepValueBytesMax,
  type StepRecord,
} from "../../../../client/wire/step-records.ts";
import { lineOf } from "../state/step-pages.ts";
import { badRequest, type Failure } from "../../../store/failure.ts";
import { countField, documented, optionalField, type ValuesOf } from "../../../store/field.ts";
import { jobNameField } from "./job-fields.ts";
import type { AppendStepOperation } from "../state/job-operations.ts";

export const stepNameField = jobNameField(stepNameBytesMax, "NAME");

const takerKinds = [
  "step",
  "sleep",
  "wait",
  "signal",
  "children",
  "try",
  "end",
  "begin",
  "skip",
  "reopen",
  "reject",
  "patch",
] as const;

export const holdField = countField(0, atMsMax);

export const stepFields = {
  kind: documented(
    v.picklist(takerKinds, `one of ${takerKinds.join(", ")}`),
    "`signal` stores the timeout of a wait. With `children`, the jobs that the transaction adds report their ends. The kinds after it need `holdMs`.",
  ),
  name: stepNameField,
  value: optionalField(
    v.string("a string with JSON"),
    "For `step`: its result, as JSON in a string. For the last `try`: its error; for an earlier one: its outputs. For `patch`: its answer.",
  ),
  untilMs: optionalField(
    countField(0, atMsMax),
    "For `sleep`, `wait` and the pause after a `try`: the wall time of the end.",
  ),
  at: optionalField(
    countField(0, 1_000_000),
    "For `children`: the position of the first one. For `signal` and `reject`: the number of earlier signals with the name. For a kind that repeats: a number that tells its records apart.",
  ),
  total: optionalField(
    countField(1, childrenMax),
    "For `children`: their number in all transactions.",
  ),
  hash: optionalField(
    countField(0, 2 ** 32 - 1),
    "For `children`: a hash of all their values, which a later run compares.",
  ),
  error: optionalField(
    v.pipe(v.string("a string"), v.maxLength(1_024, "at most 1024 characters")),
    "For `try` and `reject`: the error as text.",
  ),
  holdMs: optionalField(
    holdField,
    "How long a replay waits here for the call. With it, the job needs a worker that follows the order of its records.",
  ),
  nth: optionalField(
    countField(0, 1_000_000),
    "With `holdMs`: the number of stored records with `nth`. Another number fails with 409. The worker must then not repeat a kind and name itself.",
  ),
  order: optionalField(
    v.picklist(stepOrders, "alone or none"),
    "With `holdMs`. `alone`: no other call was open. `none`: the call ends without waiting for earlier ends.",
  ),
};

type StepValues = ValuesOf<typeof stepFields>;

export interface RequestedStep {
  readonly op: "putStep";
  readonly queue: string;
  readonly token: string;
  readonly step: StepValues;
}

type StepField = keyof StepValues;

/** The fields that each kind needs, and the fields that it may have. */
const fieldsOfKinds: Readonly<Record<StepValues["kind"], readonly [StepField[], StepField[]]>> = {
  step: [[], ["value"]],
  sleep: [["untilMs"], []],
  wait: [["untilMs"], []],
  signal: [[], ["at"]],
  children: [["at", "total"], ["hash"]],
  try: [
    ["at", "holdMs"],
    ["value", "untilMs", "error"],
  ],
  end: [["holdMs"], []],
  begin: [["at", "holdMs"], []],
  skip: [["at", "holdMs"], []],
  reopen: [["at", "holdMs"], []],
  reject: [["at", "holdMs"], ["error"]],
  patch: [["at", "holdMs"], ["value"]],
};

/** Checks the fields against each other. `prefix` leads to them within the body. */
export function stepProblem(step: StepValues, prefix: string): Failure | null {
  const [needed, optional] = fieldsOfKinds[step.kind];
  const allowed = [
    ...needed,
    ...optional,
    "holdMs",
    ...(step.holdMs === undefined ? [] : ["order", "nth"]),
  ];
  for (const name of [
    "value",
    "untilMs",
    "at",
    "total",
    "hash",
    "error",
    "holdMs",
    "order",
    "nth",
  ] as const) {
    const field = prefix + name;
    if (step[name] !== undefined && !allowed.includes(name))
      return badRequest(`the kind ${step.kind} has no \`${field}\`; leave it out`, field);
    if (step[name] === undefined && needed.includes(name))
      return badRequest(`the kind ${step.kind} needs \`${field}\`; give it`, field);
  }
  return valueProblem(step.value, `${prefix}value`);
}

export function valueProblem(json: string | undefined, field: string): Failure | null {
  const bytes = Buffer.byteLength(json ?? "");
  const detail = `\`${field}\` has ${bytes} bytes; the maximum is ${stepValueBytesMax}`;
  return bytes > stepValueBytesMax ? { ok: false, code: "too_large", detail, field } : null;
}

/** `more` has the fields that the node adds. */
export function appendStepOf(
  { queue, token, step }: RequestedStep,
  more: Pick<StepRecord, "storedMs" | "count" | "link" | "queue" | "ids">,
): AppendStepOperation {
  const problem = step.kind === "signal" ? "timeout" : undefined;
  const line = lineOf({ ...step, at: step.at ?? 0, problem, ...more });
  return { op: "appendStep", queue, token, isSignal: false, line };
}
