/**
 * Checks after every event of a simulation that the cluster is correct. The checks see all nodes and all
 * disks at once. If a rule is broken, they throw a `SimFailure` that names the node. The rules:
 *
 * - The safety properties of Raft (figure 3) hold.
 * - A node writes its term, its vote and its entries to disk before it sends a message that depends on
 *   them.
 * - After a restart, the disk still contains everything that the node has promised.
 * - All nodes have an equal state after they have applied the same entry.
 *
 * The checks keep a *shadow* of each data directory: what the node has written to it. A directory is
 * identified by its *incarnation*. A *trail* is the list of configurations in a log.
 *
 * One object checks one Raft group. Its *origin* is the index after which its log begins: 0, unless the
 * founders of the group begin with a state, as those of a shard do.
 */

import { must } from "../../server/base/assert.ts";
import type { LogStore } from "../../server/ports.ts";
import {
  index,
  type LogEntry,
  type HardState,
  type Index,
  type NodeId,
} from "../../server/raft/entry.ts";
import type { Configuration, Member } from "../../server/raft/configuration.ts";
import type { PeerMessage } from "../../server/protocol/peer-message.ts";
import {
  haveSameMembers,
  inForceAt,
  isMajority,
  mayBeCommitted,
  unheraldedVoter,
  type DatedConfiguration,
  type Trail,
} from "./electorates.ts";
import { KnownEntries } from "./known-entries.ts";
import type { Observed } from "./observed.ts";
import type { AppliedPoint } from "../state/machine.ts";
import { cutTrail, placeOf, type FoundFiles, type Looked, type Shadow } from "./shadow.ts";
import { claim } from "../world/trace.ts";

interface Committed {
  readonly term: number;
  /** Term of the node that was first observed to have committed the entry. */
  readonly inTerm: number;
  /** Configurations whose majorities may have committed the entry. */
  readonly trail: Trail;
}

export class Checks {
  /** All machines, each with the shadow of its current data directory. */
  readonly #nodes: () => readonly Looked[];
  /** Shadows of all data directories by incarnation, including deleted directories. */
  readonly #everyShadow = new Map<string, Shadow>();
  /** Committed entries in their order. The first one stands for the origin. */
  readonly #committed: Committed[] = [{ term: 0, inTerm: 0, trail: [] }];
  #origin = 0;
  /** Committed configurations, oldest first. The cluster was formed with the first one. */
  readonly #configurations: DatedConfiguration[];
  /** Incarnation of the leader's data directory, by term. */
  readonly #leaders = new Map<number, string>();
  readonly #entries = new KnownEntries();
  readonly #points = new Map<number, AppliedPoint>();
  /** The candidate that a node voted for, by the incarnation of the node and the term. */
  readonly #votes = new Map<string, NodeId>();
  /** Index of the newest write that was acknowledged to a client. 0 if there is none. */
  lastAcknowledged = 0;
  /** The leader of the newest term. Null before the first election. */
  newestLeader: { readonly id: NodeId; readonly term: number } | null = null;

  /** `formed` is the configuration with which the group was formed. */
  constructor(nodes: () => readonly Looked[], formed: Configuration) {
    this.#nodes = nodes;
    this.#configurations = [{ index: 0, configuration: formed }];
  }

  get lastCommitted(): number {
    return this.#origin + this.#committed.length - 1;
  }

  /** Committed configurations, oldest first. */
  get configurations(): Trail {
    return this.#configurations;
  }

  /** Called when a new data directory is created. */
  opened(shadow: Shadow): void {
    this.#everyShadow.set(shadow.incarnation, shadow);
  }

  /** Null if no directory with this incarnation was opened. */
  shadowOf(incarnation: string): Shadow | null {
    return this.#everyShadow.get(incarnation) ?? null;
  }

