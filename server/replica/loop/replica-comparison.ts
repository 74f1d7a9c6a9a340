/**
 * Replicas compare what they have applied. Raft makes their logs equal, and equal entries lead to equal
 * states, unless a file was replaced, memory was damaged, or the program has a bug. Such a node would serve
 * wrong data for ever. So the leader compares all nodes about once a second while there are writes, and every
 * few seconds otherwise:
 *
 *   1. The leader asks every member for its checksums (`AppliedChecksums`) at an index that it has applied.
 *   2. Each member answers when it has applied that index.
 *   3. If a majority of the voters has equal checksums, every other member that answered *differs*. The leader
 *      names it to all members. They log it and show it in their status.
 *   4. The named member checks the majority's checksums against its own. It stops serving, sets its files
 *      aside, and gets everything from the leader, as after damage. A leader that differs does the same,
 *      and another node is elected.
 *
 * Without such a majority, because only two voters can be compared and they differ, no node knows which
 * one is right. Both reject requests until a third voter decides, or a person does. Meanwhile the leader
 * sends no snapshots: the third voter would become a copy of the leader, and the two would be a majority
 * against a node that may be right.
 *
 * A state can go wrong just before it is sent. So the leader also compares at the index of every snapshot that
 * it makes, and sends the snapshot only when a majority has equal checksums there. If too few members can answer,
 * because they are down or need the snapshot themselves, the snapshot is sent after `patience`.
 *
 * The messages are JSON in `ask` messages, which versions without this comparison ignore. An old member
 * counts as one that has not answered.
 */

import * as v from "valibot";
import { index, type Index, type NodeId } from "../../raft/entry.ts";
import type { Limits } from "../../limits.ts";
import type { Clock } from "../../ports.ts";
import { must } from "../../base/assert.ts";
import { voters } from "../../raft/configuration.ts";
import type { StateMachine } from "../../state/port/port.ts";
import { isCount } from "../../base/json.ts";
import { asNotice } from "../../protocol/envelope.ts";
import { encodeJson, nodeIdShape } from "../../protocol/peer-json.ts";
import type { ReplicaParts } from "./replica-options.ts";

/** Two checksums of 32 bits as of one index. Equal replicas have equal checksums at equal indexes. */
export interface Checksums {
  /** Over every entry ever applied, in order. */
  readonly entryChain: number;
  /** Over the state that the entries led to. */
  readonly state: number;
}

export const areEqualChecksums = (a: Checksums, b: Checksums): boolean =>
  a.entryChain === b.entryChain && a.state === b.state;

/** Maximum entries whose checksums are kept. A power of two. At 30,000 entries a second it covers half a second. */
const keptEntriesMax = 1 << 14;

/** The checksums after each of the newest entries, so that a member can be asked about an index that has passed. */
export class AppliedChecksums {
  readonly #entryChain = new Uint32Array(keptEntriesMax);
  readonly #state = new Uint32Array(keptEntriesMax);
  /** The checksums from `#first` to `#last` are known, but at most the last `keptEntriesMax` of them. */
  #first = 0;
  #last = -1;

