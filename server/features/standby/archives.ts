/** The part of a node in an archive: the state that an archiver asks for, and the lags that archivers have reported. */

import { decodeJson } from "../../base/json.ts";
import type { Clock } from "../../ports.ts";
import { shaped } from "../../protocol/peer-json.ts";
import type { Replica } from "../../replica/loop/replica.ts";
import { keyspaceNames } from "../../state/catalog/catalog.ts";
import type { CatalogTable } from "../../state/catalog/catalog-table.ts";
import { prefixRange } from "../../state/commands/key-range.ts";
import { queuePrefix } from "../../state/keys/hidden-rows.ts";
import {
  archiveElections,
  archiveReportJson,
  archiveReportMs,
  hashesText,
  type ArchiveReport,
  type SourceState,
} from "../../store/archive.ts";
import { renderTime } from "../../store/format/time-text.ts";

type ReadReplica = Pick<Replica, "machine" | "logTime">;

/** `catalog` is null for a shard. */
export function sourceStateOf(
  { machine, logTime }: ReadReplica,
  catalog: CatalogTable | null,
  { clusterId, clock }: { readonly clusterId: string | null; readonly clock: Clock },
): SourceState {
  const found =
    catalog === null
      ? []
      : keyspaceNames(catalog.current).flatMap((name) => catalog.find(name) ?? []);
  const keyspaces = found
    .filter(({ shards }) =>
      shards.some((shard) => shard.clusterId === clusterId && shard.founders !== null),
    )
    .map(({ keyspace, shards }) => {
      const { isDeleted: _, ...settings } = keyspace;
      return { settings, groups: shards.map(({ group }) => group) };
    });
  return {
    term: machine.applied.appliedTerm,
    hashes: hashesText(machine.digest()),
    logMs: logTime.ms,
    wallMs: Math.max(0, Math.round(clock.wallMs())),
    keyspaces,
  };
}

export interface ArchiveLag {
  readonly location: string;
  readonly lagMs: number;
  readonly isWarning: boolean;
  /** A sentence for `kv health`. */
  readonly text: string;
}

const archivesMax = 16;
const reportBytesMax = 8 << 10;
/** An archiver whose report is older counts as stopped. */
const silentMs = 2.5 * archiveReportMs;
const warningMs = 60_000;

const reportRows = prefixRange(queuePrefix(`election/${archiveElections}`).slice(0, -1));

export function archiveLagsOf(
  { machine, logTime }: ReadReplica,
  clusterId: string | null,
): ArchiveLag[] {
  const lags = new Map<string, ArchiveLag>();
  machine.readRows((rows) => {
    let count = 0;
    for (const { value } of rows.scan(reportRows, { reverse: false, keysOnly: false })) {
      if (++count > 4 * archivesMax || lags.size === archivesMax) break;
      const report =
        value.length > reportBytesMax ? null : shaped(archiveReportJson, decodeJson(value));
      if (report?.clusterId === clusterId)
        lags.set(report.location, lagOf(report, logTime.ms - report.logMs));
    }
  });
  return [...lags.values()];
}

/** `ageMs` is the time since the report. */
export function lagOf(
  { location, lagMs: reportedMs, problem }: ArchiveReport,
  ageMs: number,
): ArchiveLag {
  const isSilent = ageMs > silentMs;
  const lagMs = reportedMs + (isSilent ? ageMs : 0);
  // Whole minutes, so that all nodes say the same.
  const lag = isSilent ? `up to ${Math.ceil(lagMs / 60_000)} min` : renderTime(lagMs);
  const cause = isSilent
    ? "its archiver does not report; start kv archive run, or end this warning with kv archive forget"
    : problem;
  const text = `the archive ${location} is ${lag} behind${cause === null ? "" : `: ${cause}`}`;
  return { location, lagMs, isWarning: isSilent || lagMs > warningMs, text };
}
