/**
 * The owner of a job's output (`server/domains/jobs/state/job-outputs.ts`) is `job:QUEUE/ID/STEP`, with each part percent-encoded. STEP is empty until a
 * step has the stream. ID is the id that the program has chosen, so a later job with that id is the same owner.
 */

import type { Offset } from "./stream.ts";

const form = /^job:([^/]*)(\/[^/]*\/)(.*)$/s;

const encoded = (text: string): string => encodeURIComponent(text.toWellFormed());

/** It accepts invalid escapes. An import of the module would slow down every start of the program. */
const decoded = (text: string): string =>
  process.getBuiltinModule("node:querystring").unescape(text);

/** The owners of all steps of the job begin with this text. */
export const ownerOfJob = (queue: string, id: string): string =>
  `job:${encoded(queue)}/${encoded(id)}/`;

/** Null if the owner is no job. */
export function jobOfOwner(owner = ""): { readonly queue: string; readonly id: string } | null {
  const [, queue, id = ""] = form.exec(owner) ?? [];
  return queue === undefined ? null : { queue: decoded(queue), id: decoded(id.slice(1, -1)) };
}

export const isOwnerOfStep = (owner: string | undefined): boolean =>
  owner !== undefined && (form.exec(owner)?.[3] ?? "") !== "";

/**
 * What becomes of an open stream without its job. It is deleted if it is empty, or has half of the output of a step. It is closed if
 * the program has appended to it. Null if its owner is no job.
 */
export function endOfOutput(owner: string | undefined, { at }: Offset): "delete" | "close" | null {
  if (!form.test(owner ?? "")) return null;
  return isOwnerOfStep(owner) || at === 0 ? "delete" : "close";
}

/** Whether `owner` may restart a stream of the owner `present`. A job may restart the outputs of its steps. */
export const mayRestart = (owner: string, present = ""): boolean =>
  form.exec(owner)?.[3] === "" ? present.startsWith(owner) : present === owner;

/** The owner after its queue has got another name. Other owners stay. */
export function withQueueRenamed(owner: string, rename: (queue: string) => string): string {
  const [, queue, id, step] = form.exec(owner) ?? [];
  return queue === undefined ? owner : `job:${encoded(rename(decoded(queue)))}${id}${step}`;
}
