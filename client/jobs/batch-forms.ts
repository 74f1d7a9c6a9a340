/** The size of a batch of jobs, and the requests and responses that add jobs. */

import type { Reply } from "../requests/call.ts";
import { jsonOf, notOfNode } from "../requests/reply.ts";
import { jsonHeaders } from "../requests/request-parts.ts";
import type { JobWriteCall } from "./job-port.ts";

/** A request adds at most this number of jobs, so that their values fit into a log entry. */
export const jobsPerRequestMax = 60;
/** The limit for the jobs that one request finishes and takes together. */
export const exchangedJobsMax = 128;
/** A request costs the nodes as much as a dozen jobs. So of 64 calls of `add`, the last four join the next request. */
export const restShareMax = 0.15;

export interface AddedJob {
  /** Null if the id of the job was taken. */
  readonly token: string | null;
  readonly revision: number;
  /** With `idUntil`, a later job may get the same id. This names the added job, or the job that holds the id. */
  readonly uniqueId: string | undefined;
}

export const addCall = (path: string, body: string): JobWriteCall => ({
  method: "POST",
  path,
  headers: jsonHeaders,
  body,
});

/** Each of `jobs` is JSON. */
export const jobsBody = (jobs: readonly string[]): string => `{"jobs":[${jobs.join()}]}`;

export function addedJobIn(reply: Reply): AddedJob {
  const { token, revision, uniqueId } = jsonOf(reply);
  return addedJobOf(token, revision, uniqueId);
}

/** Reads the response of `POST QUEUE/add`. */
export function addedJobsIn(reply: Reply, calls: readonly unknown[]): AddedJob[] {
  const { tokens, revision, uniqueIds } = jsonOf(reply);
  const ids = uniqueIds === undefined ? [] : oneEach(uniqueIds, calls);
  return oneEach(tokens, calls).map((token, at) => addedJobOf(token, revision, ids[at]));
}

/** Checks that a list in an answer has one element for each call. */
export function oneEach(list: unknown, calls: readonly unknown[]): readonly unknown[] {
  if (!Array.isArray(list) || list.length !== calls.length) throw notOfNode("unknown");
  return list;
}

function addedJobOf(token: unknown, revision: unknown, uniqueId: unknown): AddedJob {
  if ((typeof token !== "string" && token !== null) || typeof revision !== "number")
    throw notOfNode("unknown");
  return { token, revision, uniqueId: typeof uniqueId === "string" ? uniqueId : undefined };
}