  /** Called before the first start of a founder that begins with a state. All founders must begin with the same one. */
  founded(
    id: NodeId,
    first: { point: AppliedPoint; term: HardState["term"]; configuration: Configuration },
  ): void {
    const { point, term, configuration } = first;
    if (this.lastCommitted === 0) {
      this.#origin = point.index;
      this.#committed[0] = { term, inTerm: 0, trail: [] };
      this.#configurations[0] = { index: point.index, configuration };
    }
    claim(point.index === this.#origin, () => `node ${id} begins the group at ${point.index}`);
    this.applied(id, point);
    this.saved(id, { term, vote: null });
  }

  // ------------------------------------------------------------------ disk

  /**
   * Called before a node appends entries to its log. A crash before the next sync may remove the truncated
   * entries, and may keep the new ones.
   */
  appending(id: NodeId, entries: readonly LogEntry[]): void {
    const shadow = this.#shadow(id);
    const first = must(entries[0], "an append has entries").index;
    claim(first <= shadow.lastIndex + 1, () => `node ${id} leaves a gap before entry ${first}`);
    claim(
      first > shadow.commitIndex,
      () => `node ${id} cuts off entry ${first}, which it knows to be committed`,
    );
    shadow.synced = Math.min(shadow.synced, first - 1);
    this.#record(id, entries, must(shadow.terms.get(first - 1), "the log reaches down to it"));
  }

  /**
   * Called when the disk was too full to append entries from index `first` on. `log` is the log after the
   * failed append.
   */
  refused(id: NodeId, first: number, log: Pick<LogStore, "lastIndex" | "term">): void {
    const shadow = this.#shadow(id);
    for (let at = log.lastIndex + 1; at <= shadow.lastIndex; at++) shadow.terms.delete(at);
    shadow.lastIndex = log.lastIndex;
    for (let at = first; at <= log.lastIndex; at++) {
      shadow.terms.set(at, must(log.term(index(at)), "it is in the log"));
    }
    cutTrail(shadow, first);
    for (let at = first; at <= log.lastIndex; at++) {
      const configuration = this.#entries.configurationAt(shadow.terms.get(at) ?? 0, at);
      if (configuration) shadow.trail.push({ index: at, configuration });
    }
  }

  /** Called when the entries in a node's log are durable up to `through`. Default: all. */
  synced(id: NodeId, through?: number): void {
    const shadow = this.#shadow(id);
    shadow.synced = Math.max(shadow.synced, through ?? shadow.lastIndex);
  }

  saving(id: NodeId, state: HardState): void {
    const { hardState, attempted } = this.#shadow(id);
    claim(state.term >= hardState.term, () => `node ${id} writes an older term`);
    const isSecond = state.term === hardState.term && hardState.vote !== null;
    claim(!isSecond || state.vote === hardState.vote, () => `node ${id} writes a second vote`);
    attempted.push(state);
  }

  saved(id: NodeId, state: HardState): void {
    const shadow = this.#shadow(id);
    shadow.hardState = state;
    shadow.attempted = [];
    this.#noteVote(id);
  }

  /**
   * Called when a node has opened its files. They must contain everything that the node has promised,
   * except for entries that it knows to be lost by damage.
   */
  restarted(id: NodeId, found: FoundFiles): void {
    const shadow = this.#shadow(id);
    const { firstIndex, entries, hardState } = found;
    const base = firstIndex - 1;
    const last = entries[entries.length - 1]?.index ?? base;
    shadow.isRecovering = found.isRecovering;
    if (this.#isReplaced(shadow, base, found.baseTerm)) shadow.synced = base;
    if (found.isRecovering) {
      // An older copy of the log may have other entries in the place of the lost ones.
      const other = entries.find((entry) => entry.term !== shadow.terms.get(entry.index));
      const kept = other === undefined ? last : other.index - 1;
      for (let at = kept + 1; at <= shadow.synced; at++) {
        shadow.lost.set(placeOf(must(shadow.terms.get(at), "it was synced"), at), at);
      }
      shadow.synced = Math.min(shadow.synced, kept);
    }
    claim(
      last >= shadow.synced,
      () => `node ${id} lost entries: its log ends at ${last}, and ${shadow.synced} was synced`,
    );
    this.#takeAsCommitted(id, base, found.baseTerm);
    claim(found.appliedIndex >= base, () => `node ${id} has neither entry ${base} nor its effect`);
    for (let at = firstIndex; at <= shadow.synced; at++) {
      claim(
        entries[at - firstIndex]?.term === shadow.terms.get(at),
        () => `node ${id} holds another entry ${at} than it had synced`,
      );
    }
    this.#checkMemory(id, hardState);
    shadow.lastIndex = base;
    shadow.trail = [this.#configurationAt(base)];
    this.#record(id, entries, found.baseTerm);
    shadow.synced = shadow.lastIndex;
    shadow.hardState = hardState;
    shadow.attempted = [];
    shadow.term = hardState.term;
    shadow.commitIndex = 0;
    this.#noteVote(id);
    const missing = found.isRecovering ? null : this.#missing(id);
    claim(missing === null, () => `node ${id} has forgotten that it lost entry ${missing}`);
  }

  /**
   * Whether a snapshot has replaced a log that contradicts it, and the process ended before `installed` was
   * called. The synced entries after `base` may then be missing. They follow an entry that differs from the
   * committed one, so they can never be committed (log matching, leader completeness). No acknowledged
   * write is lost, and the node needs no recovery.
   *
   * If the log agrees with the last entry of the snapshot, the entries after it must be kept.
   */
  #isReplaced({ synced, terms }: Shadow, base: number, baseTerm: number): boolean {
    const isCommitted = this.#committedAt(base)?.term === baseTerm;
    return isCommitted && base < synced && terms.get(base) !== baseTerm;
  }

  /**
   * Called when a snapshot has replaced a node's log. `point` is the last entry that the snapshot includes.
   */
  installed(id: NodeId, point: AppliedPoint & { term: number }): void {
    const shadow = this.#shadow(id);
    claim(point.index > shadow.commitIndex, () => `node ${id} takes back what is committed`);
    this.#takeAsCommitted(id, point.index, point.term);
    this.applied(id, point);
    shadow.trail = [this.#configurationAt(point.index)];
    shadow.lastIndex = point.index;
    shadow.synced = point.index;
    shadow.commitIndex = point.index;
  }

  /**
   * Called when a node reports that its damaged data is repaired. The node must have all committed entries
   * that it had acknowledged, because it may vote from now on.
   */
  recovered(id: NodeId): void {
    const missing = this.#missing(id);
    claim(
      missing === null,
      () => `node ${id} calls itself recovered without the committed entry ${missing}`,
    );
    const shadow = this.#shadow(id);
    shadow.isRecovering = false;
    // From now on, the node counts as a holder only of entries that are in its log.
    shadow.lost.clear();
  }

  /** Whether damage has removed synced entries, and the node has not reported the end of the repair yet. */
  hasLost(id: NodeId): boolean {
    return this.#shadow(id).lost.size > 0;
  }

  /**
   * Returns the index of a committed entry that damage has removed from the node, and that the node has not
   * received again. Null if there is none. A removed entry is not needed if another entry was committed at
   * its index.
   */
  #missing(id: NodeId): number | null {
    const { lost, synced, terms } = this.#shadow(id);
    for (const [place, at] of lost) {
      const term = this.#committedAt(at)?.term;
      if (term === undefined || placeOf(term, at) !== place) continue;
      if (at > synced || terms.get(at) !== term) return at;
    }
    return null;
  }

  /**
   * Checks the term and the vote that a start found. They must be the last ones that were saved, or ones
   * whose write had begun.
   */
  #checkMemory(id: NodeId, { term, vote }: HardState): void {
    const { hardState, attempted } = this.#shadow(id);
    const isKnown = [hardState, ...attempted].some(
      (known) => known.term === term && known.vote === vote,
    );
    claim(
      isKnown,
      () =>
        `node ${id} remembers term ${term}, vote ${vote}; it had saved ` +
        `term ${hardState.term}, vote ${hardState.vote}`,
    );
  }

  /**
   * Checks that entry `through` of this term is committed, because a log may begin only after a committed
   * entry. The shadow then gets the terms of all committed entries up to it, which are equal on all nodes.
   */
  #takeAsCommitted(id: NodeId, through: number, term: number): void {
    if (through === 0) return;
    const { terms } = this.#shadow(id);
    claim(
      this.#committedAt(through)?.term === term,
      () => `node ${id} begins behind entry ${through} of term ${term}, which is not committed`,
    );
    for (let at = this.#origin; at <= through; at++)
      terms.set(at, must(this.#committedAt(at), "it is").term);
  }

  // ------------------------------------------------------------------ messages

  /** Called when a node sends a message. What the message promises must already be on the node's disk. */
  sent(from: NodeId, to: NodeId, message: PeerMessage): void {
    const shadow = this.#shadow(from);
    switch (message.type) {
      case "preVote":
        // A node must not campaign with entries that a full disk has rejected. The message may be outdated
        // when it leaves, if the node has saved the term of a new leader in the same turn.
        claim(
          shadow.terms.has(message.lastLogIndex) || message.term <= shadow.hardState.term,
          () =>
            `node ${from} campaigns with entry ${message.lastLogIndex}, which it has not written`,
        );
        break;
      case "vote":
        this.#checkVote(from, from, message.term);
        break;
      case "voteResponse":
        if (message.granted) this.#checkVote(from, to, message.term);
        break;
      case "appendAccepted":
        claim(
          message.matchIndex <= shadow.synced,
          () => `node ${from} acknowledges ${message.matchIndex}, and synced ${shadow.synced}`,
        );
        this.#checkTerm(from, message.term);
        break;
      case "append":
      case "heartbeat":
      case "appendRejected":
      case "heartbeatResponse":
        this.#checkTerm(from, message.term);
        break;
      default:
    }
  }

  #checkTerm(from: NodeId, term: number): void {
    const saved = this.#shadow(from).hardState.term;
    claim(saved >= term, () => `node ${from} shows term ${term}, and its disk has ${saved}`);
  }

  /**
   * Checks that a node votes once in a term, even if it restarts, and that the vote is on disk before it is
   * sent.
   */
  #checkVote(voter: NodeId, candidate: NodeId, term: number): void {
    const { hardState, isRecovering } = this.#shadow(voter);
    // The Raft core may end the recovery shortly before the note about the damage is deleted from the
    // disk. So a node with this note may vote if it lacks no committed entry.
    const missing = isRecovering ? this.#missing(voter) : null;
    claim(missing === null, () => `node ${voter} votes although it has lost entry ${missing}`);
    const isWritten = hardState.term === term && hardState.vote === candidate;
    claim(
      isWritten || hardState.term > term,
      () => `node ${voter} votes for ${candidate} in term ${term} before it is on disk`,
    );
    this.#voted(voter, candidate, term);
  }

  #noteVote(id: NodeId): void {
    const { term, vote } = this.#shadow(id).hardState;
    if (vote !== null) this.#voted(id, vote, term);
  }