  /** Called after each entry, and after a snapshot has replaced the state. */
  note({ applied, entryChainChecksum, stateChecksum }: StateMachine): void {
    const at = applied.appliedIndex;
    if (at !== this.#last + 1) this.#first = at;
    this.#last = at;
    this.#entryChain[at % keptEntriesMax] = entryChainChecksum;
    this.#state[at % keptEntriesMax] = stateChecksum;
  }

  /** Null if the entry is not applied yet, or was applied too long ago. */
  at(applied: Index): Checksums | null {
    const first = Math.max(this.#first, this.#last - keptEntriesMax + 1);
    if (applied > this.#last || applied < first) return null;
    const slot = applied % keptEntriesMax;
    return { entryChain: this.#entryChain[slot] ?? 0, state: this.#state[slot] ?? 0 };
  }
}

/** Thrown if this node's state differs from the majority's. Its files have to be rebuilt. */
export class ReplicaDiffers extends Error {
  override name = "ReplicaDiffers";
}

export interface ReplicaComparisonOptions extends Pick<
  ReplicaParts,
  "checksums" | "network" | "raft" | "self" | "warn"
> {
  readonly limits: Pick<Limits, "compareMs">;
  readonly clock: Pick<Clock, "monotonicMs">;
  /** The member has lost its data directory, and with it the state that was compared. */
  readonly isWiped: (id: NodeId) => boolean;
}

/** The result of a comparison, as the leader reports it to the members. */
interface Verdict {
  readonly kind: "verdict";
  readonly index: Index;
  /** Checksums of the majority; null if there is no majority. */
  readonly marks: Checksums | null;
  /** Members that differ from the majority, or from each other if there is none. */
  readonly differing: readonly NodeId[];
}

interface Question {
  readonly kind: "compare";
  readonly index: Index;
}

/** On the wire, this message and the checksums in all messages are named `marks`. */
interface Reply {
  readonly kind: "marks";
  readonly index: Index;
  readonly marks: Checksums;
  /**
   * The last verdict that the sender has received names members, so the sender needs a new verdict. The leader cannot know
   * that, because verdicts get lost and leaders change.
   */
  readonly isDoubted: boolean;
}

type Message = Verdict | Question | Reply;

/** One index at which the leader compares. */
interface Comparison {
  readonly index: Index;
  readonly startMs: number;
  readonly checksums: Map<NodeId, Checksums>;
  /** The members have been told what was found. */
  isTold: boolean;
  /** A member waits for the verdict, even if this node has found nothing new. */
  isAwaited: boolean;
}

/** Without a majority the leader waits for more answers, for this many times `compareMs`. */
const patience = 2;
/**
 * Without new entries the leader compares again after this many times `compareMs`, because a member may have
 * come back with another state.
 */
const repeatAfter = 5;
/** Members that apply slowly answer late. */
const comparisonsMax = 8;

export class ReplicaComparison {
  readonly #options: ReplicaComparisonOptions;
  #comparisons: Comparison[] = [];
  #startedMs = -Infinity;
  #comparedIndex = index(0);
  /** The comparison at the index of the newest snapshot. */
  #snapshot: Comparison | null = null;
  #snapshotIndex: Index | null = null;
  /** A question whose index this node has not applied yet. */
  #question: { readonly from: NodeId; readonly index: Index } | null = null;
  #differing: readonly NodeId[] = [];
  #isUndecided = false;
  /** The index of the last verdict, and the time at which this node took it. */
  #lastVerdict = { index: index(0), atMs: -Infinity };

  constructor(options: ReplicaComparisonOptions) {
    this.#options = options;
  }

  /** Members whose state differs, as the leader has found. */
  get differing(): readonly NodeId[] {
    return this.#differing;
  }

  /**
   * This node's state may be wrong, and no majority can tell. The node must not answer requests. The doubt ends
   * too when a person removes the other voters that differ from the cluster, or deletes their directories.
   */
  get isDoubted(): boolean {
    return (
      this.#isUndecided && this.#differing.includes(this.#options.self) && this.#rivals.length > 0
    );
  }

  /** The other voters of the last verdict that still have their states. */
  get #rivals(): NodeId[] {
    const { self, raft, isWiped } = this.#options;
    const voting = voters(raft.configuration);
    return this.#differing.filter((id) => id !== self && voting.includes(id) && !isWiped(id));
  }

  /** On the leader: another voter differs, and no majority has decided yet. The leader must not send its state. */
  get isContradicted(): boolean {
    return (
      this.isDoubted ||
      this.#comparisons.some((comparison) => !comparison.isTold && !this.#isUnanimous(comparison))
    );
  }

  /** On the leader: the snapshot of this index may be sent, because no member that can be asked contradicts it. */
  isCompared(snapshot: Index): boolean {
    const { clock, limits, self } = this.#options;
    if (limits.compareMs === Infinity) return true;
    const comparison = this.#snapshot;
    if (comparison === null || this.#snapshotIndex !== snapshot || this.isContradicted)
      return false;
    const majority = this.#majorityIn(comparison);
    if (majority !== undefined) return equalTo(comparison, majority).includes(self);
    return clock.monotonicMs() - comparison.startMs >= patience * limits.compareMs;
  }

  /** `snapshot` is the index of the snapshot that this node makes or sends. */
  tick(snapshot: Index | null): void {
    this.#reply();
    const { raft, clock, limits } = this.#options;
    const { compareMs } = limits;
    if (raft.role.kind !== "leader") {
      this.#comparisons = [];
      this.#snapshot = null;
      return;
    }
    const nowMs = clock.monotonicMs();
    if (snapshot === null) this.#snapshot = null;
    else if (compareMs !== Infinity && (!this.#snapshot || this.#snapshotIndex !== snapshot)) {
      // On a full disk, a snapshot may be older than all checksums. The applied state was built from it.
      const comparison = this.#start(snapshot, nowMs) ?? this.#start(raft.log.appliedIndex, nowMs);
      this.#snapshotIndex = snapshot;
      this.#snapshot = must(comparison, "the newest applied entry has checksums");
    }
    for (const comparison of this.#comparisons) {
      if (!comparison.isTold && nowMs - comparison.startMs >= patience * compareMs)
        this.#doubt(comparison);
    }
    const { appliedIndex } = raft.log;
    const isNew = appliedIndex > this.#comparedIndex || this.#differing.length > 0;
    const pauseMs = isNew ? compareMs : repeatAfter * compareMs;
    if (nowMs - this.#startedMs >= pauseMs) this.#start(appliedIndex, nowMs);
  }

  /** Handles the question of the leader. */
  asked(from: NodeId, at: Index): void {
    this.#question ??= { from, index: at };
    this.#reply();
  }

  /** On the leader: handles the checksums of a member. */
  heard(from: NodeId, reply: Reply): void {
    const comparison = this.#comparisons.find((each) => each.index === reply.index);
    if (!comparison) return;
    comparison.checksums.set(from, reply.marks);
    comparison.isAwaited ||= reply.isDoubted;
    this.#judge(comparison);
  }

  /** Returns null if this node has applied the index too long ago. */
  #start(at: Index, nowMs: number): Comparison | null {
    const { self, checksums } = this.#options;
    const own = checksums.at(at);
    if (own === null) return null;
    this.#startedMs = nowMs;
    this.#comparedIndex = at;
    const answers = new Map([[self, own]]);
    const comparison = {
      index: at,
      startMs: nowMs,
      checksums: answers,
      isTold: false,
      isAwaited: false,
    };
    this.#comparisons = [...this.#comparisons.filter((other) => other.index !== at), comparison];
    if (this.#comparisons.length > comparisonsMax) this.#comparisons.shift();
    this.#tellAll({ kind: "compare", index: at });
    return comparison;
  }

  /** Answers as soon as the index is applied. What was applied too long ago cannot be compared. */
  #reply(): void {
    const question = this.#question;
    const { raft, checksums, network } = this.#options;
    if (question === null || question.index > raft.log.appliedIndex) return;
    this.#question = null;
    const own = checksums.at(question.index);
    if (own === null) return;
    const isDoubted = this.#differing.length > 0;
    const reply: Reply = { kind: "marks", index: question.index, marks: own, isDoubted };
    network.send(question.from, asNotice(encodeMessage(reply)));
    network.flush();
  }

  /** The checksums that most voters have, if enough of them have answered. */
  #majorityIn(comparison: Comparison): Checksums | undefined {
    const voting = voters(this.#options.raft.configuration);
    return [...comparison.checksums.values()].find(
      (checksums) =>
        2 * equalTo(comparison, checksums).filter((id) => voting.includes(id)).length >
        voting.length,
    );
  }

  /** Called with each answer: one is enough to find that a member differs. */
  #judge(comparison: Comparison): void {
    const { configuration } = this.#options.raft;
    const majority = this.#majorityIn(comparison);
    if (majority === undefined) return this.#endDoubtIfAgreed(comparison);
    const equal = equalTo(comparison, majority);
    const differing = configuration.members
      .map(({ id }) => id)
      .filter((id) => {
        if (comparison.checksums.has(id)) return !equal.includes(id);
        // A member that has not answered keeps the verdict that it has.
        return !this.#isUndecided && this.#differing.includes(id);
      });
    this.#conclude(comparison, {
      kind: "verdict",
      index: comparison.index,
      marks: majority,
      differing,
    });
  }

  /**
   * Called if too few members have answered for a majority. If the answers differ, all voters that gave one are
   * doubted.
   */
  #doubt(comparison: Comparison): void {
    if (this.#isUnanimous(comparison)) return;
    const differing = this.#votersIn(comparison);
    this.#conclude(comparison, {
      kind: "verdict",
      index: comparison.index,
      marks: null,
      differing,
    });
  }

