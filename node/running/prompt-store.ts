/** The store of a node with what only its prompt needs. Programs add jobs over HTTP, with the rights of their tokens. */

import { JobIds, JobQueues } from "../../server/features/jobs/job-queues.ts";
import { NodeStore, type NodeStoreOptions } from "../../server/app/node-store.ts";
import type { JobAccess, JobStore } from "../../server/store/jobs.ts";

export class PromptStore extends NodeStore implements JobStore {
  readonly jobs: JobAccess;

  constructor(options: NodeStoreOptions) {
    super(options);
    const { random } = options;
    this.jobs = new JobQueues(this, new JobIds(random), { time: () => this.logTime, random });
  }
}
