/**
 * The disk space of all members of a group. Writes go on while a majority of the voters responds and has room:
 *
 *   1. A member whose disk is low or full (`disk-monitor.ts`) reports that to the voters, with its *allowance*.
 *   2. The leader admits writes by the room of the best majority. If it lacks room itself, it hands over (`../leader-choice.ts`).
 *   3. A voter on a low disk follows until the data outgrows its allowance. Then the leader *suspends* it, and sends it no
 *      entries. So the disk keeps space for a restart, for the other replicas of the node, and for the voter's return.
 *   4. The leader tells the member first, which is then *left behind*: its node passes new requests to other nodes. If the member
 *      can still write, the suspension waits until its pending requests have ended.
 *   5. The suspension ends when the member has room, when the data fits again, or when the others are no majority without it
 *      and the missed entries may fit.
 *
 * A learner of `default` is suspended as a voter is. A member is also left behind if its snapshot does not fit, even on a disk that is not low.
 *
 * Only the leader decides, so no member ever rejects entries that a commit needs. A suspended voter still votes, and confirms reads.
 *
 * The data of all replicas of a node grows by at most half of the free space of its low disk, and each log shrinks to fit.
 */

import * as v from "valibot";
import { asNotice } from "../../../protocol/envelope.ts";
import { encodeJson } from "../../../protocol/peer-json.ts";
import type { Room } from "../../../protocol/peer-message.ts";
import { memberOf } from "../../../raft/configuration.ts";
import type { NodeId } from "../../../raft/entry.ts";
import type { Progress } from "../../../raft/progress.ts";
import { majority } from "../../../raft/quorum.ts";
import type { Allowance, DiskMonitor } from "./disk-monitor.ts";
import type { ReplicaPorts } from "../../../ports.ts";
import type { Raft } from "../../../raft/raft.ts";
import type { Steer } from "../../members/membership.ts";
import type { PeerActivity } from "../../condition/peer-activity.ts";
import type { Shortage } from "./space-reserve.ts";

export interface GroupSpaceOptions extends Pick<
  ReplicaPorts,
  "limits" | "log" | "machine" | "network" | "self" | "warn"
> {
  readonly raft: Raft;
  readonly activity: PeerActivity;
  readonly disk: DiskMonitor;
  readonly freshness: { readonly ageMs: number | null };
  readonly incarnation: string;
  /** Only a replica of a shard has it. */
  readonly steer?: Steer;
  readonly nowMs: () => number;
  /** On the leader: whether the last snapshot for the member did not fit on its disk. */
  readonly lacksRoomForSnapshot: (id: NodeId) => boolean;
  readonly hasRequests: () => boolean;
  /** Called while this replica is suspended. Its pending requests would wait in vain. */
  readonly endRequests: () => void;
}

/** They travel as `ask`. */
export const spaceMessageShape = v.variant("kind", [
  v.object({
    kind: v.literal("allowance"),
    room: v.picklist(["low", "full"]),
    hasLeft: v.boolean(),
    canFollow: v.optional(v.boolean()),
    allowance: v.object({ dataBytes: v.number(), usableBytes: v.number() }),
  }),
  v.object({ kind: v.literal("leave"), term: v.number(), isSuspended: v.boolean() }),
]);

type SpaceMessage = v.InferOutput<typeof spaceMessageShape>;

interface Report {
  readonly room: Room;
  readonly allowance: Allowance;
  /** The member is left behind, and has no pending requests. */
  readonly hasLeft: boolean;
  /** The disk is full, but the member still stores entries, and applies them in memory. */
  readonly canFollow?: boolean | undefined;
  /** Ages count in checks and ticks, so that a stall of this process changes nothing. */
  checksLeft: number;
}

const ranks: Readonly<Record<Room, number>> = { ok: 0, low: 1, full: 2 };

/** The leader repeats its notice of a suspension at each check. A notice counts for this many checks. */
const noticeChecks = 3;

