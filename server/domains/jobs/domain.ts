/** Queues of jobs, with their steps and schedules (`state/job-table.ts`). */

import type { Domain } from "../domain.ts";
import { addJobOperation, jobDeclarations } from "./routes/operations.ts";
import { jobRules, jobLayer } from "./state/job-rules.ts";
import { migrationSlices, partSlices } from "./store/migration-slices.ts";
import { jobReads } from "./state/job-reads.ts";
import { pastJobs } from "./store/past-jobs.ts";
import { jobHints } from "./state/job-hints.ts";
import { isOfEarlierImport, refusalOfEarlierExport } from "./routes/earlier-export.ts";
import { isPageOfSteps, jobRows } from "./rows.ts";
import { jobOperations, jobRejections } from "./log-operations.ts";
import { jobKeyGuard, jobTransactionRule } from "./state/transaction-rule.ts";
import { operationsById, orphanSlices, rejectionsById } from "./operations-by-id.ts";
import { jobQuota } from "./quota.ts";
import { jobTranslation } from "./routes/transaction-jobs.ts";
import { jobCondition } from "./store/requested-jobs.ts";
import { recapRows } from "./recap-rows.ts";
import { recapOperations } from "./state/recap-operations.ts";
import { recapSlices } from "./store/recap-slices.ts";
import { port } from "./store/port.ts";
import { queuesInRange } from "./routes/queues-in-range.ts";

export const jobs: Domain = {
  name: "jobs",
  namedData: queuesInRange,
  port,
  quota: jobQuota,
  rows: [...jobRows, ...recapRows],
  isReadOften: isPageOfSteps,
  refusalOfList: refusalOfEarlierExport,
  listNeedsAddresses: isOfEarlierImport,
  needs: jobHints,
  operations: { ...jobOperations, ...operationsById, ...recapOperations },
  rejections: { ...jobRejections, ...rejectionsById },
  transactionRule: jobTransactionRule,
  keyGuard: jobKeyGuard,
  translation: jobTranslation,
  conditions: { queue: jobCondition },
  batchedRoutes: [{ method: "POST", target: /^\/v1\/jobs\/[^/?]+$/, operation: addJobOperation }],
  keyspaceDeclarations: jobDeclarations,
  rules: { jobs: jobRules },
  layer: jobLayer,
  slices: [orphanSlices, migrationSlices, partSlices, ...recapSlices],
  view: jobReads,
  pastView: pastJobs,
};
