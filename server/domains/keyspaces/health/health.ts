/**
 * # The health of a cluster
 *
 * Every node reports each of its replicas in the same form, also that of `default`. Everything else follows from these reports:
 *
 *     replica-report.ts ─► surveys ─► findings.ts ─► /v1/health, kv health, console
 *                                                      │            └───────► kv_finding ─► alerts, dashboard
 *                                                      ├─► stop-safety.ts ──► /safez
 *                                                      ├─► member-readiness.ts ──► /memberz
 *                                                      └─► repair-plan.ts ──► repair-findings.ts ─► the same as findings.ts
 *
 * A check needs no leader, only connections. So it also explains a cluster that has lost its majority.
 */

import type { Clock } from "../../../ports.ts";
import type { NodeId } from "../../../raft/entry.ts";
import type { Sickness } from "../../../replica/condition/sickness.ts";
import type { ReplicasReport } from "../../../replica/shards/replica-report.ts";
import type { Result } from "../../../store/failure.ts";
import type { FailureDomain, KeyspaceHealth } from "../../../store/keyspaces.ts";
import { backupFindings } from "./backup-findings.ts";
import { clockFindings, logLeadNotes } from "./clock-findings.ts";
import { defaultSurvey, withAssumedReports, type ClusterSurvey } from "./default-survey.ts";
import { downLines, findingLines, identifiedLines } from "./finding-lines.ts";
import {
  absenceFindings,
  findingsIn,
  sicknessFindings,
  silenceFinding,
  type Finding,
} from "./findings.ts";
import { laggingNodes, MemberReadiness } from "./member-readiness.ts";
import type { ShardSurvey } from "./shard-survey.ts";
import { fragileShards, inodeObstacleOf, stopObstacleOf, stoppableNodes } from "./stop-safety.ts";
import { upkeepWarning } from "./upkeep-findings.ts";
import { workNotes } from "./work-notes.ts";

export interface RepairFindings {
  readonly waits: readonly Finding[];
  readonly notes: readonly string[];
}

export interface ClusterHealthOptions {
  readonly self: NodeId;
  readonly clock: Pick<Clock, "monotonicMs">;
  /** Asks all nodes. Null until the cluster has formed, and on a standby. */
  readonly survey: () => Promise<ClusterSurvey> | null;
  /** Warnings about this node alone, such as the shards that a standby lacks. */
  readonly ownWarnings: () => readonly string[];
  /** Whether a sickness keeps this node from following the catalog. Then it judges neither shards nor repairs. */
  readonly isFailing?: () => boolean;
  /** Whether this node has just been paused. Then it cannot tell which nodes are down. */
  readonly isWaking?: () => boolean;
  /** Default: no node is sick. */
  readonly sickNodes?: () => Iterable<readonly [NodeId, Sickness]>;
  /** Whether a connected member sends nothing. Default: false. */
  readonly isSilent?: (id: NodeId) => boolean;
  /** The lag of each archive, as a warning or a note. Default: there are no archives. */
  readonly archives?:
    | (() => readonly {
        readonly location: string;
        readonly isWarning: boolean;
        readonly text: string;
      }[])
    | undefined;
  /** The findings about tokens and standbys. Default: there are none. */
  readonly upkeep?: ((reports: readonly ReplicasReport[]) => readonly Finding[]) | undefined;
  /** The warning about the certificate of this node, which counts if there is no survey. Default: null. */
  readonly certificateWarning?: (() => string | null) | undefined;
  readonly repairFindings: (survey: ClusterSurvey) => RepairFindings;
}

interface HealthCheck {
  readonly findings: readonly Finding[];
  /** The findings as sentences, and the warnings about this node. */
  readonly health: KeyspaceHealth & { readonly ok: true };
  /** The number of shards that the stop of one node could leave without a majority. */
  readonly fragileShardCount: number;
  /** Why no node may be stopped now. Null if no shard is fragile, and this node has enough inodes. */
  readonly stopObstacle: string | null;
  /** The surveys of `default` and of the other keyspaces, on which a stop may rely. Empty on a standby. */
  readonly reported: readonly ShardSurvey[];
  /** The nodes that should vote for a shard, and have no full copy of it. */
  readonly lagging: readonly NodeId[];
}

/** Rejected writes may come by the thousand, so they share findings up to this age. */
const recentMs = 1_000;

export class ClusterHealth {
  readonly #options: ClusterHealthOptions;
  readonly readiness: MemberReadiness;
  #running: Promise<HealthCheck> | null = null;
  #recent: { readonly atMs: number; readonly findings: readonly Finding[] } | null = null;

  constructor(options: ClusterHealthOptions) {
    this.#options = options;
    this.readiness = new MemberReadiness(options.self, async () => (await this.check()).lagging);
  }

