/** What a running node offers to its standbys, as the contract describes it (`store/standby.ts`). */

import { Buffer } from "node:buffer";
import type { Clock, SnapshotStore } from "../../ports.ts";
import type { Replica } from "../../replica/loop/replica.ts";
import { memberInfos } from "../../replica/requests/status.ts";
import { index } from "../../raft/entry.ts";
import type { LogReader } from "../../raft/log-view.ts";
import { CutOff, type Failure, type Result } from "../../store/failure.ts";
import type {
  FollowerChange,
  FollowerInfo,
  FollowersAnswer,
  FollowRequest,
  SourceInfo,
  SourcePort,
} from "../../store/standby.ts";
import type { Watches } from "../../replica/watch/watches.ts";
import { Followers, type FollowersOptions, type FollowerStream } from "./followers.ts";
import { whenCurrent } from "../../replica/requests/replica-calls.ts";
import { frameHeader } from "../../replica/peers/frame.ts";
import { PeerEncoder } from "../../replica/peers/peer-codec.ts";
import type { PeerMessage } from "../../protocol/peer-message.ts";
import type { Fed } from "./feed.ts";
import type { CatalogTable } from "../../state/catalog/catalog-table.ts";
import { archiveLagsOf, sourceStateOf, type ArchiveLag } from "./archives.ts";

/** The running node, and the files that its standbys get. */
export interface OfferedReplica {
  readonly replica: Replica;
  readonly watches: Pick<Watches, "whenApplied">;
  readonly log: LogReader;
  /** Snapshots for standbys alone. Snapshots for members are in another place. */
  readonly copies: SnapshotStore;
}

export interface OfferOptions extends Pick<FollowersOptions, "ofNode" | "suspensions"> {
  readonly clock: Clock;
  /** Null before the cluster has formed. */
  readonly running: () => OfferedReplica | null;
  /** Called when reading the log or the state has failed. */
  readonly failed?: (error: unknown) => void;
  readonly clusterId: () => string | null;
  readonly asksForTokens: () => boolean;
  readonly usesHttps: () => boolean;
  /** The data directories through which the entries come: that of this node, and those that it follows. */
  readonly directories: () => readonly string[];
  readonly origin: () => SourceInfo["origin"];
  /** Default: the node has no keyspaces. */
  readonly catalog?: () => CatalogTable | null;
  /** Set for a replica of a shard. */
  readonly group?: number;
  /** The streams of the node's replicas to standbys. Default: there are none. */
  readonly ofShards?: () => readonly FollowerInfo[];
}

const noLeader: Failure = {
  ok: false,
  code: "no_leader",
  detail: "there is no leader, so this node cannot tell what the newest entry is; try again",
};

export class Offer extends Followers implements Omit<SourcePort, "reportStandby"> {
  readonly #options: OfferOptions;

  constructor(options: OfferOptions) {
    const { running } = options;
    super({
      ...options,
      source: () => {
        const offered = running();
        if (offered === null) return null;
        const { replica, watches, log, copies } = offered;
        const whenApplied = watches.whenApplied.bind(watches);
        const isFailing = (): boolean => replica.info.isFailing;
        const { failed } = options;
        return { machine: replica.machine, log, copies, whenApplied, isFailing, failed };
      },
    });
    this.#options = options;
  }

  /** Makes the offer of a replica on the same node. */
  forShard(shard: Required<Pick<OfferOptions, "group" | "running" | "failed">>): Offer {
    const [origin, ofShards] = [() => null, () => []];
    return new Offer({
      ...this.#options,
      ...shard,
      origin,
      ofShards,
      catalog: () => null,
      ofNode: this,
    });
  }

  override get list(): readonly FollowerInfo[] {
    return [...super.list, ...(this.#options.ofShards?.() ?? [])];
  }

  /** The archives of the cluster, as their archivers have reported them. */
  get archiveLags(): readonly ArchiveLag[] {
    const { running, clusterId, failed } = this.#options;
    const replica = running()?.replica;
    try {
      // A replica that is left behind lacks the recent reports of the archivers.
      return replica && !replica.info.isLeftBehind ? archiveLagsOf(replica, clusterId()) : [];
    } catch (error) {
      if (failed === undefined) throw error;
      failed(error);
      return [];
    }
  }

  async source(
    isNewest: boolean,
    withState = false,
  ): Promise<Result<{ readonly source: SourceInfo }>> {
    const { running, clusterId, directories, origin, asksForTokens, usesHttps } = this.#options;
    const { group } = this.#options;
    const replica = running()?.replica;
    const isLeader = replica?.leadership.role === "leader";
    const common = {
      clusterId: clusterId(),
      directories: directories(),
      origin: origin(),
      asksForTokens: asksForTokens(),
      https: usesHttps(),
      isLeader,
      ...(group !== undefined && { group }),
    };
    // A node that was told to follow itself has to learn it from this answer.
    if (!replica) return { ok: true, source: { ...common, revision: index(0), members: [] } };
    if (isNewest && !(await whenCurrent(replica)).ok) return noLeader;
    const members = memberInfos(replica.configurations.committed);
    const atMs = isNewest ? replica.conditions.timeOfDayMs() : null;
    const source = {
      ...common,
      revision: replica.appliedIndex,
      members,
      ...(atMs !== null && { atMs }),
    };
    if (!withState) return { ok: true, source };
    const state = sourceStateOf(replica, this.#options.catalog?.() ?? null, {
      clusterId: common.clusterId,
      clock: this.#options.clock,
    });
    return {
      ok: true,
      source: { ...source, isLeader: replica.leadership.role === "leader", state },
    };
  }

  async follow(
    asked: FollowRequest,
  ): Promise<Result<{ readonly body: ReadableStream<Uint8Array> }>> {
    const started =
      asked.kind === "entries"
        ? this.entries({ index: asked.after, term: asked.term }, asked)
        : this.copy(asked.part, asked);
    return started.ok ? { ok: true, body: streamBodyOf(started.stream) } : started;
  }

  async followers(): Promise<FollowersAnswer> {
    return { ok: true, followers: this.list };
  }

  async changeFollower(change: FollowerChange): Promise<FollowersAnswer> {
    return this.change(change);
  }

  /** Ends all streams, because the node stops or replaces its files. */
  end(): void {
    this.endAll("the node stops, or replaces its files");
  }
}

/**
 * The messages to a standby as the body of an HTTP answer: frames as on a connection between members.
 * The stream is read only as fast as the standby reads the answer. If it is incomplete, the body breaks off.
 */
export function streamBodyOf(stream: FollowerStream): ReadableStream<Uint8Array> {
  const encoder = new PeerEncoder();
  let isCancelled = false;
  return new ReadableStream<Uint8Array>(
    {
      async pull(controller) {
        try {
          const fed = await new Promise<Fed>((resolve) => stream.next(resolve));
          // The stream may have waited for this message when the standby disconnected.
          if (isCancelled) return;
          if (fed.type !== "end") return controller.enqueue(frameOf(encoder, fed));
          if ("bug" in fed) throw fed.bug;
          if (fed.isComplete !== true) throw new CutOff(fed.detail);
          stream.close();
          controller.close();
        } catch (error) {
          stream.close();
          throw error;
        }
      },
      cancel() {
        isCancelled = true;
        stream.close();
      },
    },
    { highWaterMark: 0 },
  );
}

function frameOf(encoder: PeerEncoder, message: PeerMessage): Uint8Array {
  const { head, tail } = encoder.encode(message);
  encoder.forgetEntries();
  return Buffer.concat([frameHeader(head, tail), head, ...(tail === null ? [] : [tail])]);
}
