/**
 * # Managing keyspaces
 *
 * Any node executes the requests of an operator. It decides on the newest catalog, and writes the result through group 0:
 *
 *     request ─► `decisions.ts` ─► `placement.ts` ─► catalog ─► the nodes make, move and delete replicas
 *                                                       │                          │ reports
 *     answer  ◄─ `catalog-views.ts` ◄───────────────────┘                          │
 *             ◄─ `shard-survey.ts`, `health.ts` ◄──────────────────────────────────┘
 *
 * Self-repair makes its decisions in the same way, on the leader of group 0 (`self-repair.ts`).
 *
 * No process accompanies a move, so it continues if the command or this node ends. A command only watches it (`progress.ts`).
 */

import { unknownKeyspace } from "../../api/operations/keyspace-request.ts";
import { delay } from "../../base/delay.ts";
import { must } from "../../base/assert.ts";
import { memberOf } from "../../raft/configuration.ts";
import type { NodeId } from "../../raft/entry.ts";
import { leftBehind } from "../../replica/requests/failures.ts";
import type { FormedReplica } from "../../replica/requests/status.ts";
import type { CatalogAnswer } from "../../replica/shards/catalog-access.ts";
import { replicasReportIn, type ReplicasReport } from "../../replica/shards/replica-report.ts";
import { hasLostMajority, type Catalog, type Keyspace } from "../../state/catalog/catalog.ts";
import { isActive } from "../../state/features/known-features.ts";
import type { MemberRemoval, MembersAnswer } from "../../store/cluster.ts";
import { notApplied, type Failure, type Result } from "../../store/failure.ts";
import type {
  KeyspaceDetails,
  KeyspaceHealth,
  KeyspaceInfo,
  KeyspaceOverview,
  KeyspacePort,
  KeyspaceSettings,
  MovePlan,
  MoveSelection,
  PendingMoves,
  RepairState,
  ShardSettings,
} from "../../store/keyspaces.ts";
import type { KnownToken, TokenTable } from "../../api/access/token-table.ts";
import { keyspaceInfo, keyspaceNamed, movesBetween } from "./placement/catalog-views.ts";
import { withMovesCancelled } from "./placement/cancelling.ts";
import { deletionWarning, keptCopiesText } from "./health/copies.ts";
import {
  deletedKeyspacesText,
  keyspacesOn,
  lackText,
  lossWithout,
  removalObstacle,
  replacementObstacle,
  withDeletion,
  withDrain,
  withDrainState,
  withMaintenance,
  withNewKeyspace,
  withoutFormerMembers,
  withReplacementState,
  withSettings,
} from "./placement/decisions.ts";
import type { ClusterSurvey } from "./health/default-survey.ts";
import { findingLines } from "./health/finding-lines.ts";
import { findingsIn } from "./health/findings.ts";
import { ClusterHealth, wakingText, type ClusterHealthOptions } from "./health/health.ts";
import { nodesAre } from "./placement/phrases.ts";
import { leastCrowded, withReplicasBalanced, type Topology } from "./placement/placement.ts";
import { SelfRepair } from "./repair/self-repair.ts";
import {
  keyspaceDetails,
  pendingLeaders,
  pendingMoves,
  type ShardSurvey,
} from "./health/shard-survey.ts";
import { nodeIn, topologyOf, withSpace, type TopologySources } from "./placement/topology.ts";
import { moveVotes } from "./repair/vote-moves.ts";
import type { ReplicasOptions, KeptReplica } from "../../replica/shards/replicas.ts";

export interface ClusterKeyspacesOptions
  extends
    Pick<ClusterHealthOptions, "upkeep" | "certificateWarning">,
    Pick<TopologySources, "self" | "zone" | "network">,
    Pick<ReplicasOptions<KeptReplica>, "catalog" | "clock" | "cluster" | "fatal" | "warn"> {
  /** Called if `cluster` has no node. Resolves to null when it has one, or to the reason why it has none. */
  readonly whenMember: () => Promise<Failure | null>;
  readonly ownReport: () => ReplicasReport;
  /** Warnings about this node alone, such as the shards that a standby lacks. Default: there are none. */
  readonly ownWarnings?: () => string[];
  /** Default: the cluster has no tokens. */
  readonly tokens?: Pick<TokenTable, "all">;
  /** Default: the cluster has no archives. */
  readonly archives?: () => readonly {
    readonly location: string;
    readonly isWarning: boolean;
    readonly text: string;
    readonly lossText: string;
  }[];
}

