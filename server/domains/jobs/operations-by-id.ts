/** The log operations with which a transaction signals or cancels a job (`state/jobs-by-id.ts`), and the slices that follow. */

import { jobNameBytesMax } from "../../../client/wire/job-options.ts";
import { prefixesMax } from "../../api/access/rights.ts";
import type { SliceKind } from "../../replica/loop/slices.ts";
import type { Rejections } from "../../replica/requests/rejection-text.ts";
import * as codec from "../../state/commands/codecs.ts";
import { encodeCommand } from "../../state/commands/command-codec.ts";
import { machineNumbers } from "../../state/commands/command-header.ts";
import { transactionOf } from "../../state/commands/transaction.ts";
import { noRows } from "../../state/keys/declared-needs.ts";
import { addsNothing, administers, type LogOperations } from "../../state/keys/log-operation.ts";
import { keySize } from "../../state/keys/row-sizes.ts";
import { rehearsedJob } from "./state/job-hints.ts";
import { duePrefix, failedQueue, jobValueKey, neverMs } from "./state/job-rows.ts";
import { cancelById, signalById, type OperationById } from "./state/jobs-by-id.ts";
import { cancelOrphans, hasOrphans, sliceOrphansMax } from "./state/orphans.ts";
import { rightsOnJobs } from "./state/transaction-rule.ts";

type OfQueue = { readonly queue: string };

const { flag } = codec;
const named = { queue: codec.key, id: codec.text(jobNameBytesMax) };
const writable = codec.orNull(codec.list(prefixesMax, codec.key));

const onJobsOfId = (subject: string) => ({
  ...rehearsedJob,
  rights: ({ queue }: OfQueue) =>
    [queue, failedQueue(queue)].flatMap((each) => rightsOnJobs({ queue: each })),
  keys: ({ queue }: OfQueue) => [duePrefix(queue)],
  needsFeature: () => ({ feature: "queue-parts", subject }) as const,
  failsEarly: true,
});

export const operationsById: LogOperations<OperationById> = {
  signalById: {
    ...onJobsOfId("a signal in a transaction"),
    forms: [{ code: 55, fields: { ...named, line: codec.value } }],
    result: { code: 55, fields: { first: flag, kept: flag } },
    run: signalById,
    mostBytes: ({ queue, id, line }) => keySize(jobValueKey(queue, id)) + line.byteLength,
  },
  cancelById: {
    ...onJobsOfId("a cancellation in a transaction"),
    forms: [
      { code: 56, fields: { ...named, children: flag, wallMs: codec.count(neverMs), writable } },
    ],
    result: { code: 56, fields: { cancelled: flag } },
    run: cancelById,
    mostBytes: addsNothing,
  },
  cancelOrphans: {
    ...administers,
    forms: [{ code: 57, fields: {} }],
    run(_, run) {
      cancelOrphans(run);
      return { op: "delete", deleted: 0 };
    },
    mostBytes: addsNothing,
    failsEarly: true,
    names: noRows,
    others: (_, list) => list.rehearse(sliceOrphansMax, false),
  },
};

export const rejectionsById: Rejections<"jobsById"> = {
  severalJobs: {
    code: 55,
    field: "id",
    text: () =>
      "several jobs with this id wait or run, because of `idUntil`; give the `uniqueId` of one job as the id, which a list of the jobs shows",
  },
  tooManyJobs: {
    code: 56,
    field: "id",
    text: (_, max) => `more than ${max} jobs have this id; cancel it outside a transaction`,
  },
  waitOver: {
    code: 57,
    field: "name",
    text: () =>
      "the wait for this signal has timed out, so the job goes on without it; commit without the signal, or not at all",
  },
  childrenForbidden: {
    code: 58,
    failure: "forbidden",
    field: "children",
    text: (name) =>
      `the token may not write the queue ${name}, which has descendants of the job; give it \`write\` on that queue, or set \`children\` to false`,
  },
  treeTooLarge: {
    code: 59,
    failure: "too_large",
    field: "children",
    text: (_, max) =>
      `a transaction can check the rights of its token on about ${max} descendants, and the job has more; cancel it outside a transaction, or use a token that may write all keys`,
  },
};

/** Only an entry under the feature leaves orphans, so the slices need no check of their own. */
export const orphanSlices: SliceKind = {
  machineNumber: machineNumbers.keys,
  command: () => encodeCommand(transactionOf([], { op: "cancelOrphans" })),
  isDue: hasOrphans,
  freesSpace: true,
};
