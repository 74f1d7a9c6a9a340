/** The parts with which `job get`, `job list` and `job steps` read the records of ended jobs (`record-operations.ts`). */

import { sendOperation } from "../../../api/operations/sending.ts";
import type { CommandStore } from "../../../store/command-store.ts";
import type { Result } from "../../../store/failure.ts";
import type { JobRecord } from "../store/recap-info.ts";
import { listedRecordsMax, listRecords } from "./record-operations.ts";

interface AskedRecords {
  readonly queue: string;
  readonly state?: JobRecord["state"] | undefined;
  readonly id?: string | undefined;
  readonly group?: string | undefined;
  readonly since?: number | undefined;
  readonly until?: number | undefined;
  readonly limit: number;
}

export async function fetchRecords(
  store: Pick<CommandStore, "send">,
  asked: AskedRecords,
  signal: AbortSignal | undefined,
): Promise<Result<{ readonly jobs: JobRecord[] }>> {
  const jobs: JobRecord[] = [];
  for (let after: string | undefined; jobs.length < asked.limit;) {
    const page = { ...asked, after, limit: Math.min(listedRecordsMax, asked.limit - jobs.length) };
    const listed = await sendOperation(store, listRecords, page, { signal });
    if (!listed.ok) return listed;
    jobs.push(...listed.answer.jobs);
    if (listed.answer.next === null) break;
    after = listed.answer.next;
  }
  return { ok: true, jobs };
}

/** A node of 2.0.0 lacks the route, a held node lacks the feature, and a token may reach only one job. */
const codesWithoutRecords = ["not_found", "method_not_allowed", "not_implemented", "forbidden"];

export async function newestRecord(
  store: Pick<CommandStore, "send">,
  { queue, id }: { readonly queue: string; readonly id: string },
  signal: AbortSignal | undefined,
): Promise<Result<{ readonly record: JobRecord | undefined }>> {
  const found = await fetchRecords(store, { queue, id, limit: 1 }, signal);
  if (found.ok) return { ok: true, record: found.jobs[0] };
  return codesWithoutRecords.includes(found.code) ? { ok: true, record: undefined } : found;
}