  /** With more than three voters, equal ones can be doubted together. That ends when all who are left agree in a later comparison. */
  #endDoubtIfAgreed(comparison: Comparison): void {
    const { index: at, startMs, checksums } = comparison;
    if (!this.isDoubted || at < this.#lastVerdict.index || startMs < this.#lastVerdict.atMs) return;
    if (!this.#isUnanimous(comparison) || !this.#rivals.every((id) => checksums.has(id))) return;
    const verdict: Verdict = { kind: "verdict", index: at, marks: null, differing: [] };
    this.#tellAll(verdict);
    this.accept(verdict);
  }

  /** Whether all voters that have answered have equal checksums. */
  #isUnanimous(comparison: Comparison): boolean {
    const answered = this.#votersIn(comparison);
    const checksums = answered[0] === undefined ? undefined : comparison.checksums.get(answered[0]);
    return (
      checksums === undefined || answered.every((id) => equalTo(comparison, checksums).includes(id))
    );
  }

  #votersIn({ checksums }: Comparison): NodeId[] {
    return voters(this.#options.raft.configuration).filter((id) => checksums.has(id));
  }

  #conclude(comparison: Comparison, verdict: Verdict): void {
    const isKnown = isSame(this.#differing, verdict.differing);
    const isNews = !isKnown || verdict.differing.length > 0 || comparison.isAwaited;
    if (!isNews || (isKnown && comparison.isTold)) return;
    comparison.isTold = true;
    this.#tellAll(verdict);
    this.accept(verdict);
  }

