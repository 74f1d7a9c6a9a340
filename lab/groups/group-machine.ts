/** One simulated machine: a disk, a clock, and a process that may crash, pause and start again. */

import type { NodeId } from "../../server/raft/entry.ts";
import { DiskError } from "../../storage/disk/disk.ts";
import type { CheckedReplica } from "../process/checked-replica.ts";
import { incarnationOf } from "../process/directories.ts";
import { MachineFile } from "../state/machine.ts";
import { SimClock } from "../world/clock.ts";
import { SimDisk, SimulatedCrash } from "../world/disk.ts";
import type { SimTask } from "../world/time.ts";
import { inGroup } from "./group-checks.ts";
import { GroupProcess } from "./group-process.ts";
import type { GroupWorld } from "./group-world.ts";

export class GroupMachine {
  readonly id: NodeId;
  readonly disk: SimDisk;
  readonly clock: SimClock;
  /** The databases, by group. */
  readonly files = new Map<number, MachineFile>([[0, new MachineFile()]]);
  /** The replicas of the running process, by group. */
  readonly checked = new Map<number, CheckedReplica>();
  process: GroupProcess | null = null;
  /** Until then, messages of group 0 do not reach this node, so its catalog ages. */
  deafUntilMs = 0;
  pendingSyncs = 0;
  /** Entries that its processes have applied, their syncs, and the messages that they have sent and received. */
  readonly work = { entries: 0, syncs: 0, messages: 0 };
  /** The time of each sync of a slow disk. Null if the disk is in good order. */
  #slowSyncMs: number | null = null;
  readonly #world: GroupWorld;
  /** Counts the ends of processes. Timers of an earlier process do nothing. */
  #life = 0;
  #directories = 1;
  #pausedUntilMs = 0;
  #losesPower = false;
  /** Events that wait until the process is free. The first one may be running. */
  #backlog: (() => void)[] = [];
  #wake: SimTask | null = null;

  constructor(id: NodeId, world: GroupWorld) {
    const { time, random } = world;
    this.id = id;
    this.#world = world;
    this.disk = new SimDisk(random);
    this.clock = new SimClock({ time, nowMs: () => time.nowMs });
    this.clock.wallOffsetMs = Date.UTC(2026, 5) + random.below(5_000);
  }

  drawIncarnation(): string {
    return incarnationOf(this.id, ++this.#directories);
  }

  start(): void {
    if (this.process !== null) return;
    const { time, random, options, trace } = this.#world;
    const life = this.#life;
    const isAlive = (): boolean => this.#life === life;
    const enter = (run: () => void): void => {
      if (!isAlive()) return;
      if (this.#backlog.push(run) === 1) this.#workOff();
    };
    this.disk.inBackground = (sync) => {
      this.pendingSyncs++;
      const usualMs = options.costs ? options.syncMs : 2 * options.syncMs * random.float();
      time.after(this.#slowSyncMs ?? usualMs, () =>
        enter(() => {
          this.pendingSyncs--;
          sync();
        }),
      );
    };
    this.#delaySyncs();
    trace.note(time.nowMs, "starts", this.id);
    this.#guarded(() => {
      const fatal = (error: unknown): void => void (isAlive() && this.#ended(error));
      const process = new GroupProcess(this, this.#world, { enter, isAlive, fatal });
      if (isAlive()) this.process = process;
    });
  }

  #workOff(): void {
    const { time } = this.#world;
    const backlog = this.#backlog;
    for (let run = backlog[0]; run !== undefined && backlog === this.#backlog; run = backlog[0]) {
      if (time.nowMs < this.#pausedUntilMs) return this.#wakeAfterPause();
      this.#guarded(run);
      backlog.shift();
    }
  }

  #wakeAfterPause(): void {
    if (this.#wake !== null) this.#wake.run = null;
    this.#wake = this.#world.time.at(this.#pausedUntilMs, () => this.#workOff());
  }

  #delaySyncs(): void {
    const { costs, syncMs } = this.#world.options;
    const usualMs = costs?.blocksForSyncs === true ? syncMs : 0;
    this.disk.interfere = (operation) => {
      if (operation === "sync" || operation === "backgroundSync") this.work.syncs++;
      if (operation === "sync") this.spend(this.#slowSyncMs ?? usualMs);
      return { kind: "none" };
    };
  }

  #guarded(run: () => void): void {
    try {
      run();
      for (const [group, checked] of this.checked) inGroup(group, () => checked.look());
    } catch (error) {
      this.#ended(error);
    }
  }

  pause(ms: number): void {
    this.#pausedUntilMs = Math.max(this.#pausedUntilMs, this.#world.time.nowMs + ms);
  }

  /** The thread is busy for this time. Returns when it is free again. */
  spend(ms: number): number {
    this.#pausedUntilMs = Math.max(this.#pausedUntilMs, this.#world.time.nowMs) + ms;
    return this.#pausedUntilMs;
  }

  kill(losesPower: boolean): void {
    this.#losesPower = losesPower;
    if (this.process !== null) this.#ended(new SimulatedCrash("killed"));
  }

  /** The machine loses power at one of the next disk operations on a path with this text. */
  crashAt(text: string, operationsBefore: number): void {
    let left = operationsBefore;
    this.disk.interfere = (_, path) => {
      if (!path.includes(text) || left-- > 0) return { kind: "none" };
      this.#losesPower = true;
      return { kind: "crash" };
    };
  }

  slowDisk(syncMs: number): void {
    this.#slowSyncMs = syncMs;
  }

  fullDisk(): void {
    this.disk.capacityBytes = this.disk.usedBytes;
    for (const file of this.files.values()) file.isFull = true;
  }

  /** Ends a pause, and all faults of the disk. A process that has ended stays down. */
  heal(): void {
    this.#slowSyncMs = null;
    this.#delaySyncs();
    this.disk.capacityBytes = Infinity;
    for (const file of this.files.values()) file.isFull = false;
    this.deafUntilMs = 0;
    this.#pausedUntilMs = 0;
    this.#wakeAfterPause();
  }

  #ended(error: unknown): void {
    const { coverage, random, time, trace } = this.#world;
    // A full disk may end a start, but not a running node.
    const isFull = error instanceof DiskError && error.code === "ENOSPC" && this.process === null;
    if (!(error instanceof SimulatedCrash) && !isFull) return this.#world.fail(error);
    trace.note(time.nowMs, this.#losesPower ? "loses power" : "ends", this.id, error.message);
    for (const checked of this.checked.values()) checked.end();
    this.checked.clear();
    this.#life++;
    this.process = null;
    this.#backlog = [];
    this.disk.kill();
    if (this.#losesPower) {
      if (this.pendingSyncs > 0) coverage.add("a power loss during a pending sync");
      const keep = random.pick([0, 0, 0.5, 0.9]);
      this.disk.losePower(keep);
      for (const file of this.files.values()) file.losePower(random, keep);
    }
    this.#losesPower = false;
    this.pendingSyncs = 0;
    this.#pausedUntilMs = 0;
    this.#world.died(this.id);
  }
}
