/**
 * One simulated machine: a disk, a clock, and the process of one node. The process runs the real replicas and the
 * real storage code. Disk, clock, network, random numbers and the files of the state machines are simulated.
 *
 * Terms:
 *
 * - *life*: one run of the process as a member of the cluster. The disk outlasts it.
 * - *directory*: the data directory of the node. After `wipe` the node gets a new one, with a new incarnation.
 * - *newcomer*: a node with an empty directory, which waits until the cluster adds it.
 * - *part*: the catalog, the shards and the relay of a life. Only a simulation with keyspaces has parts.
 *
 * Each life runs the replica of group 0. Its part may open any number of other replicas (`checked-replica.ts`).
 *
 * Messages, timers and requests reach the node as events:
 *
 *   1. `enter` runs the event. If the process is paused or busy, the event waits in the backlog.
 *   2. A slow disk operation calls `stall`. Everything that the event does after it happens later, and the
 *      process is busy until then.
 *   3. `look` passes the new state of each replica to the checks.
 *
 * A simulated fault or a downgrade may end the process in the middle of an event. Any other error is a bug,
 * and fails the simulation.
 */

import { must } from "../../server/base/assert.ts";
import { Formation, type Formed } from "../../server/replica/members/formation.ts";
import type { PeerIdentity } from "../../server/protocol/peer-identity.ts";
import type { Replica } from "../../server/replica/loop/replica.ts";
import { ReplicaDiffers } from "../../server/replica/loop/replica-comparison.ts";
import type { LogStore } from "../../server/ports.ts";
import { configuration, hasOtherVoter } from "../../server/raft/configuration.ts";
import type { NodeId } from "../../server/raft/entry.ts";
import { NewerEntry } from "../../server/state/features/newer-entry.ts";
import { Roster } from "../../server/replica/members/roster.ts";
import { DiskError } from "../../storage/disk/disk.ts";
import {
  createGroup,
  openGroup,
  type GroupFiles,
  type GroupOptions,
  type Suspect,
} from "../../storage/directory/group-files.ts";
import { readIdentity, writeIdentity, type Identity } from "../../storage/directory/identity.ts";
import { groupDirectory } from "../../storage/directory/replica-directories.ts";
import { LogDamaged } from "../../storage/log/damage.ts";
import { ownerOf } from "../../storage/disk/owner.ts";
import type { RandomStreams } from "../world/random.ts";
import { SimClock } from "../world/clock.ts";
import { CheckedReplica, type GroupPlace, type Host, type Wiring } from "./checked-replica.ts";
import { incarnationOf, memberNamed, nodePath } from "./directories.ts";
import type { Checks } from "../checks/checks.ts";
import { emptyShadow, type Shadow } from "../checks/shadow.ts";
import type { Contact } from "../checks/contact.ts";
import { SimDisk, SimulatedCrash } from "../world/disk.ts";
import type { Delivery } from "../world/network.ts";
import type { CommittedChanges } from "../state/changes.ts";
import { MachineFile, SimMachine } from "../state/machine.ts";
import type { ProcessPart, Surroundings } from "./surroundings.ts";
import { claim } from "../world/trace.ts";
import { versionFeatures, type Version } from "../state/versions.ts";
import { Watching } from "./watching.ts";

/** One run of the process as a member of the cluster. `replica`, `log` and `contact` belong to group 0. */
export interface Life<Part extends ProcessPart = ProcessPart> {
  readonly host: Host;
  readonly replica: Replica;
  readonly log: LogStore;
  readonly contact: Contact;
  readonly roster: Roster;
  /** Null if the simulation has no watchers of group 0. */
  readonly watching: Watching | null;
  /** Null if the simulation has no keyspaces. */
  readonly part: Part | null;
}

/** The operations of a disk that hang. */
export type HangScope = "syncs" | "everything";

export class SimProcess<Part extends ProcessPart = ProcessPart> {
  readonly id: NodeId;
  readonly disk: SimDisk;
  /** The database of group 0. */
  readonly machineFile = new MachineFile();
  /** The databases of all groups, by group. */
  readonly #machineFiles = new Map([[0, this.machineFile]]);
  /** The record that the checks keep of the files of group 0. */
  shadow: Shadow;
  /** Set while the node waits with an empty directory. Null if it is a member or does not run. */
  newcomer: { readonly identity: PeerIdentity; readonly formation: Formation } | null = null;
  readonly #world: Surroundings<Part>;
  readonly #random: RandomStreams;
  life: Life<Part> | null = null;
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
  /** The time of each sync while the disk is slow. Null if the disk is not slow. */
  slowSyncMs: number | null = null;
  #hang: { readonly untilMs: number; readonly scope: HangScope } | null = null;
  #suspect: Suspect | null = null;
  #directories = 0;
  #blockedUntilMs = 0;
  #backlog: (() => void)[] = [];
  /** Simulated time at which the backlog is processed next. 0 if that is not scheduled. */
  #wakeMs = 0;
  /** Milliseconds that the running event has taken so far. */
  #stallMs = 0;
  /** The end of the last read that has waited for the disk. A promise may read between two events. */
  #readUntilMs = 0;
  readonly clock: SimClock;

