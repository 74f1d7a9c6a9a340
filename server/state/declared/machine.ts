/** A state machine, as a domain declares it. `server/state/machines.ts` hands each entry to the machine with its number. */

import type { Rules } from "../keys/newest-rules.ts";
import { hasDayKey, isOnce } from "../commands/command-codec.ts";
import type { MachineNumber } from "../commands/command-header.ts";
import type { CommandResult } from "../commands/command.ts";
import type { Configuration } from "../../raft/configuration.ts";
import type { LogEntry } from "../../raft/entry.ts";
import type { Rows } from "../rows/rows.ts";
import type { RequestStore } from "../port/stored-requests.ts";
import { noEffect, type EffectState, type WriteEffect } from "../keys/write-effect.ts";
import type { Need } from "../port/prefetch.ts";

export interface MachineState {
  readonly rows: Rows;
  /** Changes the rows of `rows` too, and reports each change to watchers. */
  readonly watched: Rows;
  readonly requests: RequestStore;
  /** The configuration as of the entry. */
  readonly configuration: Pick<Configuration, "features"> | null;
}

/** The bytes of a command are given without its header. */
export interface Machine {
  /** The first byte of its commands. A number is never used for another machine. */
  readonly number: MachineNumber;
  /** Throws `NewerEntry` if only a later version knows the command. */
  readonly execute: (state: MachineState, entry: LogEntry, rules: Rules) => CommandResult;
  /** Whether only a later version knows the command that begins at `start`. */
  readonly isNewer: (data: Uint8Array, start: number) => boolean;
  /** The effect of a request on the size of the data. Only a chain of batches has more than one command. */
  readonly effectOf: (state: EffectState, commands: readonly Uint8Array[]) => WriteEffect;
  /** Whether executing the command twice has the effect of executing it once. */
  readonly isRepeatable: (command: Uint8Array) => boolean;
  /** Names what an applied entry does, for the head of its trace. Null if the command is invalid. */
  readonly describe: (entry: LogEntry) => EntryDescription | null;
  /** Lists the rows of an entry, for the prefetch. Default: the entry is rehearsed (`../needs.ts`). */
  readonly needsOf?: (entry: LogEntry) => Need[];
  /** Its entries count as slices of long work, and not as traffic. Default: false. */
  readonly isBackground?: boolean;
}

export interface EntryDescription {
  readonly operation: string;
  /** The keys or names that the entry concerns. They may repeat. */
  readonly keys: readonly string[];
}

export interface DeclaresMachine {
  /** For commands that never share an entry with changes of keys. Its rows must be hidden. */
  readonly machine?: Machine;
}

/** About the bytes that a deletion stores if it has an idempotency key. */
const keyedDeleteBytes = 256;

/** The effect of commands that only delete. */
export function effectOfDeletion(commands: readonly Uint8Array[]): WriteEffect {
  const growthBytes = commands.filter((command) => isOnce(command, 0)).length * keyedDeleteBytes;
  const sizes = { growthBytes, writtenBytes: growthBytes };
  return { ...noEffect, ...sizes, hasDayKey: commands.some(hasDayKey) };
}
