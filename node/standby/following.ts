/**
 * A process that runs a standby: finds the source, keeps the settings on disk, and promotes the node. A stream is in
 * `server/domains/standby/standby.ts`, and `followed-shards.ts` beside it has one for each shard.
 */

import { accessToken } from "../outbound/access-token.ts";
import { sourceCertificates } from "./source-certificates.ts";
import { counted } from "../../server/store/format/counted.ts";
import {
  formedConfiguration,
  type Formed,
  type PlannedMember,
} from "../../server/replica/members/formation.ts";
import { must, unreachable } from "../../server/base/assert.ts";
import { index } from "../../server/raft/entry.ts";
import { replicasOnNodeMax } from "../../server/domains/keyspaces/placement/placement.ts";
import { FollowedShards, keyspacesWithout } from "../../server/domains/standby/followed-shards.ts";
import { keptCopyWarning } from "../../server/domains/standby/kept-copies.ts";
import { lagWarning, progressOf, shardWarning } from "../../server/domains/standby/progress.ts";
import { Reporter, type OwnState } from "../../server/domains/standby/reporter.ts";
import { SendRate } from "../../server/domains/standby/send-rate.ts";
import { SourceClock } from "../../server/domains/standby/source-clock.ts";
import { Standby } from "../../server/domains/standby/standby.ts";
import { ReplicaDiffers } from "../../server/replica/loop/replica-comparison.ts";
import { defaultKeyspace, type Shard } from "../../server/state/catalog/catalog.ts";
import { conflict, type Failure, type Result } from "../../server/store/failure.ts";
import {
  lackOfStandby,
  notStandby,
  type Promoted,
  type SourceInfo,
  type StandbyChange,
  type StandbyInfo,
  type StandbyPort,
} from "../../server/store/standby.ts";
import type { Identity, StandbySettings } from "../../storage/directory/identity.ts";
import { DiskError } from "../../storage/disk/disk.ts";
import { reloadedToken } from "../config/client-token.ts";
import { parseEndpoints } from "../config/endpoints.ts";
import { parseRate } from "../config/follow-settings.ts";
import { isLoopback } from "../config/node-config.ts";
import type { Promotion } from "../directory/new-cluster.ts";
import type { NodeDirectory } from "../directory/node-directory.ts";
import { StartError } from "../process/exit.ts";
import { HttpSource, type FormedSource, type SourceProblem } from "./http-source.ts";
import { labelledLog } from "../process/log.ts";
import { untilTrue } from "../running/last-requests.ts";
import type { NodeContext } from "../running/node-context.ts";
import type { NodeShards } from "../shards/node-shards.ts";
import type { ReplicaKeeper } from "../running/replica-keeper.ts";

export interface FollowingOptions extends NodeContext {
  /** The keeper of `default`. If its data differs from that of the source, `failed` replaces it. */
  readonly keeper: Pick<ReplicaKeeper, "failed" | "offered">;
  readonly shards: Pick<NodeShards, "catalog" | "replicas">;
  /** Called when the source is known. Starts the node. */
  readonly formed: (source: Formed) => void;
  /** Makes this node a cluster of its own, in this process. Returns its id. */
  readonly promote: (own: PlannedMember, promotion: Promotion) => string;
}

/** Time between two attempts to reach the source for the first time. */
const retryMs = 1_000;
/** A source that does not answer within this time does not prevent a promotion. */
const silentMs = 1_000;
/** After a start, a promotion waits at most this long for the replicas to open. */
const openingMs = 5_000;

const isOff = conflict(
  "the following was ended with kv standby off; to follow again, start the node with another --data-dir",
);
const isIncomplete = conflict(
  "this node does not have all data yet: it is being copied or repaired",
);

const unexposed =
  "the source has no tokens, and this node is on a network, so it refuses requests until " +
  "the source has a token (kv token create); --open accepts requests without one";

const heldWarning = (keyspaces: readonly string[]): string =>
  `the clock of this node was ahead of its source, so the keys of ${keyspaces.join(", ")} do not expire at their dates; ` +
  "check the clock, and then run kv dates resume --keyspace NAME";

/** The entries that a source has, and its standby lacks. */
interface SourceLead {
  readonly text: string;
  /** Whether a promotion may lose writes. */
  readonly mayLose: boolean;
}

export class Following implements StandbyPort {
  readonly #options: FollowingOptions;
  readonly #source: HttpSource;
  readonly #token: () => string | null;
  #standby: Standby | null = null;
  #shards: FollowedShards | null = null;
  #reporter: Reporter | null = null;
  #isActive = false;
  readonly #pace: SendRate;
  readonly #sourceClock: SourceClock;

