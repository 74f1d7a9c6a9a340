/**
 * Cancels the unfinished children of a job, and their children.
 *
 *   1. A walk through the tree checks the right on each queue, so a request without one of these rights changes nothing.
 *   2. A cancellation deletes a job without children, and halts a job with children (`../state/halted-parents.ts`).
 *   3. The records of a halted job name its children. They are cancelled as in 2, a part in each transaction.
 *   4. The halted job is deleted last. So after an interruption, the same request finds it, and continues.
 */

import type { StepRecord } from "../../../../client/wire/step-records.ts";
import { jobToken, partsOfToken } from "../state/job-rows.ts";
import { jobStateIn } from "../state/job-state.ts";
import { unendedChildren } from "../state/orphans.ts";
import { linesIn } from "../state/step-pages.ts";
import { hashOfLink } from "../state/step-records.ts";
import type { Failure } from "../../../store/failure.ts";
import { renderKey } from "../../../store/format/terminal-text.ts";
import { clocksOf } from "./job-surroundings.ts";
import { findJob, type StoredJob } from "./job-lookup.ts";
import { lastingToken, withdrawalOf } from "./job-moves.ts";
import type { QueueAccess } from "./queue-access.ts";
import { readPages, recordsIn } from "./stored-steps.ts";

export interface TreeAccess extends QueueAccess {
  /** Gets the steps of each job whose children are looked up. */
  readonly onSteps?: (queue: string, records: readonly StepRecord[]) => void;
}

/** Each lookup reads the value of its job. */
const partJobsMax = 32;

/** Children that one transaction has added. `link` is the hash of their secret. */
interface ChildPart {
  readonly queue: string;
  readonly parentQueue: string;
  readonly link: string | undefined;
  readonly ids: readonly string[];
}

interface Child {
  readonly token: string;
  readonly hasSteps: boolean;
}

/** Only a job with steps can have children. */
export const hasSteps = ({ state }: StoredJob): boolean =>
  jobStateIn(state.value).clearedLeases !== undefined;

/** The children of the job with this token that have not reported an end. */
async function openChildren(
  { store, queue, onSteps }: TreeAccess,
  token: string,
): Promise<ChildPart[] | Failure> {
  const pages = await readPages(store, queue, partsOfToken(token)?.id ?? "");
  if ("ok" in pages) return pages;
  const records = recordsIn(pages.flatMap((page) => [...linesIn(page)]));
  onSteps?.(queue, records);
  return unendedChildren(records).flatMap(({ link, queue: own, ids: open }) => {
    const parts: ChildPart[] = [];
    while (open.length > 0)
      parts.push({ queue: own, parentQueue: queue, link, ids: open.splice(0, partJobsMax) });
    return parts;
  });
}

/**
 * A page is an ordinary key, and may name any job. So only a job with the secret counts as a child. The child must also name the
 * queue of the parent, because an imported copy of the parent has the same link.
 */
async function childrenOf(access: QueueAccess, part: ChildPart): Promise<Child[] | Failure> {
  const children: Child[] = [];
  for (const found of await Promise.all(part.ids.map((id) => findJob(access, id)))) {
    if (!found.ok) return found;
    if (found.job?.place !== "queue") continue;
    const { parent } = jobStateIn(found.job.state.value);
    if (parent?.queue === part.parentQueue && hashOfLink(parent.link) === part.link)
      children.push({ token: found.job.token, hasSteps: hasSteps(found.job) });
  }
  return children;
}

/** Returns true once for each part. `seen` has the parts so far, because imported records may form a cycle. */
function isNewPart({ link, ids }: ChildPart, seen: Set<string>): boolean {
  const name = `${link} ${ids[0]}`;
  return !seen.has(name) && seen.add(name).size > 0;
}

/** The transaction changes nothing, but needs the right to cancel jobs of the queue. */
export async function checkRight({ store, queue }: QueueAccess): Promise<Failure | null> {
  const otherwise = [{ op: "cancelJob", queue, token: jobToken(0, "0") }] as const;
  const done = await store.transact({ op: "transaction", conditions: [], then: [], otherwise });
  if (done.ok) return null;
  const detail = `the token may not write the queue ${renderKey(queue)}, which has descendants of the job; give it \`write\` on ${renderKey(`${queue}/`)}, or set \`children\` to false`;
  return done.code === "forbidden" ? { ...done, detail } : done;
}

/** Step 1. It adds the queues of all unfinished descendants to `queues`. */
export async function checkRights(
  parent: TreeAccess,
  token: string,
  { queues, seen = new Set() }: { readonly queues: Set<string>; readonly seen?: Set<string> },
): Promise<Failure | null> {
  const parts = await openChildren(parent, token);
  if ("ok" in parts) return parts;
  for (const part of parts.filter((each) => isNewPart(each, seen))) {
    const access = { ...parent, queue: part.queue };
    const rejection = queues.has(part.queue) ? null : await checkRight(access);
    if (rejection !== null) return rejection;
    queues.add(part.queue);
    const children = await childrenOf(access, part);
    if ("ok" in children) return children;
    for (const child of children.filter((each) => each.hasSteps)) {
      const failure = await checkRights(access, child.token, { queues, seen });
      if (failure !== null) return failure;
    }
  }
  return null;
}

/** Step 3. */
export async function cancelChildren(
  parent: TreeAccess,
  token: string,
  seen: Set<string> = new Set(),
): Promise<Failure | null> {
  const parts = await openChildren(parent, token);
  if ("ok" in parts) return parts;
  for (const part of parts.filter((each) => isNewPart(each, seen))) {
    const failure = await cancelPart({ ...parent, queue: part.queue }, part, seen);
    if (failure !== null) return failure;
  }
  return null;
}

async function cancelPart(
  access: TreeAccess,
  part: ChildPart,
  seen: Set<string>,
): Promise<Failure | null> {
  const { store, node, queue } = access;
  const children = await childrenOf(access, part);
  if ("ok" in children) return children;
  if (children.length === 0) return null;
  const haltMs = clocksOf(node).wallMs;
  const then = children.map(
    ({ token }) => ({ op: "cancelJob", queue, token: lastingToken(token), haltMs }) as const,
  );
  const done = await store.transact({ op: "transaction", conditions: [], then, otherwise: [] });
  if (!done.ok) return done;
  const halted = await childrenOf(access, part);
  if ("ok" in halted) return halted;
  for (const { token } of halted) {
    const failure = await cancelHalted(access, token, seen);
    if (failure !== null) return failure;
  }
  return null;
}

/** Steps 3 and 4. */
export async function cancelHalted(
  access: TreeAccess,
  token: string,
  seen?: Set<string>,
): Promise<Failure | null> {
  const failure = await cancelChildren(access, token, seen);
  if (failure !== null) return failure;
  const done = await access.store.transact(withdrawalOf(access.queue, token));
  return done.ok ? null : done;
}