  constructor(id: NodeId, world: Surroundings<Part>, random: RandomStreams) {
    this.id = id;
    this.#world = world;
    this.#random = random.stream(`node ${id}`);
    this.installed = world.options.firstVersion;
    this.#version = this.installed;
    this.clock = new SimClock({ time: world.time, nowMs: () => this.nowMs });
    this.disk = new SimDisk(this.#random.stream("disk"));
    this.shadow = emptyShadow(this.nextIncarnation());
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
    // The format of the first released version. The next start upgrades these files.
    const hasFirstFormat = this.#random.stream("format").float() < 0.3;
    const { disk } = this;
    const { incarnation } = this.shadow;
    const options = this.groupOptions({ group: 0, incarnation });
    const { directory } = options;
    if (disk.exists(directory)) disk.remove(directory);
    disk.makeDirectory(directory);
    if (hasFirstFormat) {
      createGroup({ ...options, owner: 0 });
      disk.remove(`${directory}/synced`);
      disk.syncDirectory(directory);
    } else createGroup(options);
    disk.syncDirectory(nodePath);
    const identity = { nodeId: this.id, incarnation, clusterId, members };
    writeIdentity(this.disk, nodePath, identity);
    return identity;
  }

  /** The incarnation for a new directory of the node, or of one of its replicas. */
  nextIncarnation(): string {
    this.#directories++;
    return incarnationOf(this.id, this.#directories);
  }

  // ------------------------------------------------------------------ starting and ending

  /** Does nothing if the process runs, or if the node refuses to start. */
  start(): void {
    if (this.life !== null || this.refusal !== null) return;
    this.#version = this.installed;
    this.wasUpgraded ||= this.#version === "newer";
    this.#connectDisk();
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

  /** The part of the running process. Null if the process does not run, or if the simulation has no keyspaces. */
  get process(): Part | null {
    return this.life?.part ?? null;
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
    this.shadow = emptyShadow(this.nextIncarnation());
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

  /** The machine loses power at a disk operation on a path that contains `text`, after `operationsBefore` of them. */
  crashAt(text: string, operationsBefore: number): void {
    let left = operationsBefore;
    this.disk.interfere = (operation, path) => {
      if (!path.includes(text) || left-- > 0) return this.#world.interfere(this, operation, path);
      this.crashLosesPower = true;
      return { kind: "crash" };
    };
  }

  /** Empties the cache of a running machine. The first read of each row and of each page of a file then takes `readMs`. */
  dropCaches(readMs: number): void {
    const { clock, replicas } = must(this.life, "the process runs").host;
    const durationMs = (reads: number): number => this.#accessHangsForMs + reads * readMs;
    const block = (reads = 1): void => {
      this.#readUntilMs = this.nowMs + durationMs(reads);
      this.#blockedUntilMs = Math.max(this.#blockedUntilMs, this.#readUntilMs);
    };
    const after = (reads: number, done: () => void): void =>
      void clock.after(durationMs(reads), done);
    this.disk.dropCache(block);
    for (const { files } of replicas.values()) files.machine.dropCache({ block, after });
  }

  /** Operations that begin within `ms` end only after that time. Reads and writes block the process, which must be running. */
  hangDisk(ms: number, scope: HangScope): void {
    this.#hang = { untilMs: this.#world.time.nowMs + ms, scope };
    if (scope === "everything") this.dropCaches(0);
  }

  /** The time of a sync that begins now. The surroundings apply it. Null if the disk is neither slow nor hung. */
  get faultySyncMs(): number | null {
    return this.#hangsForMs > 0 ? this.#hangsForMs : this.slowSyncMs;
  }

  get #hangsForMs(): number {
    return Math.max(0, (this.#hang?.untilMs ?? 0) - this.nowMs);
  }

  /** The time for which a read or a write hangs if it begins now. */
  get #accessHangsForMs(): number {
    return this.#hang?.scope === "everything" ? this.#hangsForMs : 0;
  }

  fullDisk(): void {
    this.disk.capacityBytes = this.disk.usedBytes;
    for (const file of this.#machineFiles.values()) file.isFull = true;
  }

  /** Ends a pause, a slow or full disk, and `crashAt`. A process that has ended stays down. */
  heal(): void {
    this.resume();
    this.slowSyncMs = null;
    this.#hang = null;
    this.#connectDisk();
    this.disk.capacityBytes = Infinity;
    for (const file of this.#machineFiles.values()) file.isFull = false;
  }

  /** The end of a pause or of a slow disk operation. It is in the past if the process is free. */
  get busyUntilMs(): number {
    return this.#blockedUntilMs;
  }

  /** True if the process runs, and is paused or has a slow or full disk. */
  get hasFault(): boolean {
    const isPaused = this.#blockedUntilMs > this.#world.time.nowMs;
    return (
      this.life !== null && (isPaused || this.faultySyncMs !== null || this.machineFile.isFull)
    );
  }

  /** True if a replica waits for a sync in the background. */
  get isSyncing(): boolean {
    return [...(this.life?.host.replicas.values() ?? [])].some(({ replica }) => replica?.isSyncing);
  }

  #connectDisk(): void {
    this.disk.interfere = (operation, path) => {
      const hangsForMs = operation === "backgroundSync" ? 0 : this.#accessHangsForMs;
      if (hangsForMs > 0) this.stall(hangsForMs);
      return this.#world.interfere(this, operation, path);
    };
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

  #open({ incarnation, members }: Identity): void {
    const { id } = this;
    const { backgroundSyncs, changes, checks, clusterId, time, trace } = this.#world;
    const place = { group: 0, incarnation, members };
    const files = this.openFiles(place, { checks, changes });
    if (files === null) return;
    const host = this.#newHost();
    const checked = new CheckedReplica(host, { place, files, checks });
    this.#world.started(this);
    trace.note(time.nowMs, "starts:", id, files.verdict);
    this.#blockedUntilMs = time.nowMs;
    this.#backlog = [];
    // Created before the replica, so that the history gets the changes of each entry that the replica applies.
    const watching = changes && new Watching(host, checked, changes);
    this.disk.inBackground = (sync) =>
      void host.clock.after(backgroundSyncs?.begin(this) ?? 0, sync);
    const wiring: Wiring = {
      network: host.network,
      fatal: host.fatal,
      isWatched: () => watching?.watches.isAwaited === true,
      syncsInBackground: (lastSyncMs) => backgroundSyncs?.isUsed(lastSyncMs) ?? false,
      configurationChanged: (now) => {
        if (!host.isAlive()) return;
        files.members.save(now.committed);
        this.life?.roster.update(now);
        this.#world.metOthers();
      },
    };
    const part = this.#world.partOf?.(host, checked, wiring) ?? null;
    const replica = part?.cluster.replica ?? checked.create(wiring);
    watching?.formed(replica);
    const roster = new Roster({
      self: id,
      incarnation,
      clusterId,
      configurations: replica.configurations,
      address: memberNamed(id, ""),
      features: versionFeatures(this.#version),
    });
    const { log, contact } = checked;
    this.life = { host, replica, log, contact, roster, watching, part };
    this.#world.metOthers();
    host.enter(() => (part ?? replica).start());
  }

  #newHost(): Host {
    const world = this.#world;
    const isAlive = (): boolean => this.life?.host === host;
    const enter = (run: () => void): void => {
      if (this.life?.host === host) this.enter(this.life, run);
    };
    const host: Host = {
      machine: this,
      world,
      random: this.#random.stream("replicas"),
      version: this.#version,
      replicas: new Map(),
      isAlive,
      enter,
      fatal: (error) => this.#ended(error),
      clock: this.clock.port(enter),
      network: {
        send: (to, message) => isAlive() && world.send(this, to, message),
        sendToReplica: (to, route, message) => isAlive() && world.send(this, to, message, route),
        flush: () => {},
        isConnected: (peer) => world.isConnected(this.id, peer),
        identityOf: (peer) => world.identityOf(this.id, peer),
      },
    };
    return host;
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
    if (this.isSyncing) {
      coverage.add(`${this.crashLosesPower ? "lost power" : "ended"} during a background sync`);
    }
    for (const checked of life?.host.replicas.values() ?? []) checked.end();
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
      const random = this.#random.stream("power losses");
      const keep = random.pick([0, 0.1, 0.5, 0.9, random.float()]);
      this.disk.losePower(keep);
      for (const file of this.#machineFiles.values()) file.losePower(random, keep);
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

  /** Passes a message of another node to its replica, or to the relay. Does nothing if the process does not run. */
  receive(delivery: Delivery): void {
    const { from, message, incarnation, route } = delivery;
    const { life } = this;
    life?.host.enter(() => {
      if (message.type !== "relay") life.host.replicas.get(route?.group ?? 0)?.contact.heard(from);
      if (life.part) life.part.receive(delivery);
      else life.replica.receive(from, message, incarnation);
    });
  }

  /** Tells the running process after `afterMs` that its connection to `peer` has broken. */
  disconnect(peer: NodeId, afterMs: number): void {
    const { life } = this;
    if (!life) return;
    this.#world.time.after(afterMs, () =>
      this.enter(life, () => (life.part ?? life.replica).unreachable(peer)),
    );
  }

  #runNow(life: Life, run: () => void): void {
    this.#stallMs = 0;
    run();
    this.#blockedUntilMs = this.nowMs;
    this.#stallMs = 0;
    if (this.life === life) this.look();
  }

  /** Passes the current state of each replica to the checks. Does nothing if the process does not run. */
  look(): void {
    for (const checked of this.life?.host.replicas.values() ?? []) checked.look();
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
    this.#stallMs = Math.max(this.#stallMs, this.#readUntilMs - this.#world.time.nowMs) + ms;
  }

  /** Simulated time for the process, in milliseconds. Includes the delays of the running event. */
  get nowMs(): number {
    return Math.max(this.#world.time.nowMs + this.#stallMs, this.#readUntilMs);
  }

  // ------------------------------------------------------------------ the files of a group

  groupOptions(place: Omit<GroupPlace, "members">): GroupOptions {
    const { group, incarnation, directory = groupDirectory(nodePath, group) } = place;
    return {
      disk: this.disk,
      directory,
      group,
      owner: ownerOf(this.#world.clusterId, incarnation),
      drawSalt: () => this.#random.stream("salts").below(2 ** 32),
      logSizes: this.#world.options.logSizes,
    };
  }

  machineFileOf(group: number): MachineFile {
    return must(this.#machineFiles.get(group), "the group has a database");
  }

  /** Creates the files of a shard in an empty directory, with an empty database. */
  createFiles(place: GroupPlace): void {
    this.#machineFiles.set(place.group, new MachineFile());
    createGroup(this.groupOptions(place));
  }

  /**
   * Opens the files of a group. `checks` and `changes` get each entry that the database applies. Returns null if the
   * node refuses to start because of damage. Faults damage only group 0, so damage in a shard fails the simulation.
   */
  openFiles(
    place: GroupPlace,
    { checks, changes = null }: { checks?: Checks; changes?: CommittedChanges | null } = {},
  ): GroupFiles<SimMachine> | null {
    const { id } = this;
    const { coverage, options } = this.#world;
    const file = this.machineFileOf(place.group);
    const formed = configuration(place.members);
    const openMachine = (): SimMachine =>
      new SimMachine(file, {
        // A node that was taken in later knows other members than the founders of the cluster.
        formed: place.group === 0 ? this.#world.formed : formed,
        changes,
        limits: options.limits,
        seriesTree: options.seriesTree,
        version: this.#version,
        onApplied: (point) => {
          this.#world.applied?.(this);
          checks?.applied(id, point);
        },
      });
    const opened = openGroup({
      ...this.groupOptions(place),
      hasPeers: (newest) => hasOtherVoter(newest ?? formed, id),
      ...(this.#suspect && { suspect: this.#suspect }),
      openMachine: (path) =>
        file.isDamaged
          ? { ok: false, damage: { path, detail: "a page is damaged" } }
          : { ok: true, store: openMachine() },
      setMachineAside: () => file.wipe(),
    });
    this.#suspect = null;
    const hasFault = (): boolean => place.group === 0 && this.isDamaged;
    if (!opened.ok) {
      const { path, detail } = opened.damage;
      claim(hasFault(), () => `node ${id} finds damage without a fault: ${path} ${detail}`);
      const name = path.endsWith(".log") ? "the log" : path;
      this.#refuse(`${name}: ${detail.replace(/^at byte \d+, /, "")}`);
      return null;
    }
    const { note, verdict } = opened.files;
    if (verdict.includes("is being repaired")) {
      claim(hasFault(), () => `node ${id} repairs files without damage: ${verdict}`);
      coverage.add(`a damaged ${note.current.log === null ? "state" : "log"} is mended`);
    }
    return opened.files;
  }
}
