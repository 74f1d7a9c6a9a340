/** The fields that requests about one job and requests about a batch of jobs have in common. */

import * as v from "valibot";
import {
  durationField,
  nameSegment,
  valueProperties,
} from "../../../api/operations/common-fields.ts";
import { jobLeaseMsDefault, isJobToken } from "../state/job-rows.ts";
import { documented, natural, needsWord, optionalField, withTraits } from "../../../store/field.ts";
import { valueJson } from "../../../store/format/json-row.ts";
import { queueNameProblem } from "../../../store/format/transaction-json.ts";
import type { TakenJob } from "./job-port.ts";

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

export const ttlHelp = `the job returns after this time (default: ${jobLeaseMsDefault / 1_000}s)`;
export const waitHelp = "maximum time to wait for a job, or for its end (default: 0)";

/** The place at which a listing continues. */
export const cursorField = optionalField(
  v.message(v.pipe(v.string(), v.check(isJobToken)), "`next` of the page before"),
  "`next` of the page before.",
);

export const nextCursor = documented(
  v.nullable(v.string()),
  "`after` of the next page. `null` after the last page.",
);

export const rateLimit = v.object({ max: natural, perMs: natural });

export const jobLease = v.optional(durationField, `${jobLeaseMsDefault / 1_000}s`);

export const jobSchedule = documented(
  v.object({ name: v.string(), atMs: natural }),
  "The schedule that has added the job, and the wall time of the occurrence.",
);

export const takenJob = v.object({
  token: v.string(),
  attempt: documented(natural, "1 for the first taker."),
  suspect: documented(
    v.optional(v.boolean()),
    "If true, the job may have killed its earlier takers. Run it without other jobs.",
  ),
  lostLeases: optionalField(
    natural,
    "The number of its leases that have run out. Missing if there is none.",
  ),
  clearedLeases: optionalField(
    natural,
    "A stored step resets `lostLeases` to 0. This is the number of leases that the job had lost before such resets. Missing if the number is 0.",
  ),
  ...valueProperties,
  contentType: v.optional(v.string()),
  id: v.optional(v.string()),
  attemptsLeft: optionalField(
    natural,
    "The number of further tries. Missing if there is no limit.",
  ),
  wantsResult: optionalField(
    v.boolean(),
    "If true, `finishJob` in a transaction stores the result.",
  ),
  acceptsLateResult: optionalField(
    v.boolean(),
    "If true, a worker of the client library may store the result after the finish.",
  ),
  schedule: v.optional(jobSchedule),
  error: optionalField(v.string(), "In a queue of failed jobs: why the job has failed."),
  errorDetail: optionalField(v.string(), "The causes and the place of `error`."),
  group: v.optional(v.string()),
  fresh: optionalField(
    v.boolean(),
    "If true, this is the first attempt, and the job has stored no step.",
  ),
  hasSteps: optionalField(v.boolean(), "If true, the job has stored a step, a wait or a patch."),
  ordersSteps: optionalField(
    v.boolean(),
    "If true, `putStep` takes `holdMs` and the kinds that need it.",
  ),
  traceparent: optionalField(v.string(), "The span that has added the job."),
});

export const takenJobJson = ({
  token,
  attempt,
  isSuspect,
  lostLeases,
  clearedLeases,
  value: { value, contentType },
  id,
  attemptsLeft,
  wantsResult,
  acceptsLateResult,
  schedule,
  error,
  errorDetail,
  group,
  isFresh,
  hasSteps,
  ordersSteps,
  traceparent,
}: TakenJob) => ({
  token,
  attempt,
  ...(isSuspect && { suspect: true }),
  ...valueJson(value),
  contentType: contentType ?? undefined,
  id,
  attemptsLeft,
  wantsResult,
  acceptsLateResult,
  schedule,
  lostLeases,
  clearedLeases,
  error,
  errorDetail,
  group,
  fresh: isFresh,
  hasSteps,
  ordersSteps,
  traceparent,
});