  /** Concurrent calls share one check, because probes need no token and a check reads all shards. */
  check(): Promise<HealthCheck> {
    return (this.#running ??= this.#check().finally(() => (this.#running = null)));
  }

  async #check(): Promise<HealthCheck> {
    const { clock, ownWarnings, self } = this.#options;
    const survey = await this.#options.survey();
    // A node that is slow to report is no finding, because it counts as sick if it hangs. But no restart may rely on it.
    const isFailing = this.#options.isFailing?.() === true;
    const isBlind = survey !== null && this.isBlind(survey.shards);
    const { waits = [], notes: repairs = [] } =
      survey === null || isFailing || isBlind ? {} : this.#options.repairFindings(survey);
    const archives = (survey && this.#options.archives?.()) ?? [];
    const notes = [
      ...repairs,
      ...(survey === null ? [] : logLeadNotes(survey.shards)),
      ...(survey === null ? [] : trustingSurveys(survey).flatMap(workNotes)),
      ...archives.flatMap(({ isWarning, text }) => (isWarning ? [] : text)),
    ];
    const judged =
      survey === null || isBlind ? [] : trustingSurveys(survey).slice(0, isFailing ? 1 : undefined);
    const findings = [
      ...this.#memberFindings(survey),
      ...(survey === null ? [] : clockFindings(survey.shards)),
      ...judged.flatMap((each) => findingsIn(each, self)),
      ...waits,
      ...(survey === null ? [] : backupFindings(this.shown(survey.shards).reports)),
      ...this.#certificateFindings(survey),
      ...(this.#options.upkeep?.([...(survey?.shards.reports.values() ?? [])]) ?? []),
      ...archives.flatMap(({ location, isWarning, text }) =>
        isWarning ? { ...upkeepWarning("archive_behind", text), subject: location } : [],
      ),
    ];
    if (survey !== null && !isBlind && !isFailing)
      findings.push(...absenceFindings(survey.shards, findings));
    const reported =
      survey === null
        ? []
        : [defaultSurvey(survey.shards, { ...survey, trustsSilence: false }), survey.shards];
    const [ofDefault] = reported;
    const fragile = reported.flatMap((each) => fragileShards(each, self));
    const concerned = [self, ...fragile.flatMap(({ wanted }) => wanted)];
    const inodeObstacle = survey && inodeObstacleOf(survey.shards, concerned);
    const { problems, warnings } = findingLines(findings);
    this.#recent = { atMs: clock.monotonicMs(), findings };
    return {
      findings,
      health: {
        ok: true,
        problems,
        warnings: [...warnings, ...(isBlind ? [wakingText(self)] : []), ...ownWarnings()],
        ...(notes.length > 0 && { notes }),
        down: downLines(findings),
        lines: identifiedLines(findings),
      },
      fragileShardCount: fragile.length,
      stopObstacle:
        inodeObstacle ??
        (ofDefault && fragile.length > 0 ? stopObstacleOf(ofDefault, fragile.length) : null),
      reported,
      lagging: reported.flatMap(laggingNodes),
    };
  }

  #memberFindings(survey: ClusterSurvey | null): Finding[] {
    const { isSilent, self, sickNodes } = this.#options;
    const sick = sicknessFindings(sickNodes?.() ?? []);
    const others =
      survey?.shards.topology.nodes.map(({ id }) => id).filter((id) => id !== self) ?? [];
    const silent = others.filter((id) => isSilent?.(id));
    // If all of several members are silent, the fault is at this node.
    if (silent.length > 1 && silent.length === others.length) return sick;
    const unexplained = silent.filter((id) => !sick.some(({ nodes }) => nodes.includes(id)));
    return [...sick, ...unexplained.map(silenceFinding)];
  }

  #certificateFindings(survey: ClusterSurvey | null): Finding[] {
    const { self, certificateWarning } = this.#options;
    const ids = survey?.shards.topology.nodes.map(({ id }) => id) ?? [self];
    return ids.flatMap((id) => {
      const text = survey
        ? survey.shards.reports.get(id)?.certificateWarning
        : certificateWarning?.();
      return text ? upkeepWarning("certificate_expiring", text, [id]) : [];
    });
  }

  /** Whether this node has just been paused, and misses a node. Then it calls no node down. */
  isBlind({ topology, reports }: ShardSurvey): boolean {
    return this.#options.isWaking?.() === true && topology.nodes.some(({ id }) => !reports.has(id));
  }

  /** The survey as operators see it: a node is down in it only if a check would say so. */
  shown(survey: ShardSurvey): ShardSurvey {
    return withAssumedReports(survey, { trustsAll: this.isBlind(survey) });
  }

  /** Resolves to the nodes of the host or zone if they may stop together. */
  async mayStop(domain: FailureDomain): Promise<Result<{ readonly nodes: readonly NodeId[] }>> {
    return stoppableNodes((await this.check()).reported, domain);
  }

  /** The nodes whose disks stop the writes of a group. Empty if no node reports that. */
  async lowDisksOf(group: number): Promise<readonly NodeId[]> {
    const nodesIn = (findings: readonly Finding[]): readonly NodeId[] =>
      findings.find(({ cause, place }) => cause === "disk_low" && place?.shard?.group === group)
        ?.nodes ?? [];
    const { atMs = -Infinity, findings = [] } = this.#recent ?? {};
    const known = this.#options.clock.monotonicMs() - atMs < recentMs ? nodesIn(findings) : [];
    return known.length > 0 ? known : nodesIn((await this.check()).findings);
  }
}

export const wakingText = (self: NodeId): string =>
  `node ${self}: it was paused, so it cannot judge the other nodes yet; ask again, or ask another node`;

/** The survey of `default`, and the survey of all other keyspaces. A connected node counts as working. */
const trustingSurveys = (survey: ClusterSurvey): ShardSurvey[] => [
  defaultSurvey(survey.shards, { ...survey, trustsSilence: true }),
  withAssumedReports(survey.shards),
];