/** The longest wait for a new keyspace's leader, for the end of a deleted one, or for votes to move. Commands wait twice as long for an answer. */
const outcomeMs = 5_000;
const checkEveryMs = 20;
/** A connected node that misses one question keeps its last report for this long. */
const reportMs = 3_000;

type Decision = (newest: Catalog, topology: Topology) => CatalogAnswer;
/** The catalog on which a decision was made, and its result. */
type Planned = Result<{ readonly before: Catalog; readonly catalog: Catalog }>;

const listed = <Info extends KeyspaceInfo>(all: readonly Info[]): Info[] =>
  all.filter(({ state }) => state !== "deleted").sort((a, b) => (a.name < b.name ? -1 : 1));

const namedTokensMax = 8;

function tokensText(tokens: readonly KnownToken[]): string[] {
  if (tokens.length === 0) return [];
  const named = tokens.slice(0, namedTokensMax).map(({ id, stored }) => `${id} "${stored.name}"`);
  if (tokens.length > named.length) named.push(`and ${tokens.length - named.length} more`);
  return [
    `these tokens keep their rights for a restore of the keyspace, and get none in a new keyspace of this name: ${named.join(", ")}`,
  ];
}

export class ClusterKeyspaces implements KeyspacePort {
  readonly #options: ClusterKeyspacesOptions;
  readonly checks: ClusterHealth;
  readonly selfRepair: SelfRepair;

