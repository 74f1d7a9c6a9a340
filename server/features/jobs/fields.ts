/** The fields that requests about one job and requests about a batch of jobs have in common. */

import * as v from "valibot";
import { durationField, nameSegment, valueProperties } from "../../api/operations/common-fields.ts";
import { jobLeaseMsDefault } from "../../state/commands/job-rows.ts";
import { documented, natural, needsWord, withTraits } from "../../store/field.ts";
import { valueJson } from "../../store/format/json-row.ts";
import { queueNameProblem } from "../../store/format/transaction-json.ts";
import type { TakenJob } from "../../store/jobs.ts";

const queueName = withTraits(
  documented(nameSegment("a queue"), "The name of the queue, percent-encoded: %2F for each slash."),
  {
    label: "QUEUE",
    missingWord: needsWord("the name of a queue", "actions"),
    wrongWord: (_, text) => [
      `the name of the queue ${queueNameProblem(text)}`,
      "for example: job show mail",
    ],
  },
);

export const ofQueue = { queue: queueName };

export const jobLease = v.optional(durationField, `${jobLeaseMsDefault / 1_000}s`);

export const takenJob = v.object({
  token: v.string(),
  attempt: documented(natural, "1 for the first taker."),
  suspect: documented(
    v.optional(v.boolean()),
    "If true, the job may have killed its earlier takers. Run it without other jobs.",
  ),
  ...valueProperties,
  contentType: v.optional(v.string()),
});

export const takenJobJson = ({
  token,
  attempt,
  isSuspect,
  value: { value, contentType },
}: TakenJob) => ({
  token,
  attempt,
  ...(isSuspect && { suspect: true }),
  ...valueJson(value),
  contentType: contentType ?? undefined,
});
