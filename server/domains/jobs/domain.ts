/** Queues of jobs, with their steps and schedules (`state/job-table.ts`). */

import type { Domain } from "../domain.ts";
import { jobDeclarations } from "./routes/operations.ts";

export const jobs: Domain = {
  name: "jobs",
  keyspaceDeclarations: jobDeclarations,
};
