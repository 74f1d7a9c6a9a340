/** The parts of the package `bullmq` that the scenarios use. Only `.ci/tools` installs it, so its own types may be missing. */

import { existsSync } from "node:fs";
import { createRequire } from "node:module";
import { join } from "node:path";
import { root } from "../../../../../e2e/executable.ts";

export interface BullJob {
  readonly id: string;
  readonly name: string;
  readonly token: string;
  readonly attemptsMade: number;
  readonly failedReason?: string;
  moveToCompleted(result: unknown, token: string, takesNext: boolean): Promise<unknown>;
  moveToDelayed(atMs: number, token: string): Promise<void>;
  waitUntilFinished(events: BullClient): Promise<unknown>;
}

export interface BullClient {
  waitUntilReady(): Promise<unknown>;
  close(force?: boolean): Promise<void>;
}

export interface BullQueue extends BullClient {
  add(name: string, data: null, options?: object): Promise<BullJob>;
  addBulk(jobs: readonly object[]): Promise<unknown>;
  getJob(id: string): Promise<BullJob | undefined>;
  getJobs(state: string, start: number, end: number, ascends: boolean): Promise<BullJob[]>;
  getJobCounts(): Promise<
    Record<"waiting" | "prioritized" | "delayed" | "active" | "failed", number>
  >;
  pause(): Promise<void>;
  resume(): Promise<void>;
  remove(id: string): Promise<number>;
  retryJobs(): Promise<void>;
  setGlobalConcurrency(count: number): Promise<unknown>;
  removeGlobalConcurrency(): Promise<unknown>;
  setGlobalRateLimit(max: number, ms: number): Promise<unknown>;
  removeGlobalRateLimit(): Promise<unknown>;
  upsertJobScheduler(name: string, times: object): Promise<unknown>;
}

export interface BullWorker extends BullClient {
  cancelJob(id: string): boolean;
  getNextJob(token: string, options: { block: false }): Promise<BullJob | undefined>;
}

export type BullHandler = (job: BullJob, token: string, signal: AbortSignal) => Promise<unknown>;

interface BullMq {
  readonly Queue: new (name: string, options: object) => BullQueue;
  readonly QueueEvents: new (name: string, options: object) => BullClient;
  readonly Worker: new (name: string, handler: BullHandler | null, options: object) => BullWorker;
  readonly DelayedError: new () => Error;
  readonly UnrecoverableError: new (message: string) => Error;
}

const directory = join(root, ".ci/tools/node_modules/bullmq");

export const whyNoBullMq = (): string | null =>
  existsSync(directory) ? null : "no BullMQ (npm ci --prefix .ci/tools)";

export const bullMq = (): BullMq => createRequire(import.meta.url)(directory) as BullMq;
