/** The operation `putStep` of a transaction, with which the taker of a job stores a record of its steps. */

import { Buffer } from "node:buffer";
import * as v from "valibot";
import {
  childrenMax,
  stepNameBytesMax,
  stepValueBytesMax,
  type StepRecord,
} from "../../../client/wire/step-records.ts";
import type { AppendStepOperation } from "../../state/commands/transaction.ts";
import { lineOf } from "../../state/jobs/step-pages.ts";
import { badRequest, type Failure } from "../../store/failure.ts";
import { countField, documented, optionalField, type ValuesOf } from "../../store/field.ts";
import { atMsMax, jobNameField } from "./job-fields.ts";

export const stepNameField = jobNameField(stepNameBytesMax, "NAME");

const takerKinds = ["step", "sleep", "wait", "signal", "children"] as const;

export const stepFields = {
  kind: documented(
    v.picklist(takerKinds, `one of ${takerKinds.join(", ")}`),
    "`signal` stores the timeout of a wait. With `children`, the jobs that the transaction adds report their ends.",
  ),
  name: stepNameField,
  value: optionalField(
    v.string("a string with JSON"),
    "For `step`: its result, as JSON in a string.",
  ),
  untilMs: optionalField(
    countField(0, atMsMax),
    "For `sleep` and `wait`: the wall time of the end.",
  ),
  at: optionalField(
    countField(0, childrenMax - 1),
    "For `children`: the position of the first one.",
  ),
  total: optionalField(
    countField(1, childrenMax),
    "For `children`: their number in all transactions.",
  ),
};

type StepValues = ValuesOf<typeof stepFields>;

export interface RequestedStep {
  readonly op: "putStep";
  readonly queue: string;
  readonly token: string;
  readonly step: StepValues;
}

const fieldsOfKinds: Readonly<Record<StepValues["kind"], readonly (keyof StepValues)[]>> = {
  step: ["value"],
  sleep: ["untilMs"],
  wait: ["untilMs"],
  signal: [],
  children: ["at", "total"],
};

/** Checks the fields against each other. `prefix` leads to them within the body. */
export function stepProblem(step: StepValues, prefix: string): Failure | null {
  for (const name of ["value", "untilMs", "at", "total"] as const) {
    const [field, isOwn] = [prefix + name, fieldsOfKinds[step.kind].includes(name)];
    if (step[name] !== undefined && !isOwn)
      return badRequest(`the kind ${step.kind} has no \`${field}\`; leave it out`, field);
    if (step[name] === undefined && isOwn && name !== "value")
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
  more: Pick<StepRecord, "storedMs" | "count" | "link">,
): AppendStepOperation {
  const problem = step.kind === "signal" ? "timeout" : undefined;
  const line = lineOf({ ...step, at: step.at ?? 0, problem, ...more });
  return { op: "appendStep", queue, token, isSignal: false, line };
}
