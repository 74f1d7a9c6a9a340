/**
 * # Self-repair
 *
 * If `kv repair --after` is set, the cluster gives the replicas and the vote of a node that stays down to other nodes. Once a
 * second:
 *
 *   1. Every node notes which members are down, or left behind for lack of space (`absences.ts`).
 *   2. If a needed member is down, the leader of group 0 asks all nodes for their replicas, and makes a plan (`repair-plan.ts`).
 *   3. The leader writes the new places of the replicas into the catalog, as a drain does, together with its decision.
 *   4. The leader hands over a vote in `default` (`member-change.ts`).
 *
 * Nothing accompanies a repair. The moves and the promotion end by themselves, and the next leader decides from the catalog.
 * A member is never removed, so a node that returns deletes its retired replicas and is a spare node.
 */

import type { Timer } from "../../../ports.ts";
import type { NodeId } from "../../../raft/entry.ts";
import type { VoteHandover } from "../../../replica/members/member-change.ts";
import type { ClusterAnswer } from "../../../replica/members/membership.ts";
import { evictedNodes, type Catalog, type RepairDecision } from "../../../state/catalog/catalog.ts";
import type { RepairState } from "../../../store/keyspaces.ts";
import { Absences } from "./absences.ts";
import { decisionsIn, movesBetween, nodesInMaintenance } from "../placement/catalog-views.ts";
import type { ClusterSurvey } from "../health/default-survey.ts";
import { moveLine } from "../placement/move-text.ts";
import { keyspacesPhrase, nodesPhrase } from "../placement/phrases.ts";
import type { Topology } from "../placement/placement.ts";
import { repairFindings, waitLine } from "./repair-findings.ts";
import { missedNodes, planRepair, type RepairPlan } from "./repair-plan.ts";
import { nodeIn, nodesLeftBehind, withNodesDown, withSpace } from "../placement/topology.ts";
import type { KeptReplica, ReplicasOptions } from "../../../replica/shards/replicas.ts";
import type { RepairFindings } from "../health/health.ts";
import { stepText } from "../../../store/format/duration.ts";

export interface SelfRepairOptions extends Pick<
  ReplicasOptions<KeptReplica>,
  "catalog" | "clock" | "cluster" | "fatal" | "warn"
> {
  readonly topology: () => Topology;
  readonly survey: () => Promise<ClusterSurvey>;
}

const tickMs = 1_000;
/** The catalog keeps this many decisions. */
const decisionsMax = 16;

export class SelfRepair {
  readonly #options: SelfRepairOptions;
  readonly #absences = new Absences();
  /** Runs only while self-repair is on, and for one tick after each change of the catalog. */
  #ticks: Timer | null = null;
  #tickedMs = 0;
  /** As of the last survey. */
  #leftBehind: readonly NodeId[] = [];
  /** On the leader: the ticks in a row whose plan had a lagging learner. */
  #laggedTicks = 0;
  #isActing = false;
  #isStopped = false;
  /** The waits of the last tick, so that each is logged once. */
  #logged = new Set<string>();

  constructor(options: SelfRepairOptions) {
    this.#options = options;
  }

