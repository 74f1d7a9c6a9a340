/** One simulated machine: a disk, a clock, and a process that may crash, pause and start again. */

import { incarnationOf } from "../../../lab/process/directories.ts";
import { MachineFile } from "../../../lab/state/machine.ts";
import { SimClock } from "../../../lab/world/clock.ts";
import { SimDisk, SimulatedCrash } from "../../../lab/world/disk.ts";
import type { NodeId } from "../../../server/raft/entry.ts";
import { GroupProcess } from "./group-process.ts";
import type { GroupWorld } from "./group-world.ts";

export class GroupMachine {
  readonly id: NodeId;
  readonly disk: SimDisk;
  readonly clock: SimClock;
  /** The databases, by group. */
  readonly files = new Map<number, MachineFile>([[0, new MachineFile()]]);
  process: GroupProcess | null = null;
  /** Until then, messages of group 0 do not reach this node, so its catalog ages. */
  deafUntilMs = 0;
  pendingSyncs = 0;
  readonly #world: GroupWorld;
  /** Counts the ends of processes. Timers of an earlier process do nothing. */
  #life = 0;
  #directories = 1;
  #pausedUntilMs = 0;
  #losesPower = false;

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
      backlog.push(run);
      if (backlog.length === 1) workOff();
    };
    const backlog: (() => void)[] = [];
    const workOff = (): void => {
      for (let run = backlog[0]; run !== undefined && isAlive(); run = backlog[0]) {
        if (time.nowMs < this.#pausedUntilMs) return void time.at(this.#pausedUntilMs, workOff);
        this.#guarded(run);
        backlog.shift();
      }
    };
    this.disk.inBackground = (sync) => {
      this.pendingSyncs++;
      time.after(options.costs ? options.syncMs : 2 * options.syncMs * random.float(), () =>
        enter(() => {
          this.pendingSyncs--;
          sync();
        }),
      );
    };
    if (options.costs?.blocksForSyncs === true) {
      this.disk.interfere = (operation) => {
        if (operation === "sync") this.spend(options.syncMs);
        return { kind: "none" };
      };
    }
    trace.note(time.nowMs, "starts", this.id);
    this.#guarded(() => {
      const fatal = (error: unknown): void => void (isAlive() && this.#ended(error));
      const process = new GroupProcess(this, this.#world, { enter, isAlive, fatal });
      if (isAlive()) this.process = process;
    });
  }

  #guarded(run: () => void): void {
    try {
      run();
    } catch (error) {
      this.#ended(error);
    }
  }

  pause(ms: number): void {
    this.#pausedUntilMs = this.#world.time.nowMs + ms;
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

  heal(): void {
    this.disk.interfere = () => ({ kind: "none" });
    this.deafUntilMs = 0;
    this.#pausedUntilMs = 0;
    this.start();
  }

  #ended(error: unknown): void {
    const { coverage, random, time, trace } = this.#world;
    if (!(error instanceof SimulatedCrash)) return this.#world.fail(error);
    trace.note(time.nowMs, this.#losesPower ? "loses power" : "ends", this.id, error.message);
    this.#life++;
    this.process = null;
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