  /** Takes the verdict of the leader, which may be this node. */
  accept({ index: at, marks: checksums, differing }: Verdict): void {
    const { self, warn, clock } = this.#options;
    if (!isSame(this.#differing, differing)) warn(sentence(at, differing, checksums !== null));
    this.#differing = differing;
    this.#isUndecided = checksums === null;
    this.#lastVerdict = { index: at, atMs: clock.monotonicMs() };
    if (checksums === null || !differing.includes(self)) return;
    // A snapshot may have replaced the state that the verdict is about.
    const own = this.#options.checksums.at(at);
    if (own === null || areEqualChecksums(own, checksums)) return;
    throw new ReplicaDiffers(`its state at entry ${at} differs from the majority's`);
  }

  #tellAll(message: Message): void {
    const { self, raft, network } = this.#options;
    const body = encodeMessage(message);
    for (const { id } of raft.configuration.members) {
      if (id !== self) network.send(id, asNotice(body));
    }
    network.flush();
  }
}

function sentence(at: Index, differing: readonly NodeId[], isDecided: boolean): string {
  if (differing.length === 0)
    return `all members that can be compared have equal states at entry ${at}`;
  const nodes = `${differing.length === 1 ? "node" : "nodes"} ${differing.join(", ")}`;
  if (isDecided) {
    return `the state of ${nodes} at entry ${at} differs from the majority's and is rebuilt`;
  }
  return (
    `the states of ${nodes} differ at entry ${at}, and no majority says which one is right: they reject ` +
    "requests until another voter is back; if none can come back, see kv check and kv recover"
  );
}

/** Members that answered with these checksums. */
const equalTo = ({ checksums }: Comparison, wanted: Checksums): NodeId[] =>
  [...checksums].filter(([, other]) => areEqualChecksums(wanted, other)).map(([id]) => id);

const isSame = (a: readonly NodeId[], b: readonly NodeId[]): boolean =>
  a.length === b.length && a.every((id) => b.includes(id));

function encodeMessage(message: Message): Uint8Array {
  if (message.kind === "compare" || message.marks === null) return encodeJson(message);
  const { entryChain: history, state } = message.marks;
  return encodeJson({ ...message, marks: { history, state } });
}

const indexShape = v.custom<Index>(isCount);

const checksumsShape = v.pipe(
  v.object({ history: v.custom<number>(isCount), state: v.custom<number>(isCount) }),
  v.transform(({ history, state }): Checksums => ({ entryChain: history, state })),
);

export const comparisonMessageShape = v.variant("kind", [
  v.object({ kind: v.literal("compare"), index: indexShape }),
  v.object({
    kind: v.literal("marks"),
    index: indexShape,
    marks: checksumsShape,
    isDoubted: v.fallback(v.boolean(), false),
  }),
  v.object({
    kind: v.literal("verdict"),
    index: indexShape,
    marks: v.fallback(v.nullable(checksumsShape), null),
    differing: v.array(nodeIdShape),
  }),
]);