  constructor(options: ClusterKeyspacesOptions) {
    this.#options = options;
    this.selfRepair = new SelfRepair({
      ...options,
      topology: () => this.topology(),
      survey: () => this.#clusterSurvey(),
    });
    this.checks = new ClusterHealth({
      self: options.self,
      clock: options.clock,
      survey: () => (options.cluster() === null ? null : this.#clusterSurvey()),
      ownWarnings: () => options.ownWarnings?.() ?? [],
      isFailing: () => options.cluster()?.replica.info.isFailing === true,
      isWaking: () => options.cluster()?.replica.conditions.isWaking === true,
      sickNodes: () => options.cluster()?.replica.conditions.reported ?? [],
      isSilent: (id) => options.cluster()?.replica.silentMembers.has(id) === true,
      archives: options.archives,
      upkeep: options.upkeep,
      certificateWarning: options.certificateWarning,
      repairFindings: (survey) => this.selfRepair.findingsIn(survey),
    });
  }

  /** Call it only on a member of a formed cluster. */
  topology(): Topology {
    const { replica, clusterId } = this.#cluster;
    const configuration = replica.configurations.committed;
    const countsAsDown = (id: NodeId): boolean =>
      replica.conditions.hasStalled(id) || replica.silentMembers.has(id);
    return topologyOf({
      ...this.#options,
      countsAsDown,
      clusterId,
      configuration,
      catalog: this.#catalog,
    });
  }

  async list(): Promise<Result<{ readonly keyspaces: readonly KeyspaceInfo[] }>> {
    const failure = await this.#refresh();
    if (failure !== null) return failure;
    return {
      ok: true,
      keyspaces: listed(this.#catalog.keyspaces.map((each) => this.#infoOf(each))),
    };
  }

  async show(name: string): Promise<Result<KeyspaceDetails>> {
    const failure = await this.#refresh();
    if (failure !== null) return failure;
    const survey = this.checks.shown(await this.survey());
    const keyspace = keyspaceNamed(survey.catalog, survey.topology, name);
    if (keyspace === undefined) return unknownKeyspace(name);
    return { ok: true, ...keyspaceDetails(survey, keyspace) };
  }

  async overview(): Promise<Result<KeyspaceOverview>> {
    const failure = await this.#whenMember();
    if (failure !== null) return failure;
    // Without keyspaces, the other nodes have nothing to report.
    const survey = this.#hasFeature
      ? await this.survey()
      : { catalog: this.#catalog, topology: this.topology(), reports: new Map() };
    const { catalog, topology } = survey;
    const { self } = this.#options;
    const shown = this.checks.shown(survey);
    const { waits, notes } = this.selfRepair.findingsIn(this.#withDefault(survey));
    return {
      ok: true,
      keyspaces: listed(catalog.keyspaces.map((each) => keyspaceDetails(shown, each))),
      nodes: topology.nodes.map(({ id, zone, isUp, isDrained }) => ({ id, zone, isUp, isDrained })),
      moves: pendingMoves(shown),
      ...(this.#hasFeature && this.checks.isBlind(survey)
        ? { problems: [], warnings: [wakingText(self)] }
        : findingLines([...findingsIn(shown, self), ...waits])),
      ...(notes.length > 0 && { notes }),
    };
  }

  async create(
    name: string,
    settings: KeyspaceSettings & ShardSettings,
  ): Promise<Result<KeyspaceInfo>> {
    const planned = await this.#place((newest, topology) => {
      const { features = [] } = this.#cluster.replica.configurations.committed;
      const wallMs = this.#options.clock.wallMs();
      const lastToken = this.#tokensOf(name).at(-1)?.place;
      return withNewKeyspace(newest, topology, { ...settings, name, features, wallMs, lastToken });
    });
    return planned.ok ? this.#after("forming", this.#named(planned.catalog, name)) : planned;
  }

  /** The tokens with rights in the keyspace of this name, the oldest first. */
  #tokensOf(name: string): KnownToken[] {
    const { catalog, tokens } = this.#options;
    const former = catalog.table.lastFormerToken(name);
    return [...(tokens?.all ?? [])]
      .filter((token) => token.place > former && token.names(name))
      .sort((a, b) => a.place - b.place);
  }

  async set(name: string, settings: KeyspaceSettings): Promise<Result<KeyspaceInfo>> {
    const asked = { ...settings, name };
    const planned = await this.#place((newest, topology) => withSettings(newest, topology, asked));
    return planned.ok ? { ok: true, ...this.#infoOf(this.#named(planned.catalog, name)) } : planned;
  }

  async remove(name: string): Promise<Result<KeyspaceInfo>> {
    const planned = await this.#plan((newest, topology) => withDeletion(newest, topology, name));
    if (!planned.ok) return planned;
    const keyspace = this.#named(planned.before, name);
    // An archive gets no further entry of the keyspace, so its lag at this moment counts.
    const losses = (this.#options.archives?.() ?? []).map(({ lossText }) => lossText);
    const info = await this.#after("deleting", { ...keyspace, isDeleted: true });
    if (!info.ok) return info;
    const ofRemoved =
      this.#cluster.replica.configurations.committed.retired.length === 0
        ? null
        : deletionWarning({ ...(await this.survey()), catalog: planned.before }, keyspace);
    const warnings = [ofRemoved ?? [], losses, tokensText(this.#tokensOf(name))].flat();
    return warnings.length === 0 ? info : { ...info, warning: warnings.join("; ") };
  }

  async rebalance(isDryRun: boolean, movesVotes = false): Promise<Result<MovePlan>> {
    const endMs = this.#options.clock.monotonicMs() + outcomeMs;
    let plan: MovePlan = { moves: [], notes: [] };
    const planned = await this.#place((newest, topology) => {
      const { catalog, lacking } = withReplicasBalanced(newest, topology);
      const down = topology.nodes.filter(({ isUp }) => !isUp).map(({ id }) => id);
      const isLeftOut = down.length > 0 && newest.shards.length > 0;
      const notes = [
        ...(isLeftOut
          ? [`${nodesAre(down, "down")}; shards with a replica there stay in place`]
          : []),
        ...lacking.map((keyspace) => lackText(catalog, topology, keyspace)),
      ];
      plan = { moves: movesBetween(newest, catalog), notes };
      return { ok: true, catalog: isDryRun ? newest : catalog };
    });
    if (!planned.ok) return planned;
    if (!movesVotes) return { ok: true, ...plan };
    const { clock } = this.#options;
    const { replica } = this.#cluster;
    const votes = await moveVotes(await this.#clusterSurvey(), { replica, clock, endMs, isDryRun });
    return {
      ok: true,
      moves: [...votes.moves, ...plan.moves],
      notes: [...plan.notes, ...votes.notes],
    };
  }

  async drain(id: NodeId, isDrained: boolean): Promise<Result<MovePlan>> {
    const planned = await this.#place((newest, topology) => {
      const decided = withDrain(newest, topology, { id, isDrained });
      // A record would enable the feature `keyspaces`, which needs all members to be running.
      return decided.ok && !this.#hasFeature ? { ok: true, catalog: newest } : decided;
    });
    if (!planned.ok) return planned;
    const notes = isDrained ? this.#notesOfDrain(id) : [];
    return { ok: true, moves: movesBetween(planned.before, planned.catalog), notes };
  }

  #notesOfDrain(id: NodeId): string[] {
    if (!this.#hasFeature) return ["the cluster has no keyspaces, so nothing was changed"];
    const { committed } = this.#cluster.replica.configurations;
    if (memberOf(committed, id)?.role === "learner") return [];
    const staying = this.topology().nodes.filter(
      (node) => node.id !== id && node.isUp && !node.isDrained,
    );
    const withRole = (role: string) =>
      staying.filter((node) => memberOf(committed, node.id)?.role === role);
    const voters = withRole("voter").length;
    // An even number of voters survives no more failures than the odd number below it.
    if (voters >= 3 && voters % 2 === 1)
      return [
        `node ${id} also votes for the keyspace default, which keeps ${voters} running voters after kv member remove ${id}`,
      ];
    const learner = leastCrowded(withRole("learner"), withRole("voter"));
    const step = learner ? `run kv member promote ${learner.id}` : "add and promote another node";
    return [`node ${id} also votes for the keyspace default; before you remove it, ${step}`];
  }

  /** Call it only on a member of a formed cluster. */
  drainedNodes(): NodeId[] {
    return this.topology().nodes.flatMap(({ id, isDrained }) => (isDrained ? [id] : []));
  }

  async moves(): Promise<Result<PendingMoves>> {
    const failure = await this.#refresh();
    if (failure !== null) return failure;
    const survey = await this.survey();
    return {
      ok: true,
      moves: pendingMoves(this.checks.shown(survey)),
      leaders: pendingLeaders(survey),
    };
  }

  async cancelMoves(selection: MoveSelection): Promise<Result<MovePlan>> {
    let notes: readonly string[] = [];
    const planned = await this.#plan((newest, topology) => {
      const decided = withMovesCancelled(newest, topology, selection);
      if (decided.ok) notes = decided.notes;
      return decided;
    });
    if (!planned.ok) return planned;
    return { ok: true, moves: movesBetween(planned.before, planned.catalog), notes };
  }

