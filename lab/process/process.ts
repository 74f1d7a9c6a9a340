/**
 * One simulated machine: a disk, a clock, and the process of one node. The process runs the real node and the
 * real storage code. Disk, clock, network, random numbers and the file of the state machine are simulated.
 *
 * Terms:
 *
 * - *life*: one run of the process as a member of the cluster. The disk outlasts it.
 * - *directory*: the data directory of the node. After `wipe` the node gets a new one, with a new incarnation.
 * - *newcomer*: a node with an empty directory, which waits until the cluster adds it.
 *
 * Messages, timers and requests reach the node as events:
 *
 *   1. `enter` runs the event. If the process is paused or busy, the event waits in the backlog.
 *   2. A slow disk operation calls `stall`. Everything that the event does after it happens later, and the
 *      process is busy until then.
 *   3. `look` passes the new state of the node to the checks.
 *
 * A simulated fault or a downgrade may end the process in the middle of an event. Any other error is a bug,
 * and fails the simulation.
 */

import { Formation, type Formed } from "../../server/replica/members/formation.ts";
import type { PeerIdentity } from "../../server/protocol/peer-identity.ts";
import type { Replica } from "../../server/replica/loop/replica.ts";
import { ReplicaDiffers } from "../../server/replica/loop/replica-comparison.ts";
import type { Clock, LogStore, Network } from "../../server/ports.ts";
import { configuration, hasOtherVoter } from "../../server/raft/configuration.ts";
import type { NodeId } from "../../server/raft/entry.ts";
import { NewerEntry } from "../../server/state/keys/newer-entry.ts";
import { Roster } from "../../server/replica/members/roster.ts";
import { DiskError } from "../../storage/disk/disk.ts";
import type { GroupFiles, GroupOptions, Suspect } from "../../storage/directory/group-files.ts";
import { SnapshotFiles } from "../../storage/snapshots/snapshot-files.ts";
import { readIdentity, writeIdentity, type Identity } from "../../storage/directory/identity.ts";
import { LogDamaged } from "../../storage/log/damage.ts";
import { ownerOf } from "../../storage/disk/owner.ts";
import { SeededRandom } from "../world/random.ts";
import { SimClock } from "../world/clock.ts";
import { formatGroup } from "./formatting.ts";
import { CheckedReplica, openFiles } from "./checked-replica.ts";
import { incarnationOf, memberNamed, nodePath, simulatedGroup } from "./directories.ts";
import { emptyShadow, type Shadow } from "../checks/shadow.ts";
import type { Contact } from "../checks/contact.ts";
import { SimDisk, SimulatedCrash } from "../world/disk.ts";
import { type AppliedPoint, MachineFile, type SimMachine } from "../state/machine.ts";
import type { Surroundings } from "./surroundings.ts";
import { claim } from "../world/trace.ts";
import { versionFeatures, type Version } from "../state/versions.ts";
import { Watching } from "./watching.ts";

/** One run of the process as a member of the cluster, from its start to its end. */
export interface Life {
  readonly replica: Replica;
  readonly checked: CheckedReplica;
  readonly number: number;
  readonly log: LogStore;
  readonly contact: Contact;
  readonly roster: Roster;
  /** Null if the simulation has no watchers. */
  readonly watching: Watching | null;
}

export class SimProcess {
  readonly id: NodeId;
  readonly disk: SimDisk;
  readonly machineFile = new MachineFile();
  shadow: Shadow;
  /** Set while the node waits with an empty directory. Null if it is a member or does not run. */
  newcomer: { readonly identity: PeerIdentity; readonly formation: Formation } | null = null;
  readonly #world: Surroundings;
  readonly #random: SeededRandom;
  life: Life | null = null;
  /** Reason why the node refuses to start until its directory is wiped. Null if it can start. */
  refusal: string | null = null;
  #wasDamaged = false;
  /** The version of kv that the next start runs. */
  installed: Version;
  /** The version of kv that runs now, or ran last. */
  #version: Version;
  /** True if the newer version of kv has run on the current directory. */
  wasUpgraded = false;
  /** True if an earlier directory was wiped before its damage was repaired. */
  hadDamage = false;
  /** True if the machine loses power at the next end of the process. Unsynced data may then be lost. */
  crashLosesPower = false;
  #suspect: Suspect | null = null;
  #lives = 0;
  #directories = 0;
  #blockedUntilMs = 0;
  #backlog: (() => void)[] = [];
  /** Simulated time at which the backlog is processed next. 0 if that is not scheduled. */
  #wakeMs = 0;
  /** Milliseconds that the running event has taken so far. */
  #stallMs = 0;
  readonly clock: SimClock;

