/**
 * The person who upgrades the simulated cluster, one node after the other, at moments that the seed draws.
 * Now and then a node, or all of them, go back to the older version. Before the newer version's feature is in
 * force they work on; afterwards they must stop until they are upgraded again. Each leader writes the newer
 * version's command as soon as the feature is in force.
 */

import type { Configuration } from "../../server/raft/configuration.ts";
import type { Random } from "../raft/random.ts";
import type { SimProcess } from "../../lab/process/process.ts";
import { claim } from "../../lab/world/trace.ts";
import { isTrialActive, trialCommand, type Version } from "../../lab/state/versions.ts";
import { RepeatedRequests } from "./repeated-requests.ts";
import { SeriesLoad } from "./series-load.ts";
import type { SimWorld } from "./world.ts";

/** Share of the changes that take a node back. */
const backRate = 0.2;

export class Upgrades {
  readonly #world: SimWorld;
  readonly #random: Random;
  /** The values need a feature, which only these clusters have. */
  readonly #series: SeriesLoad;
  readonly #repeated: RepeatedRequests;
  #isOver = false;

  constructor(world: SimWorld) {
    this.#world = world;
    this.#random = world.random;
    this.#series = new SeriesLoad(world);
    this.#repeated = new RepeatedRequests(world);
  }

  start(): void {
    if (this.#world.options.upgradeEveryMs === 0) return;
    this.#changeLater();
    this.#writeLater();
    this.#series.start();
    this.#repeated.start();
  }

  /** All nodes run the newer version in the end, because the older one cannot serve once the feature is in force. */
  finish(): void {
    this.#isOver = true;
    this.#series.stop();
    this.#repeated.stop();
    if (this.#world.options.upgradeEveryMs === 0) return;
    for (const process of this.#world.processes) {
      if (this.#install(process, "newer")) process.kill(false);
    }
  }

  /** Each of these nodes has applied everything. */
  checkLoads(processes: readonly SimProcess[]): void {
    this.#series.check(processes);
    this.#repeated.check(processes);
  }

  #changeLater(): void {
    this.#later(this.#world.options.upgradeEveryMs, () => {
      const { processes } = this.#world;
      const older = processes.filter(({ installed }) => installed === "older");
      const isUpgrade = older.length > 0 && this.#random.float() >= backRate;
      if (isUpgrade) this.#restart(this.#random.pick(older), "newer");
      else if (older.length < processes.length) this.#goBack();
      this.#changeLater();
    });
  }

  #goBack(): void {
    const { processes, coverage } = this.#world;
    const newer = processes.filter(({ installed }) => installed === "newer");
    const chosen = this.#random.float() < backRate ? newer : [this.#random.pick(newer)];
    coverage.add(`a version back: ${this.#firstActive ? "the feature is in force" : "allowed"}`);
    for (const process of chosen) this.#restart(process, "older");
  }

  /** Ends the process as SIGTERM or SIGKILL does. A paused node ends in order only after its pause. */
  #restart(process: SimProcess, version: Version): void {
    if (!this.#install(process, version)) return;
    if (process.life && this.#random.float() < 0.5) process.end();
    else process.kill(false);
  }

  /** Returns whether a process runs that has another version. */
  #install(process: SimProcess, version: Version): boolean {
    if (process.installed === version) return false;
    const { trace, time } = this.#world;
    trace.note(time.nowMs, `has the ${version} version installed`, process.id);
    process.installed = version;
    return process.life !== null || process.newcomer !== null;
  }

  /** The committed configuration that brought the feature into force. */
  get #firstActive(): Configuration | undefined {
    const { configurations } = this.#world.checks;
    const first = configurations.find(({ configuration }) => isTrialActive(configuration.features));
    return first?.configuration;
  }

  /** Each of its members knew the feature. */
  #checkMembers(): void {
    for (const { id, incarnation } of this.#firstActive?.members ?? []) {
      const process = this.#world.processes.find((each) => each.shadow.incarnation === incarnation);
      claim(
        process === undefined || process.wasUpgraded,
        () => `a feature is in force that node ${id} has never known`,
      );
    }
  }

  #writeLater(): void {
    const { options, processes } = this.#world;
    this.#later(options.limits.electionTimeoutMs / 4, () => {
      this.#checkMembers();
      for (const process of processes) this.#write(process);
      this.#writeLater();
    });
  }

  #write(process: SimProcess): void {
    const { life } = process;
    if (life?.replica.leadership.role !== "leader") return;
    if (!isTrialActive(life.replica.configurations.committed.features)) return;
    process.enter(life, () =>
      life.replica.write(trialCommand, (answer) => {
        if (!answer.ok) return;
        const { result } = answer;
        claim(
          result.op === "put",
          () => `node ${process.id} answers the trial command: ${result.op}`,
        );
        process.look();
        this.#world.checks.acknowledged(process.id, result.revision);
        this.#world.coverage.add("a command of the newer version is acknowledged");
      }),
    );
  }

  #later(meanMs: number, run: () => void): void {
    const { time } = this.#world;
    const afterMs = -Math.log(1 - this.#random.float()) * meanMs;
    time.at(time.nowMs + afterMs, () => {
      if (!this.#isOver) run();
    });
  }
}