export class GroupSpace {
  readonly #options: GroupSpaceOptions;
  /** The other members that lack space. A follower keeps them too, because it may be the next leader. */
  readonly #reports = new Map<NodeId, Report>();
  #reported: Pick<Report, "room" | "hasLeft" | "canFollow"> & { readonly leaderId: NodeId | null } =
    {
      room: "ok",
      hasLeft: false,
      canFollow: false,
      leaderId: null,
    };
  /** The last notice that this replica is suspended. Null when it has caught up since. */
  #notice: { readonly atMs: number; checksLeft: number } | null = null;

  constructor(options: GroupSpaceOptions) {
    this.#options = options;
  }

  /** The leader sends this replica no entries, or is about to stop. */
  get isSuspended(): boolean {
    return (this.#notice?.checksLeft ?? 0) > 0;
  }

  /** This replica was suspended or had no room for a snapshot, and has not caught up since. */
  get isLeftBehind(): boolean {
    return this.#notice !== null;
  }

  get #hasLeft(): boolean {
    return this.isLeftBehind && !this.#options.hasRequests();
  }

  get #canFollow(): boolean {
    const { disk, limits, machine } = this.#options;
    return disk.isOnlyStateFull && machine.unflushedBytes < limits.flushBytes;
  }

  /** The other members that serve requests, are connected, and have reported no lack of space. */
  get othersWithRoom(): NodeId[] {
    const { network, raft, self } = this.#options;
    return raft.configuration.members
      .map(({ id }) => id)
      .filter((id) => raft.voters.includes(id) || this.#isLastingLearner(id))
      .filter((id) => id !== self && network.isConnected(id) && !this.#reports.has(id));
  }

  /** A learner of a shard is on its way to a vote. A learner of `default` may stay one. */
  #isLastingLearner(id: NodeId): boolean {
    const { raft, steer } = this.#options;
    return steer === undefined && memberOf(raft.configuration, id)?.role === "learner";
  }

  /** Called when the snapshot that this replica needs does not fit on its disk. */
  rejectedSnapshot(): void {
    const { endRequests, incarnation, raft, self } = this.#options;
    // A standby has no other node that could serve its requests.
    if (!raft.isMember(self, incarnation)) return;
    this.#fallBehind(this.#notice?.checksLeft ?? 0);
    endRequests();
  }

  /** Call it after each regular check of the disk. */
  checked(): void {
    const { disk, raft } = this.#options;
    for (const [id, report] of this.#reports)
      if (--report.checksLeft <= 0) this.#reports.delete(id);
    if (this.#notice !== null) this.#notice.checksLeft--;
    if (disk.own !== "ok") this.#report();
    if (raft.role.kind !== "leader") return;
    for (const [id, { isSuspended }] of raft.role.progress)
      if (isSuspended) this.#send(id, { kind: "leave", term: raft.term, isSuspended });
  }

  tick(): void {
    const { freshness, limits, nowMs, raft } = this.#options;
    if (raft.role.kind === "leader") {
      this.#notice = null;
      this.#suspend();
      return;
    }
    if (this.#notice === null || this.isSuspended) return;
    const ageMsMax = Math.min(nowMs() - this.#notice.atMs, limits.electionTimeoutMs);
    if ((freshness.ageMs ?? Infinity) < ageMsMax) this.#notice = null;
  }

  // ------------------------------------------------------------------ messages

  /** Reports a change of the own room at once, because heavy writes could fill the disks before the next check. */
  reportChange(): void {
    const { disk, raft } = this.#options;
    const { room, hasLeft, canFollow, leaderId } = this.#reported;
    const hasNewLeader = room !== "ok" && raft.leaderId !== leaderId;
    const hasChanged =
      disk.own !== room || this.#hasLeft !== hasLeft || this.#canFollow !== canFollow;
    if (hasChanged || hasNewLeader) this.#report();
  }

  /** Takes a `diskReport`. A lack of space arrives as an `allowance`. */
  reported(from: NodeId, room: Room): void {
    if (room === "ok") this.#reports.delete(from);
  }

  receive(from: NodeId, message: SpaceMessage): void {
    if (message.kind === "allowance") this.#keep(from, message);
    else if (message.term >= this.#options.raft.term) this.#takeNotice(message.isSuspended);
  }

  #keep(from: NodeId, report: Omit<Report, "checksLeft">): void {
    const { leaderlessHoldMs, diskCheckMs } = this.#options.limits;
    this.#reports.set(from, { ...report, checksLeft: leaderlessHoldMs / diskCheckMs });
  }

  #takeNotice(isSuspended: boolean): void {
    const { disk, endRequests } = this.#options;
    if (disk.own === "ok") return;
    this.#fallBehind(noticeChecks);
    if (isSuspended) endRequests();
  }

  #fallBehind(checksLeft: number): void {
    const { nowMs, warn } = this.#options;
    const isNew = this.#notice === null;
    this.#notice = { atMs: nowMs(), checksLeft };
    if (!isNew) return;
    warn("this replica falls behind until its disk has space; the other nodes serve its requests");
  }

  #report(): void {
    const { disk, network, raft, self } = this.#options;
    const { own: room, allowance } = disk;
    const [hasLeft, canFollow] = [this.#hasLeft, this.#canFollow];
    const { leaderId } = raft;
    this.#reported = { room, hasLeft, canFollow, leaderId };
    // The leader may have become a voter after this replica was left behind.
    for (const id of new Set([...raft.voters, leaderId ?? self])) {
      if (id === self) continue;
      if (room === "ok") network.send(id, { type: "diskReport", room });
      else
        this.#send(id, {
          kind: "allowance",
          room,
          allowance,
          hasLeft,
          ...(canFollow && { canFollow }),
        });
    }
    network.flush();
  }

  #send(to: NodeId, message: SpaceMessage): void {
    const { network } = this.#options;
    network.send(to, asNotice(encodeJson(message)));
    network.flush();
  }

  /** Whether the leader has a shortage. A follower does not hear from other followers, so it counts the connected voters. */
  get lacksSpace(): boolean {
    const { network, raft, self } = this.#options;
    if (raft.role.kind === "leader") return this.shortage !== null;
    const connected = raft.voters.filter((id) => id === self || network.isConnected(id));
    const withRoom = connected.filter((id) => this.#roomOf(id) === "ok");
    return withRoom.length < Math.min(connected.length, majority(raft.voters.length));
  }

  // ------------------------------------------------------------------ on the leader

  /** "full" if every command is rejected. Null if there is enough space. */
  get shortage(): Shortage | "full" | null {
    const { disk } = this.#options;
    if (this.#haveAllRoom || this.awaitsSuccessor) return null;
    const room = this.#majorityRoom;
    if (room === "full") return "full";
    return room === "low" ? disk.shortage : null;
  }

  /** Whether this replica leads, and accepts all writes although a member lacks space. */
  get writesByMajority(): boolean {
    return this.#options.raft.role.kind === "leader" && !this.#haveAllRoom && !this.shortage;
  }

  /** Whether the member cannot write, while a majority can. It must not lead then. */
  isOutOfRoom(id: NodeId): boolean {
    return this.#roomOf(id) === "full" && this.#majorityRoom !== "full";
  }

  /** This leader cannot write, so commands wait for the next one. */
  get awaitsSuccessor(): boolean {
    return this.isOutOfRoom(this.#options.self);
  }

  /** False if the member can return only by a snapshot, or if it cannot write and this node needs the space. */
  keepsLogFor(id: NodeId, { isSuspended }: Progress): boolean {
    const { disk, machine } = this.#options;
    const report = this.#reports.get(id);
    if (!isSuspended || report === undefined) return true;
    if (report.room === "full") return disk.own === "ok";
    return machine.dataBytes > report.allowance.dataBytes;
  }

  get #haveAllRoom(): boolean {
    return this.#reports.size === 0 && this.#options.disk.own === "ok";
  }

  #roomOf(id: NodeId): Room {
    const { disk, lacksRoomForSnapshot, self } = this.#options;
    if (id === self) return disk.own;
    const { room = "ok" } = this.#reports.get(id) ?? {};
    return room === "low" && (lacksRoomForSnapshot(id) || this.#wouldOverflow(id)) ? "full" : room;
  }

  get #respondingVoters(): NodeId[] {
    const { activity, raft } = this.#options;
    return raft.voters.filter((id) => activity.isResponding(id, "ticks"));
  }

  /** The least room within the best majority. If fewer voters respond, all of them count. */
  get #majorityRoom(): Room {
    const rooms = this.#respondingVoters.map((id) => this.#roomOf(id));
    rooms.sort((a, b) => ranks[a] - ranks[b]);
    return rooms.slice(0, majority(this.#options.raft.voters.length)).at(-1) ?? "ok";
  }

  /** Suspends the members that have no room for entries, if the other voters can commit without them. */
  #suspend(): void {
    const { raft } = this.#options;
    if (raft.role.kind !== "leader") return;
    const { progress } = raft.role;
    const spent = [...this.#reports.keys()].filter((id) => this.#isSpent(id, progress.get(id)));
    const canWrite = (id: NodeId): boolean => !spent.includes(id) && this.#roomOf(id) !== "full";
    const areSpare =
      spent.length > 0 &&
      this.#respondingVoters.filter(canWrite).length >= majority(raft.voters.length);
    for (const [id, each] of progress) {
      const isDue =
        (spent.includes(id) && (areSpare || this.#isLastingLearner(id))) || this.#wouldOverflow(id);
      const isSuspended =
        isDue &&
        (this.#reports.get(id)?.hasLeft === true ||
          this.#roomOf(id) === "full" ||
          each.isSuspended);
      if (isDue && !each.isSuspended)
        this.#send(id, { kind: "leave", term: raft.term, isSuspended });
      each.isSuspended = isSuspended;
    }
  }

  #isSpent(id: NodeId, progress: Progress | undefined): boolean {
    const { machine, raft } = this.#options;
    const report = this.#reports.get(id);
    if (report === undefined || progress === undefined) return false;
    // While most disks are low, few entries are written, and no other node would serve the requests better.
    if (report.room === "full")
      return report.canFollow !== true || progress.isSuspended || this.#majorityRoom === "ok";
    // A new member has to complete its copy, or to report that the copy does not fit.
    const hasCopy = this.#isLastingLearner(id) && (progress.match > 0 || report.hasLeft);
    if (!raft.voters.includes(id) && !hasCopy) return false;
    const isOutgrown = machine.dataBytes > report.allowance.dataBytes;
    // Even if the data fits again, the missed entries may fill the disk before the deletes among them arrive.
    const lacksMuch = this.#lacksEntries(id, report.allowance.usableBytes / 2);
    if (progress.isSuspended) return isOutgrown || lacksMuch;
    // While most disks are low, new entries free space or fit into the reserve.
    return isOutgrown && (lacksMuch || this.#majorityRoom === "ok");
  }

  /** Whether the missed entries would only fill the disk of the voter, before it could help with any commit. */
  #wouldOverflow(id: NodeId): boolean {
    const { machine, raft } = this.#options;
    const allowance = this.#reports.get(id)?.allowance;
    if (!allowance || !raft.voters.includes(id)) return false;
    const { dataBytes, usableBytes } = allowance;
    return machine.dataBytes > dataBytes + usableBytes && this.#lacksEntries(id, usableBytes);
  }

  /** Whether the member is known to lack more than `bytes` of the log. False if it needs a snapshot, whose room it checks itself. */
  #lacksEntries(id: NodeId, bytes: number): boolean {
    const { log, raft } = this.#options;
    const match = raft.role.kind === "leader" ? (raft.role.progress.get(id)?.match ?? 0) : 0;
    return match > 0 && match >= log.firstIndex - 1 && match < log.lastBeyond(bytes);
  }
}
