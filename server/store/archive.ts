/**
 * The messages between a cluster and an archiver (`cmd/archive/read/archive.ts`), besides the log.
 *
 * An archiver reports its lag as the value of an election. So the report is replicated, outlives the archiver and a restart
 * of the nodes, and is in no listing of keys.
 */

import * as v from "valibot";
import { keyspaceNameForm } from "../state/catalog/catalog.ts";
import type { StateDigest } from "../state/port/port.ts";
import { documented, frozenList, natural, type ValueOf } from "./field.ts";

export const keyspaceSettingsJson = v.object({
  id: natural,
  name: v.pipe(v.string(), v.regex(keyspaceNameForm)),
  replicas: natural,
  maxBytes: v.nullable(natural),
  zones: v.nullable(frozenList(v.string())),
  shardDepth: v.exactOptional(natural),
  createdMs: natural,
});

export const sourceStateJson = v.object({
  term: documented(natural, "The term of the entry `revision`."),
  hashes: documented(v.string(), "The hashes of the state at `revision`."),
  logMs: documented(natural, "The current time of the log. Only the leader knows it exactly."),
  wallMs: documented(natural, "The wall clock of the responding node, in milliseconds since 1970."),
  keyspaces: documented(
    frozenList(v.object({ settings: keyspaceSettingsJson, groups: frozenList(natural) })),
    "The keyspaces that have data, with the group of each shard. Empty in the response of a shard.",
  ),
});
export type SourceState = ValueOf<typeof sourceStateJson>;

export const hashesText = ({ stateHash, bookHash, entryChainHash }: StateDigest): string =>
  `${stateHash} ${bookHash} ${entryChainHash}`;

/** The beginning of the names of the elections with reports. */
export const archiveElections = "kv-archive/";
/** Maximum time between two reports. */
export const archiveReportMs = 10_000;

/** Any client can write a report, and a `Date` rejects a later time. */
const wallTime = v.pipe(natural, v.maxValue(8e15));

export const archiveReportJson = v.object({
  /** A restored cluster has the reports about the old one. */
  clusterId: v.string(),
  location: v.string(),
  /** The time of the report in the log of `default`, so that its age depends on no wall clock. */
  logMs: natural,
  lagMs: natural,
  /** Why the archiver cannot work. */
  problem: v.nullable(v.string()),
  /** For how long `problem` has lasted. */
  problemMs: v.exactOptional(natural),
  /** The store has confirmed no restorable state of the cluster. `lagMs` is then very large. */
  isEmpty: v.exactOptional(v.boolean()),
  /** The last time within `--keep` that cannot be restored, in milliseconds since 1970. An open gap has not ended at `toMs`. */
  gap: v.exactOptional(
    v.object({
      keyspace: v.string(),
      fromMs: wallTime,
      toMs: wallTime,
      isOpen: v.exactOptional(v.boolean()),
    }),
  ),
});
export type ArchiveReport = ValueOf<typeof archiveReportJson>;
