/** The part of a node in an archive: the state that an archiver asks for, and the lags that archivers have reported. */

import type { Clock } from "../../ports.ts";
import { shaped } from "../../protocol/peer-json.ts";
import type { Replica } from "../../replica/loop/replica.ts";
import { keyspaceNames } from "../../state/catalog/catalog.ts";
import type { CatalogTable } from "../../state/catalog/catalog-table.ts";
import {
  archiveElections,
  archiveReportJson,
  archiveReportMs,
  hashesText,
  type ArchiveReport,
  type SourceState,
} from "../../store/archive.ts";
import { storedReports } from "./stored-reports.ts";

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
  /** The archive has every write that is older. */
  readonly lagMs: number;
  /** For how long the archiver has failed at some of its work. */
  readonly problemMs: number;
  readonly gap: ArchiveReport["gap"] | null;
  readonly isWarning: boolean;
  /** A sentence for `kv health`. */
  readonly text: string;
  /** A sentence for the deletion of a keyspace: the writes that no restore brings back. */
  readonly lossText: string;
}

const archivesMax = 16;
/** An archiver whose report is older counts as stopped. */
const silentMs = 2.5 * archiveReportMs;
const warningMs = 60_000;
/** A shorter problem may be one failed request. */
const lastingMs = 15_000;
/** The least lag of an archive that has no state of the cluster, so that every alert on the lag fires. */
const emptyLagMs = 365 * 86_400_000;

/** A cluster without an archive gets the archives of the cluster from which it was restored, recovered or promoted. */
export function archiveLagsOf(
  { machine, logTime }: ReadReplica,
  clusterId: string | null,
): ArchiveLag[] {
  const own = new Map<string, ArchiveLag>();
  const inherited = new Map<string, ArchiveLag>();
  for (const { json } of storedReports(machine, archiveElections)) {
    const report = shaped(archiveReportJson, json);
    if (report === null || clusterId === null) continue;
    if (report.clusterId === clusterId)
      own.set(report.location, lagOf(report, logTime.ms - report.logMs));
    else inherited.set(report.location, inheritedLagOf(report));
  }
  return [...(own.size > 0 ? own : inherited).values()].slice(0, archivesMax);
}

/** `ageMs` is the time since the report. It adds to the lag, because the archiver may have stored nothing since then. */
export function lagOf(report: ArchiveReport, ageMs: number): ArchiveLag {
  const { location, problem, isEmpty = false, gap = null } = report;
  const isSilent = ageMs > silentMs;
  const lagMs = Math.max(report.lagMs + Math.max(0, ageMs), isEmpty ? emptyLagMs : 0);
  const problemMs = problem === null ? 0 : (report.problemMs ?? 0);
  const state = `the archive ${location} ${isEmpty ? "has nothing to restore" : `is up to ${lagText(lagMs)} behind`}`;
  const cause = isSilent
    ? silenceText(problem)
    : (problem ?? (isEmpty ? "its first base is not stored yet" : null));
  const text = `${state}${cause === null ? "" : `: ${cause}`}${gap === null ? "" : `; ${gapText(gap)}`}`;
  const isWarning = isSilent || lagMs > warningMs || problemMs >= lastingMs;
  const lossText = `${state}, so it ${isEmpty ? "lacks the keyspace" : "may lack the writes of that time"}`;
  return { location, lagMs, problemMs, gap, isWarning, text, lossText };
}

function inheritedLagOf({ location }: ArchiveReport): ArchiveLag {
  const state = `this cluster has no archive: ${location} belongs to the cluster that it was made from`;
  return {
    location,
    lagMs: emptyLagMs,
    problemMs: 0,
    gap: null,
    isWarning: true,
    text: `${state}; start kv archive run with another location, or end this warning with kv archive forget LOCATION`,
    lossText: state,
  };
}

/** Rounds up. */
function lagText(ms: number): string {
  const minutes = Math.ceil(ms / 60_000);
  if (minutes <= 1) return `${Math.ceil(ms / 1_000)} s`;
  return minutes <= 120 ? `${minutes} min` : `${Math.ceil(minutes / 60)} h`;
}

function silenceText(problem: string | null): string {
  const last = problem === null ? "" : ` (its last problem: ${problem})`;
  return `its archiver does not report${last}; start kv archive run, or check its log, its --endpoints and its token, or end this warning with kv archive forget LOCATION`;
}

function gapText({ keyspace, fromMs, toMs, isOpen }: NonNullable<ArchiveReport["gap"]>): string {
  const [from, to] = [fromMs, toMs].map((ms) => new Date(ms).toISOString());
  if (isOpen === true) return `keyspace ${keyspace} has a gap since ${from}`;
  return `its last gap is in keyspace ${keyspace}, from ${from} to ${to}`;
}
