/** Recognizes a full disk or a used-up quota in the errors of all runtimes. */

import type { MeasuredSpace } from "../../server/ports.ts";

/** The numbers of `ENOSPC` and `EDQUOT`. Deno has no name for `EDQUOT`. */
const numbers: Readonly<Record<string, readonly number[]>> = { linux: [28, 122], darwin: [28, 69] };

/** Whether the system had no room. `isFullDisk` also tells whether the node may continue. */
export function isNoRoom(error: unknown, platform: string = process.platform): boolean {
  const { code, errno, message = "" } = (error ?? {}) as Partial<NodeJS.ErrnoException>;
  if (code === "ENOSPC" || code === "EDQUOT") return true;
  // For an operation on a descriptor, Deno has the number only in the message.
  const number =
    errno === undefined ? Number(/^[\w ]+ \(os error (\d+)\)/.exec(message)?.[1]) : -errno;
  return numbers[platform]?.includes(number) ?? false;
}

/** A failed step deletes its temporary files, so up to this many inodes may be free again. */
const freedInodesMax = 8;

/** Whether a lack of inodes explains that a file could not be created. */
export const lacksInodes = ({ freeBytes, inodes }: MeasuredSpace): boolean =>
  freeBytes > 0 && inodes !== undefined && inodes.free <= freedInodesMax;
