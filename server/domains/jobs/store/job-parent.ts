/** Finds the parent of a child. The state of the child has only the id in the keys of the parent, which may be a hash. */

import { jobStateIn } from "../state/job-state.ts";
import { linesIn } from "../state/step-pages.ts";
import { hashOfLink } from "../state/step-records.ts";
import { clocksOf } from "./job-surroundings.ts";
import { infoOf, type JobInfo } from "./job-info.ts";
import { findJob, type StoredJob } from "./job-lookup.ts";
import type { QueueAccess } from "./queue-access.ts";
import { readPages, recordsIn } from "./stored-steps.ts";

/** A child stays readable if its parent is not, for example without the right on that queue. The result then has no id. */
export async function parentOf(access: QueueAccess, child: StoredJob): Promise<JobInfo["parent"]> {
  const { parent } = jobStateIn(child.state.value);
  if (parent === undefined) return undefined;
  const { queue } = parent;
  const pages = await readPages(access.store, queue, parent.id);
  if ("ok" in pages) return { queue };
  // A later job may have the id of the parent, but lacks the link.
  const link = hashOfLink(parent.link);
  const records = recordsIn(pages.flatMap((page) => [...linesIn(page)]));
  if (!records.some((record) => record.link === link)) return { queue };
  const found = await findJob({ ...access, queue }, parent.id);
  if (!found.ok || found.job === null) return { queue };
  const { id, uniqueId } = infoOf(found.job, parent.id, clocksOf(access.node));
  return { queue, id, uniqueId };
}
