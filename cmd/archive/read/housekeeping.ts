/** Tells the writes of users from the entries that a cluster makes by itself. */

import type { LogEntry } from "../../../server/raft/entry.ts";
import { decodeCommand, isExpire } from "../../../server/state/commands/command-codec.ts";
import {
  commandHeaderBytes,
  machineIn,
  machineNumbers,
} from "../../../server/state/commands/command-header.ts";
import {
  decodeIndexCommand,
  indexSlices,
  indexMachineNumber,
} from "../../../server/domains/indexes/state/field-index.ts";
import { archiveElections } from "../../../server/store/archive.ts";
import { standbyElections } from "../../../server/store/standby.ts";

const housekeepingBytesMax = 8 << 10;

/**
 * Whether an idle cluster has such entries too: time stamps, the expiry of keys, renewed leases, the slices for indexes, and the
 * reports of archivers and standbys. They are archived, but are no reason for a segment.
 */
export function isHousekeeping({ kind, data }: LogEntry): boolean {
  if (kind !== "command") return kind === "noop";
  if (machineIn(data) === indexMachineNumber) {
    const command = decodeIndexCommand(data, commandHeaderBytes);
    return typeof command !== "string" && indexSlices.some((slice) => slice === command.op);
  }
  if (machineIn(data) !== machineNumbers.keys) return false;
  if (isExpire(data, commandHeaderBytes)) return true;
  if (data.length > housekeepingBytesMax) return false;
  const command = decodeCommand(data, commandHeaderBytes);
  if (command.op !== "transaction") return false;
  return [...command.then, ...command.otherwise].every(
    (each) =>
      each.op === "leaseRenew" ||
      ((each.op === "join" || each.op === "leave" || each.op === "setValue") &&
        [archiveElections, standbyElections].some((name) =>
          each.key.startsWith(`election/${name}`),
        )),
  );
}
