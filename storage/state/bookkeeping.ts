/** Converts the row of the table `meta` to and from the types of the state machine. */

import { decodeConfiguration } from "../../server/raft/configuration.ts";
import { index, term } from "../../server/raft/entry.ts";
import type { AppliedState } from "../../server/state/keys/port.ts";
import type { StateMeta } from "../tables/schema.ts";
import { StateHash } from "../tables/state-hash.ts";

/** The content of `meta` at one moment. */
export interface Bookkeeping {
  readonly applied: AppliedState;
  /** `applied.configuration` in encoded form. */
  readonly configuration: Uint8Array | null;
  /** Checksum of all entries that were ever applied, in order. */
  readonly entryChain: number;
  readonly rowsHash: StateHash;
  /** Hash of the stored results of idempotent requests. */
  readonly requestsHash: StateHash;
  /** Versions without features must reject the database. Once true, it stays true. */
  readonly needsFeatures: boolean;
}

export function metaOf(bookkeeping: Bookkeeping): StateMeta {
  const { applied, configuration, entryChain, rowsHash, requestsHash, needsFeatures } = bookkeeping;
  const { appliedIndex, appliedTerm, appliedTimeMs } = applied;
  return {
    appliedIndex,
    appliedTerm,
    appliedTimeMs,
    entryChain,
    hashHigh: rowsHash.high,
    hashLow: rowsHash.low,
    bookHigh: requestsHash.high,
    bookLow: requestsHash.low,
    configuration,
    needsFeatures,
  };
}

export const appliedState = (meta: StateMeta): AppliedState => ({
  appliedIndex: index(meta.appliedIndex),
  appliedTerm: term(meta.appliedTerm),
  appliedTimeMs: meta.appliedTimeMs,
  configuration: meta.configuration && decodeConfiguration(meta.configuration),
});

export const rowsHashIn = ({ hashHigh, hashLow }: StateMeta): StateHash =>
  new StateHash(hashHigh, hashLow);

export const requestsHashIn = ({ bookHigh, bookLow }: StateMeta): StateHash =>
  new StateHash(bookHigh, bookLow);
