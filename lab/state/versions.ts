/**
 * Two versions of kv in one simulation. Both are this program; they differ in the features that they know:
 *
 * - `older` knows only the baseline.
 * - `newer` knows all features of this program and one more, `trial`. That feature adds a command whose code
 *   the program has not given to any command, so `older` must stop before an entry that carries it.
 *
 * Simulations with keyspaces run `current`, which knows exactly the features of this program. A standby accepts no others.
 */

import { baseline, knownFeatures } from "../../server/state/features/known-features.ts";
import type { PutCommand } from "../../server/state/commands/command.ts";
import { commandHeaderBytes } from "../../server/state/commands/command-header.ts";
import type { LogEntry } from "../../server/raft/entry.ts";

export type Version = "older" | "current" | "newer";

const trial = "trial";

const features: Readonly<Record<Version, readonly string[]>> = {
  older: baseline,
  current: knownFeatures,
  newer: [...knownFeatures, trial],
};

export const versionFeatures = (version: Version): readonly string[] => features[version];

/** Whether the trial command may be proposed under a configuration with these features. */
export const isTrialActive = (active: readonly string[] = []): boolean => active.includes(trial);

/** The largest code that a command can have. No other command uses it, because the program assigns codes from 1 up. */
const trialCode = 0x7f;

export const trialCommand: Uint8Array = Uint8Array.of(0x92, trialCode, 0xc0);

/** The trial command puts the index of its entry under the key `trial`. Null if the entry carries another command. */
export function readTrial({ index, data }: LogEntry): PutCommand | null {
  if (data[commandHeaderBytes + 1] !== trialCode) return null;
  return { op: "put", key: trial, value: new TextEncoder().encode(`${index}`), contentType: null };
}
