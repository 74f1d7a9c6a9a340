/**
 * A snapshot has only the newest rows, so the history of its receiver begins there. That replica then copies the earlier
 * history from the other members, one generation at a time, the newest first:
 *
 *     receiver                                      each other member
 *     its history begins at revision R  -- want -->
 *                                       <- offer --   its generation that has revision R, if any
 *     takes the offer that is longest   -- read -->
 *     verifies and stores the bytes     <- part ---
 *     its history begins earlier now, so it asks again
 *
 * A replica also asks after each start, and after it has deleted a damaged file. So a copy that a crash has interrupted
 * continues with the generation that was incomplete. Raft does not wait for any of this: the replica votes and serves.
 *
 * Meanwhile the receiver tells all members that it copies, and a leader removes no replica that it may need
 * (`steering.ts`, `membership.ts`). That ends by itself, because each inquiry lowers the floor or uses up an attempt.
 */

import { unreachable } from "../../base/assert.ts";
import type { NodeId } from "../../raft/entry.ts";
import type { Raft } from "../../raft/raft.ts";
import type { HistoryCopies, OutgoingGeneration } from "../../state/history/copy-port.ts";
import { FloorSurvey } from "./floor-survey.ts";
import { HistoryFetcher } from "./history-fetcher.ts";
import { sendHistoryMessage, type HistoryBody, type HistoryMessageOf } from "./history-messages.ts";
import type { ReplicaPorts } from "../../ports.ts";

export interface HistoryExchangeOptions extends Pick<
  ReplicaPorts,
  "clock" | "limits" | "network" | "self"
> {
  readonly raft: Pick<Raft, "configuration">;
  readonly copies: HistoryCopies;
  readonly floor: () => number;
  /** Differs between the processes of a replica. */
  readonly firstId: number;
  /** Whether the data of this replica may be wrong. No member gets its history then. */
  readonly isDoubted: () => boolean;
}

/** The last message in which a member has said that it copies, or has been told so. */
interface Notice {
  readonly onlySource: NodeId | null;
  atMs: number;
}

export class HistoryExchange {
  readonly survey: FloorSurvey;
  readonly #options: HistoryExchangeOptions;
  readonly #fetcher: HistoryFetcher;
  /** The last offer to each member. */
  readonly #offers = new Map<NodeId, OutgoingGeneration & { readonly id: number }>();
  readonly #heard = new Map<NodeId, Notice>();
  readonly #told = new Map<NodeId, Notice>();
  #lastId: number;

  constructor(options: HistoryExchangeOptions) {
    this.#options = options;
    this.#lastId = options.firstId;
    const parts = { ...options, others: () => this.#others, nextId: () => ++this.#lastId };
    this.#fetcher = new HistoryFetcher(parts);
    this.survey = new FloorSurvey(parts);
  }

  /** Whether the member copies history now. It may be this replica. */
  isCopying(id: NodeId): boolean {
    return id === this.#options.self ? this.#fetcher.isBusy : this.#heard.has(id);
  }

  /** A member that copies history which only `source` has. Null if there is none. */
  dependentOn(source: NodeId): NodeId | null {
    const { network, self } = this.#options;
    if (this.#fetcher.onlySource === source) return self;
    const depends = (id: NodeId): boolean =>
      this.#heard.get(id)?.onlySource === source && network.isConnected(id);
    return this.#others.find(depends) ?? null;
  }

  tick(): void {
    const { clock, limits, network } = this.#options;
    const nowMs = clock.monotonicMs();
    this.#fetcher.tick();
    this.#tell(nowMs);
    for (const [id, notice] of this.#heard) {
      // A member that restarts continues its copy, and may answer the leader before it says so.
      if (!network.isConnected(id) && this.#others.includes(id)) notice.atMs = nowMs;
      if (nowMs - notice.atMs >= limits.snapshotTimeoutMs) this.#heard.delete(id);
    }
  }

  receive(from: NodeId, { message, data }: HistoryBody): void {
    switch (message.kind) {
      case "want":
        this.#offer(from, message);
        break;
      case "offer":
        this.#fetcher.offered(from, message);
        break;
      case "read":
        this.#sendPart(from, message);
        break;
      case "part":
        this.#fetcher.received(from, message, data);
        break;
      case "askFloor":
        this.#tellFloor(from, message);
        break;
      case "floor":
        this.survey.heard(from, message);
        break;
      case "copying":
        this.#heard.set(from, { ...message, atMs: this.#options.clock.monotonicMs() });
        break;
      case "idle":
        this.#heard.delete(from);
        this.#offers.delete(from);
        break;
      default:
        unreachable(message);
    }
  }

  get #others(): NodeId[] {
    const { raft, self } = this.#options;
    return raft.configuration.members.map(({ id }) => id).filter((id) => id !== self);
  }

  #tell(nowMs: number): void {
    const { limits, network } = this.#options;
    const { isBusy, onlySource } = this.#fetcher;
    if (!isBusy) {
      for (const to of this.#told.keys()) sendHistoryMessage(network, to, { kind: "idle" });
      this.#told.clear();
      return;
    }
    for (const to of this.#others) {
      const last = this.#told.get(to);
      const isKnown = last?.onlySource === onlySource && nowMs - last.atMs < limits.snapshotRetryMs;
      if (isKnown || !network.isConnected(to)) continue;
      if (sendHistoryMessage(network, to, { kind: "copying", onlySource }))
        this.#told.set(to, { onlySource, atMs: nowMs });
    }
  }

  #tellFloor(to: NodeId, { id }: HistoryMessageOf<"askFloor">): void {
    const { floor, network } = this.#options;
    sendHistoryMessage(network, to, { kind: "floor", id, floor: floor() });
  }

  #offer(to: NodeId, { round, through }: HistoryMessageOf<"want">): void {
    const { copies, isDoubted, network } = this.#options;
    const generation = isDoubted() ? "later" : copies.offer(through);
    // Without an answer, the member asks again.
    if (generation === "later") return;
    const id = ++this.#lastId;
    if (generation !== null) this.#offers.set(to, { ...generation, id });
    const offer = generation && {
      ...generation.offer,
      segments: [...generation.offer.segments],
      id,
    };
    sendHistoryMessage(network, to, { kind: "offer", round, offer });
  }

  #sendPart(to: NodeId, asked: HistoryMessageOf<"read">): void {
    const { limits, network } = this.#options;
    const offered = this.#offers.get(to);
    const data =
      offered?.id === asked.offerId ? offered.read(asked, limits.snapshotTickBytes) : null;
    sendHistoryMessage(network, to, { ...asked, kind: "part", ...(data !== null && { data }) });
  }
}
