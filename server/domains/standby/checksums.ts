/** The checksums by which a standby finds that its state differs from that of its source. */

import * as v from "valibot";
import { asNotice } from "../../protocol/envelope.ts";
import type { PeerMessage } from "../../protocol/peer-message.ts";
import { index, type Index } from "../../raft/entry.ts";
import type { Checksums } from "../../replica/loop/replica-comparison.ts";
import type { StateMachine } from "../../state/port/port.ts";
import { decodeJson, isCount } from "../../base/json.ts";
import { encodeJson, shaped } from "../../protocol/peer-json.ts";

/** Checksums of a state machine after the entry `index`. */
export interface StateChecksums extends Checksums {
  readonly index: Index;
}

export const checksumsOf = ({
  applied,
  entryChainChecksum: entryChain,
  stateChecksum: state,
}: Pick<StateMachine, "applied" | "entryChainChecksum" | "stateChecksum">): StateChecksums => ({
  index: applied.appliedIndex,
  entryChain,
  state,
});

const notice = (value: object): PeerMessage => asNotice(encodeJson(value));

export const checksumsMessage = (checksums: StateChecksums): PeerMessage => notice(checksums);

/** Once in a second, this takes the place of the entries for a standby that is suspended at the source. */
export const suspendedMessage = (newest: Index): PeerMessage => notice({ suspendedAt: newest });

const integer = v.pipe(v.number(), v.safeInteger());
const checksumsShape = v.object({
  index: v.pipe(integer, v.transform(index)),
  entryChain: integer,
  state: integer,
});
const suspendedShape = v.object({ suspendedAt: v.custom<Index>(isCount) });

/** The newest entry of a source that has suspended this standby. Null if `body` says something else. */
export const readSuspended = (body: Uint8Array): Index | null =>
  shaped(suspendedShape, decodeJson(body))?.suspendedAt ?? null;

/** Null if `body` has no checksums. A later version of the source may send something else. */
export const readChecksums = (body: Uint8Array): StateChecksums | null =>
  shaped(checksumsShape, decodeJson(body));