  async repair(): Promise<Result<RepairState>> {
    if (this.#options.cluster()?.replica.info.isLeftBehind) return leftBehind;
    return (await this.#whenMember()) ?? { ok: true, ...(await this.selfRepair.state()) };
  }

  async setRepair(repairAfterMs: number | null): Promise<Result<RepairState>> {
    const planned = await this.#plan((newest) => ({
      ok: true,
      catalog: { ...newest, head: { ...newest.head, repairAfterMs } },
    }));
    return planned.ok ? this.repair() : planned;
  }

  async setMaintenance(
    id: NodeId,
    isInMaintenance: boolean,
    evictsLeaders?: boolean,
  ): Promise<Result<RepairState>> {
    const planned = await this.#plan((newest, topology) =>
      withMaintenance(newest, topology, { id, isInMaintenance, evictsLeaders }),
    );
    return planned.ok ? this.repair() : planned;
  }

  async health(): Promise<Result<KeyspaceHealth>> {
    return (await this.checks.check()).health;
  }

  async #clusterSurvey(): Promise<ClusterSurvey> {
    return this.#withDefault(await this.survey());
  }

  #withDefault(shards: ShardSurvey): ClusterSurvey {
    return {
      shards,
      configuration: this.#cluster.replica.configurations.committed,
      isWiped: (id) => this.#cluster.replica.isWiped(id),
    };
  }

  /**
   * Calls `replace` unless a shard would lose its majority with the member's directory. That directory counts as drained from the
   * check on, so that no plan puts a replica there.
   */
  async replaceMember(id: NodeId, replace: () => Promise<MembersAnswer>): Promise<MembersAnswer> {
    if (this.#options.cluster() === null) return replace();
    const failure = await this.#refresh();
    if (failure !== null) return notApplied(failure);
    const marked = (catalog: Catalog, incarnation: string | undefined): CatalogAnswer => {
      const node = this.#hasFeature ? nodeIn(this.topology(), id) : undefined;
      return {
        ok: true,
        catalog: node ? withReplacementState(catalog, node, incarnation) : catalog,
      };
    };
    // A member that has not started has no directory, and its successor has the same empty incarnation.
    const ending =
      memberOf(this.#cluster.replica.configurations.committed, id)?.incarnation || undefined;
    const obstacle = () => replacementObstacle(this.#catalog, this.topology(), id);
    const answer = await this.#checked(obstacle, (newest) => marked(newest, ending), replace);
    if (!answer.ok && answer.outcome !== "unknown" && this.#hasFeature)
      await this.#plan((newest) => marked(newest, undefined));
    return answer;
  }

  /** Calls `change` if there is no obstacle. The check and `decision` are one plan. */
  async #checked(
    obstacle: () => Failure | null,
    decision: Decision,
    change: () => Promise<MembersAnswer>,
  ): Promise<MembersAnswer> {
    const checked = await this.#plan(
      (newest, topology) => obstacle() ?? decision(newest, topology),
    );
    // If group 0 takes no writes, as with a full disk, it takes no plan either, and the change may be the remedy.
    if (!checked.ok && ["conflict", "overloaded"].includes(checked.code)) return checked;
    const failure = checked.ok ? null : obstacle();
    return failure === null ? change() : notApplied(failure);
  }

  /**
   * Calls `remove` unless the member has replicas. The member counts as drained from the check on, so that no plan puts a replica
   * there. Afterwards it wants other nodes for the replicas that a forced removal has lost. If that fails, `health` asks for a rebalance.
   */
  async removeMember(
    { id, isForced = false }: MemberRemoval,
    remove: () => Promise<MembersAnswer>,
  ): Promise<MembersAnswer> {
    if (this.#options.cluster() === null) return remove();
    const failure = await this.#refresh();
    if (failure !== null) return notApplied(failure);
    const wasDrained = nodeIn(this.topology(), id)?.isDrained ?? true;
    const kept = await this.#keptCopiesOn(id);
    const losses = [lossWithout(this.#catalog, this.topology(), id), kept].filter(
      (text) => text !== null,
    );
    const ofDeleted = deletedKeyspacesText(this.#catalog, this.topology(), id);
    const answer = await this.#checked(
      () => {
        const obstacle = this.#removalObstacle(id, isForced);
        return obstacle && kept ? { ...obstacle, detail: `${obstacle.detail}; ${kept}` } : obstacle;
      },
      (newest) => this.#marked(newest, id, true),
      remove,
    );
    if (answer.ok && id !== this.#options.self && this.#hasFeature) {
      await this.#place((newest, topology) => ({
        ok: true,
        catalog: withoutFormerMembers(newest, topology),
      }));
    }
    if (!answer.ok && answer.outcome !== "unknown" && !wasDrained && this.#hasFeature)
      await this.#plan((newest) => this.#marked(newest, id, false));
    const advice = `stop node ${id} if it still runs, and keep its directories group-1 and above`;
    const warnings = [...losses, losses.length > 0 ? advice : null, ofDeleted].filter(
      (text) => text !== null,
    );
    return answer.ok && warnings.length > 0 ? { ...answer, warning: warnings.join("; ") } : answer;
  }

  /** Asks the nodes only if a shard is lost or missing. */
  async #keptCopiesOn(id: NodeId): Promise<string | null> {
    const { clusterId } = this.#cluster;
    const needsRestore = this.#catalog.shards.some(
      (shard) => !shard.isDeleted && (shard.clusterId !== clusterId || hasLostMajority(shard)),
    );
    return needsRestore ? keptCopiesText(await this.survey(), id) : null;
  }

  /** A record would bring the feature into force, so a cluster without keyspaces gets none. */
  #marked(catalog: Catalog, id: NodeId, isDrained: boolean): CatalogAnswer {
    const node = this.#hasFeature ? nodeIn(this.topology(), id) : undefined;
    return { ok: true, catalog: node ? withDrainState(catalog, node, isDrained) : catalog };
  }

  #removalObstacle(id: NodeId, isForced: boolean): Failure | null {
    const topology = this.topology();
    if (!isForced) return removalObstacle(this.#catalog, topology, id);
    if (id !== this.#options.self || keyspacesOn(this.#catalog, topology, id).length === 0)
      return null;
    const detail = `node ${id} would stop before it has replaced its replicas; ask another node, or run kv member drain ${id}`;
    return { ok: false, code: "conflict", detail };
  }

  // ------------------------------------------------------------------ inside

  get #cluster(): FormedReplica {
    return must(this.#options.cluster(), "a member stays one");
  }

  get #catalog(): Catalog {
    return this.#options.catalog.table.current;
  }

  get #hasFeature(): boolean {
    return isActive(this.#cluster.replica.configurations.committed, "keyspaces");
  }

  #infoOf(keyspace: Keyspace): KeyspaceInfo {
    return keyspaceInfo(this.#catalog, this.#cluster, keyspace);
  }

  #named(catalog: Catalog, name: string): Keyspace {
    return must(keyspaceNamed(catalog, this.#cluster, name), "the decision has found the keyspace");
  }

  async #whenMember(): Promise<Failure | null> {
    const { cluster, whenMember } = this.#options;
    return cluster() === null ? whenMember() : null;
  }

  async #refresh(): Promise<Failure | null> {
    const answer = (await this.#whenMember()) ?? (await this.#options.catalog.newest());
    return answer.ok ? null : answer;
  }

  async #plan(decide: Decision): Promise<Planned> {
    const failure = await this.#whenMember();
    if (failure !== null) return notApplied(failure);
    let before = this.#catalog;
    const answer = await this.#options.catalog.plan((newest) => {
      before = newest;
      return decide(newest, this.topology());
    });
    return answer.ok ? { ...answer, before } : answer;
  }

  /** Makes a plan that places replicas, so it asks the nodes for their free space first. */
  async #place(decide: Decision): Promise<Planned> {
    const failure = await this.#whenMember();
    if (failure !== null) return notApplied(failure);
    const { reports } = await this.survey();
    return this.#plan((newest, topology) => decide(newest, withSpace(topology, reports)));
  }

  /** Waits until the keyspace has left the state, for at most `outcomeMs`. */
  async #after(state: KeyspaceInfo["state"], keyspace: Keyspace): Promise<Result<KeyspaceInfo>> {
    const { clock } = this.#options;
    const endMs = clock.monotonicMs() + outcomeMs;
    for (;;) {
      const now = this.#catalog.keyspaces.find(({ id }) => id === keyspace.id);
      const info = this.#infoOf(now ?? { ...keyspace, isDeleted: true });
      if (info.state !== state || clock.monotonicMs() >= endMs) return { ok: true, ...info };
      await delay(clock, checkEveryMs);
    }
  }

  /** Asks all nodes for their replicas. Call it only on a member of a formed cluster. */
  async survey(): Promise<ShardSurvey> {
    const { ownReport, self } = this.#options;
    const received = await this.#cluster.replica.reports.collectNew();
    const topology = this.topology();
    const reports = new Map(this.#cluster.replica.info.hasStalled ? [] : [[self, ownReport()]]);
    for (const [id, { body, ageMs }] of received) {
      if (nodeIn(topology, id)?.isUp && ageMs <= reportMs) reports.set(id, replicasReportIn(body));
    }
    const lastRemoved = this.#cluster.replica.configurations.committed.retired.at(-1);
    return { catalog: this.#catalog, topology: withSpace(topology, reports), reports, lastRemoved };
  }
}