  #voted(voter: NodeId, candidate: NodeId, term: number): void {
    const place = `${this.#shadow(voter).incarnation} ${term}`;
    const known = this.#votes.get(place);
    claim(
      known === undefined || known === candidate,
      () => `node ${voter} votes for ${known} and ${candidate} in term ${term}`,
    );
    this.#votes.set(place, candidate);
  }

  // ------------------------------------------------------------------ commits, elections and members

  /** Called after every event of a node. */
  observed(seen: Observed): void {
    const { id, term, isLeader, commitIndex, durableIndex } = seen;
    const shadow = this.#shadow(id);
    if (term !== shadow.term) {
      claim(term > shadow.term, () => `the term of node ${id} goes back to ${term}`);
      shadow.term = term;
    }
    if (isLeader && this.#leaders.get(term) !== shadow.incarnation) this.#checkNewLeader(id, term);
    const { trail } = shadow;
    while ((trail[1]?.index ?? Infinity) <= durableIndex) trail.shift();
    if (commitIndex === shadow.commitIndex) {
      this.#checkChanges(seen, shadow);
      return;
    }
    claim(commitIndex > shadow.commitIndex, () => `the commit index of node ${id} goes back`);
    this.committed(seen);
    this.#checkChanges(seen, shadow);
  }

  /**
   * Checks the entries that a node has newly committed. If a leader's process ends in the middle of an
   * event, this is called instead of `observed`, because nothing else can be checked then.
   */
  committed({ id, term, commitIndex, configuration }: Observed): void {
    const shadow = this.#shadow(id);
    for (let at = Math.max(shadow.commitIndex, this.#origin) + 1; at <= commitIndex; at++) {
      this.#checkCommitted(id, { at, term, configuration });
    }
    shadow.commitIndex = Math.max(shadow.commitIndex, commitIndex);
  }

  /**
   * Checks changes of the configuration (thesis §4.1):
   *
   * - A node does not use a configuration that was truncated from its log.
   * - At most one change is not committed yet.
   * - A leader changes the members only after an entry of its own term is committed.
   */
  #checkChanges({ id, isLeader, configuration, isWritten }: Observed, shadow: Shadow): void {
    const { trail, terms, lastIndex } = shadow;
    const { revision } = configuration;
    const base = trail[0]?.index ?? 0;
    if (isWritten && revision > base && revision <= lastIndex) {
      claim(
        trail.some(({ index: at }) => at === revision),
        () => `node ${id} goes by configuration ${revision}, which is not in its log`,
      );
    }
    if (trail.length < 2) return;
    const pending = trail.filter(({ index: at }) => at > this.lastCommitted);
    claim(pending.length < 2, () => `node ${id} has two changes of the members under way`);
    const [change] = pending;
    if (!change || !isLeader || terms.get(change.index) !== shadow.term) return;
    // The first entry of an empty log may be a configuration that adds features. The rule does not
    // apply to it, because the members stay the same.
    const { configuration: formed } = this.#configurationAt(0);
    if (change.index === 1 && haveSameMembers(change.configuration, formed)) return;
    const inTerm = terms.get(change.index);
    // Entries of later terms are skipped: other nodes may already have committed entries of a newer
    // leader.
    const isEarlier = this.#committed.findLast(({ term }) => term <= (inTerm ?? 0));
    claim(
      isEarlier?.term === inTerm,
      () => `node ${id} changes the members before an entry of its term is committed`,
    );
  }

  applied(id: NodeId, point: AppliedPoint): void {
    const known = this.#points.get(point.index);
    if (known === undefined) {
      this.#points.set(point.index, point);
      return;
    }
    const isSame =
      known.entryChain === point.entryChain &&
      known.hashHigh === point.hashHigh &&
      known.hashLow === point.hashLow &&
      known.timeMs === point.timeMs &&
      known.members === point.members;
    claim(isSame, () => `node ${id} has another state at ${point.index} than another node had`);
  }

  /**
   * Called when a node has acknowledged a write to a client. `revision` is the index of the write's entry,
   * which must be committed and durable.
   */
  acknowledged(id: NodeId, revision: Index): void {
    this.lastAcknowledged = Math.max(this.lastAcknowledged, revision);
    const committed = this.#committedAt(revision);
    claim(committed !== undefined, () => `node ${id} acknowledges ${revision}, not committed`);
    const { term, trail } = committed;
    this.#checkDurable(id, { at: revision, term, trail });
  }

  #shadow(id: NodeId): Shadow {
    return must(
      this.#nodes().find((node) => node.id === id),
      "every node has a shadow",
    ).shadow;
  }

  #committedAt(at: number): Committed | undefined {
    return this.#committed[at - this.#origin];
  }

  /** Adds entries to the shadow of a node. */
  #record(id: NodeId, entries: readonly LogEntry[], termBefore: number): void {
    const shadow = this.#shadow(id);
    let previousTerm = termBefore;
    if (entries[0]) cutTrail(shadow, entries[0].index);
    for (const entry of entries) {
      const configuration = this.#entries.add(id, entry, previousTerm);
      if (configuration) shadow.trail.push({ index: entry.index, configuration });
      shadow.terms.set(entry.index, entry.term);
      shadow.lastIndex = entry.index;
      previousTerm = entry.term;
    }
  }

  /** Checks election safety and leader completeness (Raft figure 3). */
  #checkNewLeader(id: NodeId, term: number): void {
    const known = this.#leaders.get(term);
    const shadow = this.#shadow(id);
    const { incarnation, trail } = shadow;
    const newest = must(trail[trail.length - 1], "a log has a configuration").configuration;
    // The only voter wins before it saves its vote. While its disk is full, `#checkTerm` keeps it from showing the term.
    if (shadow.hardState.term < term && isMajority(newest, (voter) => voter.id === id)) return;
    claim(known === undefined, () => `${known} and ${incarnation} both lead term ${term}`);
    this.#leaders.set(term, incarnation);
    if (term > (this.newestLeader?.term ?? 0)) this.newestLeader = { id, term };
    const hasVoted = (voter: Member): boolean =>
      this.#votes.get(`${voter.incarnation} ${term}`) === id;
    claim(
      isMajority(newest, hasVoted),
      () => `node ${id} leads term ${term} without the votes of a majority`,
    );
    // A leader needs only the entries that were committed in earlier terms: other nodes may already
    // have committed entries in later terms. By log matching, it is enough to check the newest entry
    // that the leader needs.
    for (let at = this.lastCommitted; at > this.#origin; at--) {
      const { term: entryTerm, inTerm } = must(this.#committedAt(at), "it is committed");
      if (inTerm >= term) continue;
      const has = at <= shadow.lastIndex && shadow.terms.get(at) === entryTerm;
      claim(has, () => `node ${id} leads term ${term} without the committed entry ${at}`);
      break;
    }
  }

  #checkCommitted(
    id: NodeId,
    { at, term, configuration }: { at: number; term: number; configuration: Configuration },
  ): void {
    const shadow = this.#shadow(id);
    claim(at <= shadow.lastIndex, () => `node ${id} commits entry ${at}, which it does not have`);
    const entryTerm = must(shadow.terms.get(at), "it is in the log");
    const known = this.#committedAt(at);
    if (known) {
      claim(
        known.term === entryTerm,
        () => `node ${id} commits entry ${at} of term ${entryTerm}, others of ${known.term}`,
      );
      return;
    }
    const trail = this.#judges(shadow, at, configuration);
    this.#checkDurable(id, { at, term: entryTerm, trail });
    this.#committed.push({ term: entryTerm, inTerm: term, trail });
    const next = this.#entries.configurationAt(entryTerm, at);
    if (next) {
      const newcomer = unheraldedVoter(this.#configurationAt(at).configuration, next);
      claim(newcomer === undefined, () => `node ${newcomer?.id} votes and was never promoted`);
      this.#configurations.push({ index: at, configuration: next });
    }
  }

  /**
   * Returns the configurations whose majorities may have committed entry `at`. They are in this node's
   * trail, or newer and known only to other nodes. The second happens if the leader ended before it was
   * observed, or if its disk is full. `newest` is the configuration that this node uses.
   */
  #judges({ trail }: Shadow, at: number, newest: Configuration): Trail {
    const first = Math.max(0, trail.findLastIndex(({ index: place }) => place <= at) - 1);
    const own = first === 0 ? [...trail] : trail.slice(first);
    let last = own[own.length - 1]?.index ?? 0;
    if (newest.revision > last) own.push({ index: newest.revision, configuration: newest });
    last = Math.max(last, newest.revision);
    for (const { shadow } of this.#nodes()) {
      for (const dated of shadow.trail) if (dated.index > Math.max(at, last)) own.push(dated);
      last = own[own.length - 1]?.index ?? 0;
    }
    for (const { life } of this.#nodes()) {
      const current = life?.replica?.configurations.current;
      if (current === undefined || current.revision <= Math.max(at, last)) continue;
      own.push({ index: current.revision, configuration: current });
      last = current.revision;
    }
    return own;
  }

  /** Returns the configuration in force at a committed index. */
  #configurationAt(at: number): DatedConfiguration {
    return must(inForceAt(this.#configurations, at), "the cluster was formed with one");
  }

  /**
   * Returns the newest committed configuration, and the configurations in the nodes' logs that are not
   * committed yet. If `all` is true, committed ones in the logs are included, because a node may not know
   * that they were replaced.
   */
  configurationsInForce(all: boolean): Configuration[] {
    const found = [this.#configurationAt(this.lastCommitted).configuration];
    for (const { shadow } of this.#nodes()) {
      for (const { index: at, configuration } of shadow.trail) {
        if (all || at > this.lastCommitted) found.push(configuration);
      }
    }
    return found;
  }

  /**
   * Returns the first committed configuration after index `revision`. Null if there is none. No node may be
   * observed to have committed it: a leader with a full disk can commit an entry that only the disks of other
   * nodes have, and the checks look only at entries in a node's own log.
   */
  configurationAfter(revision: number): Configuration | null {
    const seen = this.#configurations.find(({ index: at }) => at > revision);
    if (seen) return seen.configuration;
    const { lastCommitted: committed } = this;
    let next: DatedConfiguration | null = null;
    for (const { shadow } of this.#nodes()) {
      for (const dated of shadow.trail) {
        const { index: at } = dated;
        if (at <= committed || at >= (next?.index ?? Infinity)) continue;
        const isHolder = this.#holders(at, must(shadow.terms.get(at), "it is in the log"));
        if (mayBeCommitted(shadow.trail, at, isHolder)) next = dated;
      }
    }
    return next?.configuration ?? null;
  }

  #checkDurable(id: NodeId, { at, term, trail }: { at: number; term: number; trail: Trail }): void {
    const isHolder = this.#holders(at, term);
    claim(mayBeCommitted(trail, at, isHolder), () => {
      const members = trail[trail.length - 1]?.configuration.members ?? [];
      const holders = members.filter(isHolder).map((member) => member.id);
      return `node ${id} takes entry ${at} for committed; it is durable on ${holders.join(",")} only`;
    });
  }

  /** Returns a predicate: whether this entry is durable in the data directory of a member. */
  #holders(at: number, term: number): (member: Member) => boolean {
    return ({ incarnation }) => {
      const shadow = this.#everyShadow.get(incarnation);
      if (!shadow) return false;
      // The member may have acknowledged the entry before damage removed it, and a leader may have
      // counted it.
      if (shadow.lost.has(placeOf(term, at))) return true;
      return shadow.synced >= at && shadow.terms.get(at) === term;
    };
  }
}
