/** The checksums by which a standby finds that its state differs from that of its source. */

import type { PeerMessage } from "../../peer-message.ts";
import { index, type Index } from "../../raft/entry.ts";
import type { StateMachine } from "../../state/keys/port.ts";

/** Checksums of a state machine after the entry `index`. */
export interface StateMarks {
  readonly index: Index;
  readonly entryChain: number;
  readonly state: number;
}

export const marksOf = ({
  applied,
  entryChainMark: entryChain,
  stateMark: state,
}: Pick<StateMachine, "applied" | "entryChainMark" | "stateMark">): StateMarks => ({
  index: applied.appliedIndex,
  entryChain,
  state,
});

export const marksMessage = (marks: StateMarks): PeerMessage => ({
  type: "ask",
  requestId: 0,
  body: new TextEncoder().encode(JSON.stringify(marks)),
});

/** Once in a second, this takes the place of the entries for a standby that is suspended at the source. */
export const suspendedMessage = (newest: Index): PeerMessage => ({
  type: "ask",
  requestId: 0,
  body: new TextEncoder().encode(JSON.stringify({ suspendedAt: newest })),
});

/** The newest entry of a source that has suspended this standby. Null if `body` says something else. */
export function readSuspended(body: Uint8Array): Index | null {
  const at = fieldsIn(body)?.["suspendedAt"];
  return Number.isSafeInteger(at) && Number(at) >= 0 ? index(Number(at)) : null;
}

/** Null if `body` has no checksums. A later version of the source may send something else. */
export function readMarks(body: Uint8Array): StateMarks | null {
  const found = fieldsIn(body);
  const numbers = [found?.["index"], found?.["entryChain"], found?.["state"]];
  if (!numbers.every((value) => Number.isSafeInteger(value))) return null;
  const [at = 0, entryChain = 0, state = 0] = numbers as number[];
  return { index: index(at), entryChain, state };
}

function fieldsIn(body: Uint8Array): Readonly<Record<string, unknown>> | null {
  try {
    return JSON.parse(new TextDecoder().decode(body)) as Record<string, unknown> | null;
  } catch {
    return null;
  }
}

export const areEqualMarks = (a: StateMarks, b: StateMarks): boolean =>
  a.entryChain === b.entryChain && a.state === b.state;