  constructor(options: FollowingOptions) {
    const { config, directory } = options;
    this.#options = options;
    this.#pace = new SendRate(options.clock, null);
    this.#sourceClock = new SourceClock(options.clock, (text) => options.log.warn(text));
    this.#token = reloadedToken(undefined, accessToken(), (text) => options.log.warn(text));
    this.#source = new HttpSource({
      sourceClock: this.#sourceClock,
      name: `standby-${config.nodeId}`,
      token: this.#token,
      certificates: sourceCertificates((text) => options.log.warn(text)),
      directory: () => directory()?.identity.incarnation ?? null,
      // A node that discards its data may follow any cluster.
      clusterId: () => this.clusterId,
      rateBytes: () => this.#settings?.rateBytes ?? null,
      responded: (https) => {
        const settings = this.#settings;
        const isAhead = this.#isAhead;
        if (
          settings !== null &&
          (settings.https !== https || (settings.isAhead ?? false) !== isAhead)
        )
          directory()?.saveStandby({ ...settings, https, isAhead });
      },
      refused: () => this.#close(),
      isLearned: (address) =>
        this.#standby !== null && this.#settings?.addresses.includes(address) !== true,
    });
  }

  /** After a restart, the stored result counts until the source responds. A needless hold can be ended, but a deletion is final. */
  get #isAhead(): boolean {
    const { isCompared, side } = this.#sourceClock;
    return isCompared ? side === "ahead of" : this.#settings?.isAhead === true;
  }

  /** Null if this node is not a standby. */
  get link(): Standby | null {
    return this.#standby;
  }

  /** Whether this node is a standby, or is looking for its source to become one. */
  get isActive(): boolean {
    return this.#isActive;
  }

  /** On a standby: the failure of requests that only its source can answer. Null on other nodes. */
  get failure(): Failure | null {
    if (this.#standby === null) return null;
    const { source } = this.#standby.status;
    const detail =
      `this node is a standby of ${source}: send writes and linearizable reads there, ` +
      "read here with level=local, or make this node a cluster with kv standby promote";
    return { ok: false, code: "wrong_host", detail };
  }

  /** Null if this node is not a standby. */
  get shards(): FollowedShards | null {
    return this.#shards;
  }

  /** The id of the source. Null if this node is not a standby. */
  get clusterId(): string | null {
    return this.#standby && (this.#options.directory()?.identity.clusterId ?? null);
  }

  /** The findings of `kv health`. Kept copies stay after a promotion. */
  get warnings(): string[] {
    const directory = this.#options.directory();
    const { standby, promotedFrom } = directory?.identity ?? {};
    const kept =
      (standby ?? promotedFrom) === undefined ? [] : (directory?.keptCopies.list() ?? []);
    return [...this.#streamWarnings, ...kept.map(keptCopyWarning)];
  }

  /** The findings about the followed keyspaces, `default` included. */
  get #streamWarnings(): string[] {
    if (this.#standby === null || this.#shards === null) return [];
    const progress = progressOf(this.#standby.status, this.#options.keeper.offered?.replica);
    const ofDefault = shardWarning({ ...progress, keyspace: defaultKeyspace, shard: 0 });
    const { table } = this.#options.shards.catalog;
    const unknown = (this.#settings?.keyspaces ?? []).filter(
      (name) => name !== defaultKeyspace && table.find(name) === null,
    );
    return [
      ...[ofDefault, this.#sourceClock.warning].filter((text) => text !== null),
      ...unknown.map(
        (name) => `--follow-keyspaces names ${name}, but the source has no such keyspace`,
      ),
      ...this.#shards.warnings,
    ];
  }

  get #reportedState(): OwnState {
    if (this.#standby === null || this.#shards === null) return { isPaused: true, lacks: [] };
    const progress = progressOf(this.#standby.status, this.#options.keeper.offered?.replica);
    const streams = [{ ...progress, keyspace: defaultKeyspace, shard: 0 }, ...this.#shards.infos];
    const lacks = new Set([
      ...streams.flatMap((each) => (shardWarning(each) === null ? [] : each.keyspace)),
      ...this.#shards.missing.filter((name) => this.#settings?.keyspaces?.includes(name) ?? true),
    ]);
    return {
      isPaused: this.#standby.isPaused,
      lacks: [...lacks],
    };
  }

  /** Whether a node with this directory is a standby, or should become one. */
  isWanted({ standby, clusterId, promotedFrom }: Identity): boolean {
    const { config, log } = this.#options;
    if (standby !== undefined) return true;
    if (config.follow === null) {
      for (const given of [config.followRate, config.followKeyspaces])
        if (given)
          log.warn(`${given.from} has no effect: this node is not a standby; add --follow`);
      return false;
    }
    if (promotedFrom === undefined || config.discard === clusterId) return true;
    log.warn(
      `--follow is ignored: this node was promoted and is cluster ${clusterId}; remove the flag, ` +
        `or add --discard ${clusterId} to lose all writes since the promotion for good`,
    );
    return false;
  }

  /** Finds the source if the directory is new, and starts to follow. Never rejects. */
  async begin(directory: NodeDirectory): Promise<void> {
    this.#isActive = true;
    try {
      const formed = await this.#connect(directory);
      if (formed === null) return;
      this.#options.formed(formed);
      this.#followShards(directory, formed.clusterId);
      this.#reporter = new Reporter({
        clock: this.#options.clock,
        state: () => this.#reportedState,
        addresses: () => (this.#standby ? [this.#standby.status.source, ...this.#addresses] : []),
        send: (address, state) => this.#source.report(address, state),
      });
      void this.#reporter.announce();
    } catch (error) {
      this.#options.failed(error);
    }
  }

  /** Returns the cluster of the source. Null if this node stops before a source has answered. */
  async #connect(directory: NodeDirectory): Promise<Formed | null> {
    const { follow, followKeyspaces, followRate, discard } = this.#options.config;
    const { standby, clusterId, members } = directory.identity;
    const isDiscarded = follow !== null && clusterId !== null && discard === clusterId;
    const given = follow === null ? null : parseEndpoints(follow.text, follow.from);
    const settings: StandbySettings = {
      addresses: given ?? standby?.addresses ?? [],
      rest: (isDiscarded ? null : standby?.rest) ?? null,
      https: standby?.https ?? false,
      ...(standby?.isAhead === true && { isAhead: true }),
      ...(!isDiscarded && standby?.settled && { settled: standby.settled }),
      rateBytes: followRate === null ? (standby?.rateBytes ?? null) : parseRate(followRate),
      keyspaces: followKeyspaces === null ? (standby?.keyspaces ?? null) : followKeyspaces.names,
    };
    let formed: Formed;
    if (clusterId !== null && standby === undefined && !isDiscarded)
      throw await this.#ownEntries(directory, settings.addresses);
    // The replica of a member may vote, and may have entries that were never committed.
    if (clusterId === null && directory.replicas.groups().length > 0)
      throw new StartError(
        `${this.#options.config.directory} has replicas of keyspaces from an earlier node, which may be the only copies; use another --data-dir, or move its directories group-N to another place`,
      );
    if (clusterId === null || isDiscarded) {
      const source = await this.#find(settings.addresses);
      if (source === null) return null;
      if (isDiscarded && source.clusterId === clusterId)
        throw new StartError(
          `--discard names cluster ${clusterId}, which is the source; remove the flag`,
        );
      if (isDiscarded) {
        directory.renew();
        this.#options.log.info(`the data of cluster ${clusterId} is discarded`);
      }
      formed = formedBy(source);
      const asksForTokens = source.asksForTokens || this.#token() !== null;
      const isClosed = asksForTokens || this.#wouldExpose();
      const access = isClosed ? ({ asksForTokens: true } as const) : {};
      const { https } = source;
      directory.saveFormation(formed, { standby: { ...settings, https }, ...access });
    } else {
      formed = { clusterId, members };
      directory.saveStandby(settings);
    }
    const { clock, keeper, log } = this.#options;
    this.#standby = new Standby({
      clock,
      featuresOf: this.#options.config.featuresOf,
      source: this.#source,
      running: () => keeper.offered,
      differs: (detail) => keeper.failed(new ReplicaDiffers(detail)),
      log,
      addresses: () => this.#addresses,
      pace: () => this.#sharedPace,
    });
    this.#standby.start(settings.rest);
    return formed;
  }

  /** Call it when group 0 runs. */
  #followShards(directory: NodeDirectory, clusterId: string): void {
    const { clock, failed, keeper, log, shards } = this.#options;
    const known = keeper.offered?.log.lastIndex ?? 0;
    directory.replicas.removeUnfinished();
    this.#shards = new FollowedShards({
      clock,
      clusterId,
      table: shards.catalog.table,
      replicas: shards.replicas,
      directories: directory.replicas,
      keptCopies: directory.keptCopies,
      isCatalogCurrent: () => {
        const replica = keeper.offered?.replica;
        return replica?.info.repairs === null && replica.appliedIndex >= known;
      },
      chosen: this.#settings?.keyspaces ?? null,
      shardsMax: replicasOnNodeMax,
      settledStore: {
        read: () => this.#settings?.settled ?? {},
        save: (settled) => {
          try {
            if (this.#settings !== null) directory.saveStandby({ ...this.#settings, settled });
          } catch (error) {
            // A standby must run on a full disk. Without the note, a promotion may only ask needlessly.
            if (!(error instanceof DiskError)) throw error;
          }
        },
      },
      rest: () => this.#settings?.rest ?? null,
      streamOf: (name, shard) => ({
        source: this.#source.ofShard({ ...shard, name }),
        addresses: () => this.#addressesOf(shards.catalog.table.shard(shard.group) ?? shard),
        differs: (detail) => shards.replicas.at(shard.group)?.failed(new ReplicaDiffers(detail)),
        featuresOf: this.#options.config.featuresOf,
        pace: () => this.#sharedPace,
        log: labelledLog(log, () => `keyspace ${name}, shard ${shard.number}`),
      }),
      warn: (text) => log.warn(text),
      fatal: failed,
    });
    this.#shards.follow();
  }

  /** Null while there is only one stream, which the source limits. */
  get #sharedPace(): SendRate | null {
    this.#pace.bytesPerSecond = this.#settings?.rateBytes ?? null;
    return this.#pace.bytesPerSecond !== null && this.#shards?.links.length ? this.#pace : null;
  }

  /** Whether other machines would reach the data of an open source here. */
  #wouldExpose(): boolean {
    const { httpListen, isOpen } = this.#options.config;
    if (isLoopback(httpListen.host)) return false;
    if (!isOpen) this.#options.log.warn(unexposed);
    return true;
  }

  /** Why a member of another cluster cannot follow. If the source was promoted from that cluster, it knows more. */
  async #ownEntries(directory: NodeDirectory, addresses: readonly string[]): Promise<StartError> {
    const { clusterId, members } = directory.identity;
    const infos = await Promise.all(addresses.map((address) => this.#source.info(address)));
    const origins = infos.map((info) => ("origin" in info ? info.origin : null));
    const since = origins.find((origin) => origin?.clusterId === clusterId)?.revision;
    let own = "data of its own";
    if (clusterId !== null && since !== undefined) {
      const formed = formedConfiguration({ members });
      const { log } = directory.group.open(formed, { limits: this.#options.config.limits });
      const count = counted(Math.max(0, log.lastIndex - since), "entry", "entries");
      own = `${count} after ${since} that the source lacks`;
      directory.group.leave();
    }
    const replicas = directory.replicas.groups().length;
    if (replicas > 0) own += `, and ${counted(replicas, "replica", "replicas")} of keyspaces`;
    const detail = `${this.#options.config.directory} belongs to cluster ${clusterId} and has ${own}`;
    return new StartError(
      `${detail}; add --discard ${clusterId} to delete its data, or use another --data-dir`,
    );
  }

  /**
   * Asks the addresses in turn until one describes its cluster. Null if this node stops before. Rejects if this node
   * would follow itself.
   */
  async #find(addresses: readonly string[]): Promise<FormedSource | null> {
    const told = new Set<string>();
    for (let nth = 0; this.#isActive; nth++) {
      const info = await this.#source.info(addresses[nth % addresses.length] ?? "");
      if (!("detail" in info)) return info;
      if (info.isSelf) throw new StartError(`${info.detail}; name another cluster in --follow`);
      if (!told.has(info.detail)) this.#options.log.warn(`${info.detail}; waiting for the source`);
      told.add(info.detail);
      await new Promise((resolve) => setTimeout(resolve, retryMs));
    }
    return null;
  }

  close(): void {
    this.#reporter?.close();
    this.#standby?.close();
    this.#shards?.close();
    this.#standby = null;
    this.#shards = null;
    this.#isActive = false;
    this.#source.close();
  }

  /** The data directories through which the entries of this node come, without its own. */
  get through(): readonly string[] {
    return this.#standby === null ? [] : this.#source.through;
  }

  /** The cluster that this node followed before its promotion, and the last entry of it. Null on other nodes. */
  get origin(): SourceInfo["origin"] {
    const { promotedFrom: clusterId, promotedAt } = this.#options.directory()?.identity ?? {};
    if (clusterId === undefined || promotedAt === undefined) return null;
    return { clusterId, revision: index(promotedAt) };
  }

  async standby(): Promise<Result<StandbyInfo>> {
    const [standby, settings] = [this.#standby, this.#settings];
    if (standby === null || settings === null) return notStandby;
    const {
      infos: shards = [],
      missing: missingKeyspaces = [],
      messageWarning,
    } = this.#shards ?? {};
    const progress = progressOf(standby.status, this.#options.keeper.offered?.replica);
    const { state, source, problem, receivedBytes, copies, ...lag } = progress;
    return {
      ok: true,
      state,
      source,
      problem,
      receivedBytes,
      copies,
      clusterId: this.clusterId ?? "",
      ...lag,
      rateBytes: settings.rateBytes,
      ...(shards.length > 0 && { shards }),
      ...(missingKeyspaces.length > 0 && { missingKeyspaces }),
      ...(messageWarning && { messageWarning }),
    };
  }

  async changeStandby(change: StandbyChange): Promise<Result<StandbyInfo>> {
    const [standby, settings] = [this.#standby, this.#settings];
    if (standby === null || settings === null) return notStandby;
    const save = (changed: Partial<StandbySettings>): void =>
      this.#options.directory()?.saveStandby({ ...settings, ...changed });
    if (settings.rest === "off") return isOff;
    const links = [standby, ...(this.#shards?.links ?? [])];
    switch (change.kind) {
      case "suspend":
        save({ rest: "suspended" });
        for (const link of links) link.rest("suspended");
        break;
      case "off":
        save({ rest: "off" });
        for (const link of links) link.rest("off");
        break;
      case "resume":
        save({ rest: null });
        for (const link of links) link.resume();
        break;
      case "rate":
        save({ rateBytes: change.rateBytes });
        for (const link of links) link.reconnect();
        break;
      default:
        unreachable(change);
    }
    void this.#reporter?.announce();
    return this.standby();
  }

  async promote(
    isForced: boolean,
    acceptsMissing = false,
    acceptsLoss = false,
  ): Promise<Result<Promoted>> {
    if (this.#standby === null) return notStandby;
    await untilTrue(() => this.#shards?.isSettled !== false, openingMs);
    const lack = await this.#lackOfSource();
    if (lack !== null && !isForced) return this.#stillAnswering(lack);
    // While the source was asked, another request may have promoted this node, or its files may be replaced.
    const [standby, shards] = [this.#standby, this.#shards];
    if (standby === null || shards === null) return notStandby;
    const { replica, log } = this.#options.keeper.offered ?? {};
    if (!replica || !log || replica.appliedIndex === 0 || !shards.isSettled) return isIncomplete;
    if (shards.missing.length > 0 && !acceptsMissing) {
      const detail =
        `${lackOfStandby(shards.missing)}; promote with --accept-missing (over HTTP: ?acceptMissing), and fill what is missing from a backup ` +
        "with kv keyspace restore";
      return conflict(detail);
    }
    // If the source confirms that nothing is missing, all shards are of one instant.
    const delivering = acceptsLoss || lack?.mayLose === false ? [] : shards.delivering;
    if (delivering.length > 0) {
      return conflict(
        `the shards of ${delivering.join(", ")} may end at different instants, so recent messages and jobs between their objects may be lost or count twice; ` +
          "to promote nevertheless, add --accept-loss (over HTTP: ?acceptLoss)",
      );
    }
    const revision = replica.appliedIndex;
    const loss = lack?.mayLose
      ? `${lack.text}; stop the source, and keep its data directories`
      : lagWarning(standby.status.sourceIndex - log.lastIndex, shards.infos);
    const { messageWarning } = shards;
    const holdsDates = this.#isAhead;
    const dated = [
      ...(replica.expiryState.dates === "none" ? [] : [defaultKeyspace]),
      ...shards.dated,
    ];
    const hold = holdsDates && dated.length > 0 ? heldWarning(dated) : null;
    for (const text of [messageWarning, hold]) if (text !== null) this.#options.log.warn(text);
    const warning = [loss, hold].filter((text) => text !== null).join("; ");
    const promotion = { promotedAt: log.lastIndex, promotedGroups: shards.release(), holdsDates };
    this.close();
    const { nodeId, plan } = this.#options.config;
    const own = must(
      plan.find(({ id }) => id === nodeId),
      "a node is in its own plan",
    );
    const clusterId = this.#options.promote(own, promotion);
    const { table } = this.#options.shards.catalog;
    const missingKeyspaces = keyspacesWithout(table, (shard) => shard.clusterId === clusterId);
    return {
      ok: true,
      clusterId,
      revision,
      ...(missingKeyspaces.length > 0 && { missingKeyspaces }),
      ...(messageWarning !== null && { messageWarning }),
      ...(warning !== "" && { warning }),
    };
  }

  /** Compares this node with its source. Null if no node of the source answers. */
  async #lackOfSource(): Promise<SourceLead | null> {
    const answers: (FormedSource | SourceProblem)[] = [];
    const asked = this.#addresses.map(async (address) => {
      answers.push(await this.#source.info(address));
    });
    const silent = new Promise((resolve) => setTimeout(resolve, silentMs));
    await Promise.race([Promise.all(asked), silent]);
    const revisions = answers.flatMap((info) => ("revision" in info ? [info.revision] : []));
    const refusals = answers.flatMap((info) =>
      "detail" in info && info.isAlive ? [info.detail] : [],
    );
    if (revisions.length + refusals.length === 0) return null;
    // One node of the source may lack entries that another one has.
    const newest = Math.max(0, ...revisions);
    const infos = this.#shards?.infos ?? [];
    const missing = infos.reduce(
      (sum, { lagEntries }) => sum + lagEntries,
      Math.max(0, newest - (this.#options.keeper.offered?.replica.appliedIndex ?? 0)),
    );
    const unknown = new Set(infos.flatMap(({ keyspace, lagKnown }) => (lagKnown ? [] : keyspace)));
    const lacked = `${counted(missing, "entry", "entries")} that this node lacks`;
    const count =
      unknown.size === 0
        ? lacked
        : `at least ${lacked}; the lag of ${[...unknown].join(", ")} is unknown`;
    const has =
      revisions.length > 0 ? `has ${count}` : `does not say what this node lacks (${refusals[0]})`;
    const mayLose = missing > 0 || unknown.size > 0 || revisions.length === 0;
    return { text: `the source still answers, and ${has}`, mayLose };
  }

  #stillAnswering({ text, mayLose }: SourceLead): Failure {
    const names = this.#shards?.missing ?? [];
    const detail =
      `${text}; ` +
      (mayLose
        ? "to lose no write, stop the writers, and wait until kv standby shows 0 entries behind; "
        : "") +
      (names.length > 0 ? `${lackOfStandby(names)}; ` : "") +
      "both would accept writes: stop the source first, or promote with --force";
    return conflict(detail);
  }

  get #settings(): StandbySettings | null {
    return this.#options.directory()?.identity.standby ?? null;
  }

  /**
   * The source asks for tokens, so this node does too. The first token of the source ends the stream to a standby that has
   * none, before the token arrives.
   */
  #close(): void {
    const directory = this.#options.directory();
    const settings = this.#settings;
    if (!directory || settings === null || directory.identity.asksForTokens === true) return;
    directory.saveStandby(settings, { asksForTokens: true });
    this.#options.log.warn("the source asks for tokens, so this node does too from now on");
  }

  /** Whether the members of the source are asked over HTTPS. */
  get usesHttps(): boolean {
    const { addresses = [], https = false } = this.#settings ?? {};
    return https || addresses.some((url) => url.startsWith("https:"));
  }

  /** The given addresses, and those of the members as the log names them. */
  get #addresses(): readonly string[] {
    const given = this.#settings?.addresses ?? [];
    return [...new Set([...given, ...this.#memberUrls.values()])];
  }

  get #memberUrls(): ReadonlyMap<number, string> {
    const scheme = this.usesHttps ? "https" : "http";
    const members = this.#options.keeper.offered?.replica.configuration.members ?? [];
    return new Map(members.map(({ id, http }) => [id, `${scheme}://${http}`]));
  }

  /**
   * The nodes with a replica come first, their leader last of them, because other nodes would relay the stream. But if the
   * operator has named no member, the way may have to lead through a proxy or another standby.
   */
  #addressesOf({ wanted }: Shard): readonly string[] {
    const urls = this.#memberUrls;
    const isDirect = [...urls.values()].some((url) => this.#settings?.addresses.includes(url));
    const first = isDirect ? wanted.toReversed().flatMap((id) => urls.get(id) ?? []) : [];
    return [...new Set([...first, ...this.#addresses])];
  }
}

const formedBy = ({ clusterId, members }: FormedSource): Formed => ({
  clusterId,
  members: members.map((member) => ({ ...member, incarnation: member.incarnation ?? "" })),
});
