/** The request with which an export keeps the jobs readable at its revision (`server/domains/jobs/state/job-history.ts`). */

import * as v from "valibot";
import { jsonKind } from "../../../api/operations/answer-kinds.ts";
import { operation } from "../../../api/operations/command.ts";
import { isKeyText } from "../../../api/operations/common-fields.ts";
import { afterKey } from "../../../state/commands/key-range.ts";
import { transactionOf } from "../../../state/commands/transaction.ts";
import { jobHistoryKey, jobHistoryMs } from "../state/job-history.ts";
import { migrationKey } from "../state/job-migration.ts";
import { badRequest, notApplied } from "../../../store/failure.ts";
import { documented, namedObject, optionalField, refusedIf } from "../../../store/field.ts";
import { local } from "../store/queue-lanes.ts";

/** A client repeats the request at this interval. */
export const jobHistoryRenewalMs = 60_000;

export const prefixField = v.pipe(
  v.string(),
  refusedIf(
    (text) => text !== "" && !isKeyText(text),
    (name) =>
      badRequest("`prefix` is the beginning of no valid key; use the prefix of the list", name),
  ),
);

export const keepJobHistory = operation({
  id: "keepJobHistory",
  summary: "Keeps the changes of all jobs in the history, for at least four minutes",
  description:
    "A list with `jobs` can then read a busy queue at a `revision` from now on. Repeat the request every minute while you read. " +
    "It needs the right to read `prefix`.",
  route: "POST /v1/job-history",
  query: { prefix: optionalField(prefixField, "The keys that the caller reads.") },
  ignoresKey: true,
  isData: true,
  answer: jsonKind(
    "The changes are kept, if that is necessary.",
    namedObject("JobHistory", {
      isKept: documented(v.boolean(), "False if no job has been stored outside the keys yet."),
    }),
  ),
  shardBy: ({ prefix = "" }) => ({ selection: { prefix } }),
  async run({ store }, { prefix = "" }, { node }) {
    const allowed = await store.list({ prefix, limit: 1, keysOnly: true, earlyEnd: "anywhere" });
    if (!allowed.ok) return notApplied(allowed);
    const { replica } = node;
    const found = await replica.list({
      prefix: "\0",
      start: jobHistoryKey,
      end: afterKey(migrationKey),
      ...local,
    });
    if (!found.ok) return notApplied(found);
    const rowOf = (key: string) => found.rows.find((row) => row.key === key);
    if (rowOf(migrationKey) === undefined) return { ok: true, isKept: false };
    // A token that may only read must not be able to fill the log.
    if ((rowOf(jobHistoryKey)?.ttlMs ?? 0) > jobHistoryMs - jobHistoryRenewalMs / 2)
      return { ok: true, isKept: true };
    const done = await replica.transact(transactionOf([], { op: "keepJobHistory" }));
    return done.ok ? { ok: true, isKept: true } : done;
  },
});
