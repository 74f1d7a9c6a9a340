/**
 * Reads the command of an entry, and stops the node at an entry that only a later version of kv knows.
 *
 * All nodes must apply the same entries. If an old version skipped an unknown command, its rows would
 * differ from then on, without any sign. So the node stops before it applies the entry. After an upgrade it
 * continues at that entry.
 *
 * A known command with invalid fields is another case: all versions reject it with an equal result, and no
 * node stops.
 */

import { decodeCommand } from "../commands/command-codec.ts";
import { commandHeaderBytes, hasCommandHeader } from "../commands/command-header.ts";
import type { Command, RefusedResult } from "../commands/command.ts";
import type { LogEntry, Index } from "../../raft/entry.ts";

/** Thrown for an entry that only a later version knows. The process must end. */
export class NewerEntry extends Error {
  override name = "NewerEntry";
  readonly index: Index;

  constructor(index: Index) {
    super(`entry ${index} needs a newer kv; this node's data is unharmed`);
    this.index = index;
  }
}

/** Throws `NewerEntry` if an entry has a kind that this version cannot write to the log. */
export function refuseNewer(entries: readonly LogEntry[]): void {
  for (const { index, kind } of entries) if (kind === "newer") throw new NewerEntry(index);
}

type DecodedCommand = ReturnType<typeof decodeCommand>;

/** An entry is decoded for its needs, and usually applied at once. Then it is not decoded again. */
let lastEntry: LogEntry | null = null;
let lastCommand: DecodedCommand | null = null;

/** Null if the header is invalid. */
export function decodedCommandOf(entry: LogEntry): DecodedCommand | null {
  if (entry !== lastEntry) {
    const { data } = entry;
    lastCommand = hasCommandHeader(data) ? decodeCommand(data, commandHeaderBytes) : null;
    lastEntry = entry;
  }
  return lastCommand;
}

/** Returns the command of the entry. Throws `NewerEntry` if only a later version knows it. */
export function commandOf(entry: LogEntry): Command | RefusedResult {
  const { index, data } = entry;
  if (data.byteLength < commandHeaderBytes) {
    return {
      op: "refused",
      detail: "the log entry is too short for a command; nothing was changed",
    };
  }
  const command = decodedCommandOf(entry);
  lastEntry = lastCommand = null;
  if (command === null || command.op === "newer") throw new NewerEntry(index);
  return command;
}