  constructor(id: NodeId, world: Surroundings, seed: number) {
    this.id = id;
    this.#world = world;
    this.#random = new SeededRandom(seed);
    this.installed = world.options.firstVersion;
    this.#version = this.installed;
    this.clock = new SimClock({ time: world.time, nowMs: () => this.nowMs });
    this.disk = new SimDisk(this.#random);
    this.shadow = emptyShadow(this.#nextIncarnation());
  }

  /**
   * Call when a fault damages the files of this node, or is about to. Without this call, the simulation fails
   * when the node finds the damage.
   */
  damaged(): void {
    this.#wasDamaged = true;
  }

  /** True from `damaged` until all damage is repaired and the node has every lost entry again. */
  get isDamaged(): boolean {
    if (!this.#wasDamaged) return false;
    const isMending = this.life === null || this.life.replica.info.repairs !== null;
    const { isDamaged, silentChange } = this.machineFile;
    const isDone = !isMending && !this.disk.isDamaged && !isDamaged && silentChange === 0;
    if (!isDone || this.#world.checks.hasLost(this.id)) return true;
    this.#wasDamaged = false;
    this.#world.coverage.add("nothing is left of a damage");
    return false;
  }

  /** Creates the files of a founding member of the cluster. Call before the first start. */
  format(): void {
    const { clusterId, formed } = this.#world;
    this.disk.makeDirectory(nodePath);
    this.#saveFormation({ clusterId, members: formed.members });
  }

  /**
   * Creates the group's files, then writes the identity, as the real node does. If a crash comes in between,
   * the directory still belongs to no cluster.
   */
  #saveFormation({ clusterId, members }: Formed): Identity {
    formatGroup(this.#groupOptions(), this.#random.float() < 0.3);
    this.disk.syncDirectory(nodePath);
    const { incarnation } = this.shadow;
    const identity = { nodeId: this.id, incarnation, clusterId, members };
    writeIdentity(this.disk, nodePath, identity);
    return identity;
  }

  #nextIncarnation(): string {
    this.#directories++;
    return incarnationOf(this.id, this.#directories);
  }

  // ------------------------------------------------------------------ starting and ending

  start(): void {
    claim(this.life === null, () => `node ${this.id} is started twice`);
    if (this.refusal !== null) return;
    this.#version = this.installed;
    this.wasUpgraded ||= this.#version === "newer";
    this.disk.interfere = (operation, path) => this.#world.interfere(this, operation, path);
    try {
      const identity = this.#readIdentity();
      if (identity && identity.clusterId !== null) this.#open(identity);
      else if (identity) this.#wait();
    } catch (error) {
      this.#ended(error);
    }
  }

  /** Makes the newcomer a member. Call when a peer's configuration names its directory. */
  form(formed: Formed): void {
    claim(
      formed.clusterId === this.#world.clusterId,
      () => `node ${this.id} forms another cluster, ${formed.clusterId}`,
    );
    this.newcomer = null;
    try {
      this.#open(this.#saveFormation(formed));
    } catch (error) {
      this.#ended(error);
    }
  }

  /** The identity that this node sends to its peers. Null if it does not run. */
  get identity(): PeerIdentity | null {
    return this.life?.roster.identity ?? this.newcomer?.identity ?? null;
  }

  /**
   * Ends the process because its directory was removed from the cluster. The node does not start again until
   * the directory is wiped.
   */
  leave(): void {
    this.kill(false);
    this.newcomer = null;
    this.#refuse("retired");
  }

  /**
   * Ends the process as `kill -9` does. If `losesPower` is true, the machine loses power too, and unsynced data
   * may be lost.
   */
  kill(losesPower: boolean): void {
    this.crashLosesPower ||= losesPower;
    this.#ended(new SimulatedCrash("killed"));
  }

  /**
   * Ends the process as SIGTERM does, and saves the change history for watchers that return. Unlike the real
   * program, a leader does not transfer its leadership first.
   */
  end(): void {
    const { life } = this;
    if (!life) return;
    this.enterWithDisk(life, () => {
      life.watching?.close();
      life.replica.stop();
      life.watching?.save();
      life.replica.machine.sync();
      this.#world.coverage.add("ended in order");
      throw new SimulatedCrash("in order");
    });
  }

  /** Kills the process and deletes the directory. The next start creates a new one. */
  wipe(): void {
    this.hadDamage ||= this.isDamaged;
    this.#wasDamaged = false;
    this.wasUpgraded = false;
    if (this.life) this.kill(false);
    this.newcomer = null;
    this.refusal = null;
    this.disk.wipe();
    this.disk.capacityBytes = Infinity;
    this.machineFile.wipe();
    this.#suspect = null;
    this.shadow = emptyShadow(this.#nextIncarnation());
    this.#world.checks.opened(this.shadow);
  }

  /** Pauses the process for `ms` milliseconds. Its connections stay open. */
  pause(ms: number): void {
    this.#blockedUntilMs = Math.max(this.#blockedUntilMs, this.#world.time.nowMs + ms);
  }

  /** Ends a pause or a slow disk operation now. The events in the backlog run next. */
  resume(): void {
    this.#blockedUntilMs = this.#world.time.nowMs;
    if (this.life && this.#backlog.length > 0) this.#wakeLater(this.life);
  }

  /**
   * Returns the identity in the directory. If there is none, creates one that belongs to no cluster. Returns
   * null if the identity is damaged. Then the node refuses to start.
   */
  #readIdentity(): Identity | null {
    const found = readIdentity(this.disk, nodePath);
    switch (found.kind) {
      case "found":
        return found.identity;
      case "damaged":
        claim(this.isDamaged, () => `node ${this.id} finds its identity damaged`);
        this.#refuse("identity");
        return null;
      case "none": {
        const { incarnation } = this.shadow;
        const identity = { nodeId: this.id, incarnation, clusterId: null, members: [] };
        this.disk.makeDirectory(nodePath);
        writeIdentity(this.disk, nodePath, identity);
        return identity;
      }
    }
  }

  /**
   * Makes the node a newcomer. It behaves as if `--cluster` had named the founding members of the cluster and
   * the node itself.
   */
  #wait(): void {
    if (this.newcomer) return;
    const { formed, coverage, trace, time } = this.#world;
    const { incarnation } = this.shadow;
    const others = formed.members.filter(({ id }) => id !== this.id);
    const members = [...others, memberNamed(this.id, "")].map((member) => ({
      ...member,
      incarnation: null,
    }));
    const features = versionFeatures(this.#version);
    const own = { nodeId: this.id, incarnation, clusterId: null };
    const identity = { ...own, members, revision: 0, features };
    const formation = new Formation({ self: this.id, incarnation, plan: members });
    this.newcomer = { identity, formation };
    coverage.add("an empty directory waits to be taken in");
    trace.note(time.nowMs, "waits with an empty directory", this.id, incarnation);
    this.#world.metOthers();
  }

  #refuse(reason: string): void {
    this.refusal = reason;
    this.#world.coverage.add(`refused to start: ${reason}`);
    this.#world.trace.note(this.#world.time.nowMs, "refuses to start:", this.id, reason);
  }

  #open(identity: Identity): void {
    const { checks, coverage, trace, time, formed, changes, isAnythingDamaged } = this.#world;
    const { limits, seriesTree } = this.#world.options;
    const { id, disk, machineFile } = this;
    const onApplied = (point: AppliedPoint): void => checks.applied(id, point);
    const opened = openFiles(
      {
        ...this.#groupOptions(),
        hasPeers: (newest) => hasOtherVoter(newest ?? configuration(identity.members), id),
        ...(this.#suspect && { suspect: this.#suspect }),
      },
      machineFile,
      { formed, onApplied, changes, limits, seriesTree, version: this.#version },
    );
    this.#suspect = null;
    if (!opened.ok) {
      const { path, detail } = opened.damage;
      claim(
        this.isDamaged,
        () => `node ${this.id} finds damage without a fault: ${path} ${detail}`,
      );
      const file = path.endsWith(".log") ? "the log" : path;
      this.#refuse(`${file}: ${detail.replace(/^at byte \d+, /, "")}`);
      return;
    }
    const { files } = opened;
    const { machine, note, verdict } = files;
    const checked = new CheckedReplica({
      id,
      checks,
      coverage,
      limits,
      disk,
      directory: simulatedGroup,
      files,
      machineFile,
      isAnythingDamaged,
    });
    if (verdict.includes("is being repaired")) {
      claim(this.isDamaged, () => `node ${this.id} repairs files without damage: ${verdict}`);
      coverage.add(
        note.current.log === null ? "a damaged state is mended" : "a damaged log is mended",
      );
    }
    this.#world.started(this);
    trace.note(time.nowMs, "starts:", this.id, verdict);
    this.#lives++;
    this.#blockedUntilMs = time.nowMs;
    this.#backlog = [];
    const surroundings = { ...this.#world, id, disk, machine, clock: this.#clock() };
    const hasLeader = (): boolean =>
      this.life !== null && this.life.replica.leadership.leaderId !== null;
    // Created before the node, so that the history gets the changes of each entry that the node applies.
    const watching =
      changes && new Watching({ ...surroundings, changes, hasLeader, version: this.#version });
    const replica = this.#createReplica({ checked, files, identity, watching });
    watching?.formed(replica);
    const { clusterId } = this.#world;
    const { incarnation } = identity;
    const { configurations } = replica;
    const life: Life = {
      replica,
      checked,
      roster: new Roster({
        self: this.id,
        incarnation,
        clusterId,
        configurations,
        address: memberNamed(this.id, ""),
        features: versionFeatures(this.#version),
      }),
      number: this.#lives,
      log: checked.log,
      contact: checked.contact,
      watching,
    };
    this.life = life;
    this.#world.metOthers();
    this.enter(life, () => life.replica.start());
  }

  #createReplica({
    checked,
    files: { machine, members: memberNote },
    identity: { incarnation, members },
    watching,
  }: Pick<Life, "checked" | "watching"> & {
    files: GroupFiles<SimMachine>;
    identity: Identity;
  }): Replica {
    const { coverage, clusterId } = this.#world;
    const formed = configuration(members);
    const snapshots = new SnapshotFiles({
      ...this.#groupOptions(),
      clusterId,
      drawId: () => this.#random.below(2 ** 48),
      machine,
      log: checked.log,
      formed,
    });
    const isCurrent = this.#inThisLife;
    const { backgroundSyncs } = this.#world;
    const clock = this.#clock();
    this.disk.inBackground = (sync) => void clock.after(backgroundSyncs?.begin(this) ?? 0, sync);
    return checked.create({
      incarnation,
      features: versionFeatures(this.#version),
      configurationChanged: (now) => {
        if (!isCurrent()) return;
        memberNote.save(now.committed);
        this.life?.roster.update(now);
        this.#world.metOthers();
      },
      formed,
      clock,
      random: { fraction: () => this.#random.float(), bytes: (count) => new Uint8Array(count) },
      network: this.#network(isCurrent),
      syncsInBackground: () => backgroundSyncs?.isUsed() ?? false,
      snapshots,
      ...(watching?.history && { history: watching.history }),
      fatal: (error) => this.#ended(error),
      leadershipChanged: ({ role, term }) => {
        coverage.add(`became ${role}`);
        this.#world.trace.note(this.#world.time.nowMs, `${role} in term`, this.id, term);
      },
    });
  }

  /**
   * Called when the process ends. Throws `error` again if no simulated fault or downgrade explains it, because
   * then the node has a bug.
   */
  #ended(error: unknown): void {
    const { time, trace, coverage } = this.#world;
    // Read before `life` becomes null, because damage counts as unrepaired while the node is down. Repaired
    // damage does not explain an error.
    const { isDamaged, life } = this;
    const isFault = error instanceof SimulatedCrash || error instanceof DiskError;
    const isFoundDamage =
      isDamaged && (error instanceof LogDamaged || error instanceof ReplicaDiffers);
    // A feature is activated only when all members know it. So only a node that was downgraded can find an
    // entry that it does not know.
    const isOutdated = error instanceof NewerEntry && this.#version === "older" && this.wasUpgraded;
    if (!isFault && !isFoundDamage && !isOutdated) throw error;
    // A full disk may end a start, which is tried again later. It must not end a running node.
    claim(
      life === null || !(error instanceof DiskError && error.code === "ENOSPC"),
      () => `node ${this.id} ends because its disk is full: ${error.message}`,
    );
    const name = error instanceof DiskError ? error.code : error.name;
    coverage.add(`ended by ${name}`);
    if (life?.replica.pausedAs) {
      coverage.add(`${this.crashLosesPower ? "lost power" : "ended"} during a background sync`);
    }
    life?.checked.end();
    trace.note(time.nowMs, "ends:", this.id, error.message);
    this.life = null;
    this.newcomer = null;
    this.disk.kill();
    // The next start verifies or replaces the files in which the running node has found damage.
    if (isFoundDamage) {
      const part = error instanceof LogDamaged ? "log" : "both";
      this.#suspect = { part, detail: error.message };
    }
    if (this.crashLosesPower) {
      const keep = this.#random.pick([0, 0.1, 0.5, 0.9, this.#random.float()]);
      this.disk.losePower(keep);
      this.machineFile.losePower(this.#random, keep);
      this.crashLosesPower = false;
      coverage.add("lost power");
    }
    this.#world.died(this, life);
  }

  // ------------------------------------------------------------------ events

  /**
   * Runs an event in the process. If the process is paused or busy, the event waits in the backlog. If `life`
   * ends before the event runs, the event is dropped.
   */
  enter(life: Life, run: () => void): void {
    if (this.life !== life) return;
    const { time } = this.#world;
    if (time.nowMs < this.#blockedUntilMs || this.#backlog.length > 0) {
      this.#backlog.push(run);
      this.#wakeLater(life);
      return;
    }
    this.#runNow(life, run);
  }

  /** Runs an event that uses the disk outside the loop of the node. A fault of the disk ends the process. */
  enterWithDisk(life: Life, run: () => void): void {
    this.enter(life, () => {
      try {
        run();
      } catch (error) {
        this.#ended(error);
      }
    });
  }

  #runNow(life: Life, run: () => void): void {
    this.#stallMs = 0;
    run();
    this.#blockedUntilMs = this.#world.time.nowMs + this.#stallMs;
    this.#stallMs = 0;
    if (this.life === life) this.look();
  }

  /** Passes the current state of the node to the checks. Does nothing if it does not run. */
  look(): void {
    this.life?.checked.look();
  }

  #wakeLater(life: Life): void {
    const { time } = this.#world;
    if (this.#wakeMs > time.nowMs && this.#wakeMs <= this.#blockedUntilMs) return;
    this.#wakeMs = this.#blockedUntilMs;
    time.at(this.#blockedUntilMs, () => {
      this.#wakeMs = 0;
      if (this.life === life) this.#workOff(life);
      else if (this.life && this.#backlog.length > 0) this.#wakeLater(this.life);
    });
  }

  #workOff(life: Life): void {
    const { time } = this.#world;
    while (this.life === life && this.#backlog.length > 0) {
      if (time.nowMs < this.#blockedUntilMs) {
        this.#wakeLater(life);
        return;
      }
      const run = this.#backlog.shift();
      if (run) this.#runNow(life, run);
    }
  }

  /** Delays everything that the running event does from now on by `ms` milliseconds. */
  stall(ms: number): void {
    this.#stallMs += ms;
  }

  /** Simulated time for the process, in milliseconds. Includes the delays of the running event. */
  get nowMs(): number {
    return this.#world.time.nowMs + this.#stallMs;
  }

  // ------------------------------------------------------------------ ports

  /** Returns a function that tells whether the life that starts now still runs. */
  get #inThisLife(): () => boolean {
    const number = this.#lives;
    return () => this.life?.number === number;
  }

  #clock(): Clock {
    const isCurrent = this.#inThisLife;
    return this.clock.port((run) => {
      if (isCurrent() && this.life) this.enter(this.life, run);
    });
  }

  #network(isCurrent: () => boolean): Network {
    return {
      send: (to, message) => isCurrent() && this.#world.send(this, to, message),
      flush: () => {},
      isConnected: (peer) => this.#world.isConnected(this.id, peer),
      identityOf: (peer) => this.#world.identityOf(this.id, peer),
    };
  }

  #groupOptions(): GroupOptions {
    return {
      disk: this.disk,
      directory: simulatedGroup,
      group: 0,
      owner: ownerOf(this.#world.clusterId, this.shadow.incarnation),
      drawSalt: () => this.#random.below(2 ** 32),
      logSizes: this.#world.options.logSizes,
    };
  }
}
