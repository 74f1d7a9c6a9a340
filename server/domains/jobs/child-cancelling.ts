/**
 * Cancels the unfinished children of a job, and their children.
 *
 *   1. A cancellation deletes a job without children, and halts a job with children (`state/jobs/halted-parents.ts`).
 *   2. The records of a halted job name its children. They are cancelled as in 1, a part in each transaction.
 *   3. The halted job is deleted last. So after an interruption, the same request finds it, and continues.
 */

import { partsOfToken } from "../../state/commands/job-rows.ts";
import { jobStateIn } from "../../state/jobs/job-state.ts";
import { linesIn } from "../../state/jobs/step-pages.ts";
import { hashOfLink } from "../../state/jobs/step-records.ts";
import type { Failure } from "../../store/failure.ts";
import { clocksOf } from "../../store/job-surroundings.ts";
import { findJob } from "./job-lookup.ts";
import { lastingToken, withdrawalOf } from "./job-moves.ts";
import type { QueueAccess } from "./queue-access.ts";
import { recordsIn } from "./step-operations.ts";
import { readPages } from "./stored-steps.ts";

/** Each lookup reads the value of its job. */
const partJobsMax = 32;

/** Children that one transaction has added. `link` is the hash of their secret. */
interface ChildPart {
  readonly queue: string;
  readonly parentQueue: string;
  readonly link: string | undefined;
  readonly ids: readonly string[];
}

/** The children of the job with this token that have not reported an end. */
export async function openChildren(
  { store, queue }: QueueAccess,
  token: string,
): Promise<ChildPart[] | Failure> {
  const pages = await readPages(store, queue, partsOfToken(token)?.id ?? "");
  if ("ok" in pages) return pages;
  const records = recordsIn(pages.flatMap((page) => [...linesIn(page)]));
  const ended = new Set(
    records.flatMap(({ kind, name, at }) => (kind === "child" ? `${at} ${name}` : [])),
  );
  return records.flatMap(({ name, at, link, queue: own, ids = [] }) => {
    if (own === undefined) return [];
    const open = ids.filter((_, nth) => !ended.has(`${at + nth} ${name}`));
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
async function tokensOf(access: QueueAccess, part: ChildPart): Promise<string[] | Failure> {
  const tokens: string[] = [];
  for (const found of await Promise.all(part.ids.map((id) => findJob(access, id)))) {
    if (!found.ok) return found;
    if (found.job?.place !== "queue") continue;
    const { parent } = jobStateIn(found.job.state.value);
    if (parent?.queue === part.parentQueue && hashOfLink(parent.link) === part.link)
      tokens.push(found.job.token);
  }
  return tokens;
}

/** Step 2. `seen` has the parts so far, because imported records may form a cycle. */
export async function cancelChildren(
  parent: QueueAccess,
  token: string,
  seen: Set<string> = new Set(),
): Promise<Failure | null> {
  const parts = await openChildren(parent, token);
  if ("ok" in parts) return parts;
  for (const part of parts) {
    const name = `${part.link} ${part.ids[0]}`;
    if (seen.has(name)) continue;
    seen.add(name);
    const failure = await cancelPart({ ...parent, queue: part.queue }, part, seen);
    if (failure !== null) return failure;
  }
  return null;
}

async function cancelPart(
  access: QueueAccess,
  part: ChildPart,
  seen: Set<string>,
): Promise<Failure | null> {
  const { store, node, queue } = access;
  const tokens = await tokensOf(access, part);
  if ("ok" in tokens) return tokens;
  if (tokens.length === 0) return null;
  const haltMs = clocksOf(node).wallMs;
  const then = tokens.map(
    (known) => ({ op: "cancelJob", queue, token: lastingToken(known), haltMs }) as const,
  );
  const done = await store.transact({ op: "transaction", conditions: [], then, otherwise: [] });
  if (!done.ok) return done;
  const halted = await tokensOf(access, part);
  if ("ok" in halted) return halted;
  for (const token of halted) {
    const failure = await cancelHalted(access, token, seen);
    if (failure !== null) return failure;
  }
  return null;
}

/** Steps 2 and 3. */
export async function cancelHalted(
  access: QueueAccess,
  token: string,
  seen?: Set<string>,
): Promise<Failure | null> {
  const failure = await cancelChildren(access, token, seen);
  if (failure !== null) return failure;
  const done = await access.store.transact(withdrawalOf(access.queue, token));
  return done.ok ? null : done;
}
