/**
 * Checks that a note is durable before the node removes the part of the log that the note explains. Without this check,
 * a wrong order would show only if the power failed between two particular disk operations.
 */

import { simulatedGroup } from "../../lab/process/directories.ts";
import type { SimProcess } from "../../lab/process/process.ts";
import type { DiskOperation } from "../../lab/world/disk.ts";
import { claim } from "../../lab/world/trace.ts";

const log = `${simulatedGroup}/log`;
const notes = [`${log}/truncating`, `${simulatedGroup}/mending`];

/** Call before each disk operation. */
export function checkNoteOrder(
  { id, disk }: SimProcess,
  operation: DiskOperation,
  path: string,
): void {
  const isRemoval = operation === "truncate" || operation === "remove" || operation === "rename";
  if (!isRemoval || !path.startsWith(log) || !path.endsWith(".log")) return;
  for (const note of notes) {
    // A crash may leave an empty note, which the node ignores.
    claim(
      disk.sizeOf(note) === 0 || disk.isDurable(note),
      () => `node ${id} begins to ${operation} ${path} before ${note} is durable`,
    );
  }
}