  /** Call it when the catalog has changed. It reads the catalog later. */
  follow(): void {
    if (!this.#isStopped) this.#ticks ??= this.#options.clock.every(tickMs, () => this.#tick());
  }

  stop(): void {
    this.#isStopped = true;
    this.#ticks?.cancel();
  }

  findingsIn(survey: ClusterSurvey): RepairFindings {
    const { waits } = this.#planFor(survey);
    return repairFindings(survey, { waits, wallMs: this.#options.clock.wallMs() });
  }

  async state(): Promise<RepairState> {
    const survey = await this.#options.survey();
    const { catalog, topology } = survey.shards;
    const { repairAfterMs: afterMs = null } = catalog.head;
    const decisions = decisionsIn(catalog, topology).map(({ atMs, node, text }) => ({
      atMs,
      node,
      text,
    }));
    const waits = this.#planFor(survey).waits.map(waitLine);
    const [maintenance, evicted] = [nodesInMaintenance(catalog), evictedNodes(catalog)];
    return { afterMs, maintenance, ...(evicted.length > 0 && { evicted }), waits, decisions };
  }

  #planFor(survey: ClusterSurvey): RepairPlan {
    const leaderId = this.#options.cluster()?.replica.leadership.leaderId ?? null;
    const laggedMs = this.#laggedTicks * tickMs;
    return planRepair({ ...survey, absences: this.#absences, leaderId, laggedMs });
  }

  #tick(): void {
    const { catalog, clock, cluster, fatal } = this.#options;
    const { current } = catalog.table;
    const { repairAfterMs: afterMs = null } = current.head;
    if (afterMs === null) {
      this.#ticks?.cancel();
      this.#ticks = null;
      this.#absences.clear();
      this.#forgetWaits();
      return;
    }
    const replica = cluster()?.replica;
    if (replica === undefined) return;
    // This node knows nothing about a time in which it was paused or disconnected.
    const knownMs = replica.leadership.leaderId === null ? 0 : 2 * tickMs;
    const elapsedMs = Math.min(clock.monotonicMs() - this.#tickedMs, knownMs);
    this.#tickedMs = clock.monotonicMs();
    // A healthy cluster needs no survey.
    if (replica.conditions.hasLowDisk) this.#findLeftBehind().catch(fatal);
    else this.#leftBehind = [];
    const topology = withNodesDown(this.#options.topology(), this.#leftBehind);
    this.#absences.observe(topology.nodes, { elapsedMs, afterMs });
    if (this.#isActing) return;
    const configuration = replica.configurations.committed;
    const missed = missedNodes({ shards: { catalog: current, topology }, configuration });
    if (replica.leadership.role !== "leader" || missed.length === 0) return this.#forgetWaits();
    this.#isActing = true;
    this.#act().then(() => (this.#isActing = false), fatal);
  }

  #forgetWaits(): void {
    this.#logged.clear();
    this.#laggedTicks = 0;
  }

  async #findLeftBehind(): Promise<void> {
    this.#leftBehind = nodesLeftBehind((await this.#options.survey()).shards.reports);
  }

  async #act(): Promise<void> {
    const survey = await this.#options.survey();
    if (this.#isStopped) return;
    const plan = this.#planFor(survey);
    this.#laggedTicks = plan.hasLaggingLearner ? this.#laggedTicks + 1 : 0;
    const failures = [
      plan.catalog === survey.shards.catalog ? null : await this.#moveReplicas(survey),
      plan.handover === null ? null : await this.#handOver(survey),
    ];
    const lines = [...plan.waits.map(waitLine), ...failures.filter((text) => text !== null)];
    for (const line of lines) if (!this.#logged.has(line)) this.#log(line);
    this.#logged = new Set(lines);
  }

  /** The plan for the reports of `survey`, with the connections of this moment. An operator may have changed the catalog meanwhile. */
  #planAgain(survey: ClusterSurvey, catalog: Catalog): RepairPlan {
    const now = this.#options.topology();
    const reports = new Map([...survey.shards.reports].filter(([id]) => nodeIn(now, id)?.isUp));
    return this.#planFor({
      ...survey,
      shards: { catalog, topology: withSpace(now, reports), reports },
    });
  }

  /** Resolves to the reason why the catalog was not changed, or to null. */
  async #moveReplicas(survey: ClusterSurvey): Promise<string | null> {
    let lines: string[] = [];
    const answer = await this.#options.catalog.plan((newest) => {
      const { catalog } = this.#planAgain(survey, newest);
      const moves = movesBetween(newest, catalog);
      const decisions = [...new Set(moves.flatMap(({ from }) => from))].map((node) => {
        const own = moves.filter(({ from }) => from.includes(node));
        const names = keyspacesPhrase(own.map(({ keyspace }) => keyspace));
        const targets = nodesPhrase(own.flatMap(({ to }) => to));
        return this.#decision(newest, node, `its replicas of ${names} move to ${targets}`);
      });
      lines = [...decisions.map(({ text }) => text), ...moves.map(moveLine)];
      return { ok: true, catalog: withDecisions(catalog, decisions) };
    });
    if (!answer.ok) return `the new places of the replicas were not confirmed: ${answer.detail}`;
    for (const line of lines) this.#log(line);
    return null;
  }

  /** Resolves to the reason why the vote was not handed over, or to null. */
  async #handOver(survey: ClusterSurvey): Promise<string | null> {
    const { catalog } = this.#options;
    const { current } = catalog.table;
    const { handover } = this.#planAgain(survey, current);
    if (handover === null) return null;
    const { id, to } = handover;
    const answer = await this.#askLeader(handover, survey.configuration.revision);
    if (answer === null) return null;
    if (!answer.ok)
      return `node ${id}: the handover of its vote was not confirmed: ${answer.detail}`;
    const decision = this.#decision(current, id, `node ${to} takes over its vote in default`);
    this.#log(decision.text);
    await catalog.record((newest) => ({ ok: true, catalog: withDecisions(newest, [decision]) }));
    return null;
  }

  /** Resolves to null if this node no longer leads, because the next leader decides for itself. */
  async #askLeader(change: VoteHandover, revision: number): Promise<ClusterAnswer | null> {
    const replica = this.#options.cluster()?.replica;
    if (replica?.leadership.role !== "leader") return null;
    return new Promise((done) => replica.changeCluster({ kind: "change", change, revision }, done));
  }

  #decision({ head }: Catalog, node: NodeId, action: string): RepairDecision {
    const state = this.#leftBehind.includes(node) ? "left behind" : "down";
    const text = `node ${node} was ${state} for ${stepText(head.repairAfterMs ?? 0)}, so ${action}`;
    const { clusterId } = this.#options.topology();
    return { clusterId, atMs: Math.floor(this.#options.clock.wallMs()), node, text };
  }

  #log(line: string): void {
    this.#options.warn(`self-repair: ${line}`);
  }
}

function withDecisions(catalog: Catalog, decisions: readonly RepairDecision[]): Catalog {
  if (decisions.length === 0) return catalog;
  const repairs = [...(catalog.head.repairs ?? []), ...decisions].slice(-decisionsMax);
  return { ...catalog, head: { ...catalog.head, repairs } };
}
