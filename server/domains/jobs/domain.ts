/** Queues of jobs, with their steps and schedules (`state/job-table.ts`). */

import type { Domain } from "../domain.ts";
import { jobDeclarations } from "./routes/operations.ts";
import { jobRules, jobLayer } from "./state/job-rules.ts";
import { migrationSlices } from "./store/migration-slices.ts";
import { jobReads } from "./state/job-reads.ts";
import { pastJobs } from "./store/past-jobs.ts";
import { jobHints } from "./state/job-hints.ts";

export const jobs: Domain = {
  name: "jobs",
  needs: jobHints,
  keyspaceDeclarations: jobDeclarations,
  rules: { jobs: jobRules },
  layer: jobLayer,
  slices: [migrationSlices],
  view: jobReads,
  pastView: pastJobs,
};
