/**
 * Values for series, mixed with the commands for keys. In the end every acknowledged value has counted once, and
 * no value that was refused has counted.
 */

import {
  encodeSeriesCommand,
  seriesMachineNumber,
} from "../../server/domains/series/state/series-codec.ts";
import { bucketOf, type SeriesCommand } from "../../server/domains/series/state/series-command.ts";
import { isActive } from "../../server/state/features/known-features.ts";
import { seriesKey } from "../../server/domains/series/state/series-rows.ts";
import { treeTopOf } from "../../server/domains/series/state/tree-rows.ts";
import type { SimProcess } from "../../lab/process/process.ts";
import { claim } from "../../lab/world/trace.ts";
import type { Random } from "../raft/random.ts";
import type { SimWorld } from "./world.ts";

const hourMs = 3_600_000;
/** Its values are counted by the test. */
const counted = "counted";
const others = ["net/1", "net/2", "net/3", "other"];

export class SeriesLoad {
  readonly #world: SimWorld;
  readonly #random: Random;
  readonly #isOn: boolean;
  #isOver = false;
  #acknowledged = 0;
  /** Acknowledged values, and those that may have got into the log. */
  #possible = 0;

  constructor(world: SimWorld) {
    this.#world = world;
    this.#random = world.random.stream("series");
    // Half of the seeds have no series.
    this.#isOn = this.#random.below(2) === 0;
  }

  start(): void {
    if (this.#isOn) this.#writeLater();
  }

  stop(): void {
    this.#isOver = true;
  }

  #writeLater(): void {
    const { time, options } = this.#world;
    const afterMs = -Math.log(1 - this.#random.float()) * (options.limits.electionTimeoutMs / 5);
    time.at(time.nowMs + afterMs, () => {
      if (this.#isOver) return;
      this.#write(this.#random.pick(this.#world.processes));
      this.#writeLater();
    });
  }

  #write(process: SimProcess): void {
    const { life } = process;
    if (!life || !isActive(life.replica.configurations.committed, "series")) return;
    const command = this.#command();
    const count = command.op === "add" ? command.values.length - 1 : 0;
    this.#possible += count;
    process.enter(life, () =>
      life.replica.write(
        encodeSeriesCommand(command),
        (answer) => {
          if (!answer.ok) {
            if (answer.outcome === "not_applied") this.#possible -= count;
            return;
          }
          this.#acknowledged += count;
          claim(answer.result.op === "series", () => `a series answers ${answer.result.op}`);
          this.#world.coverage.add("a command for series is acknowledged");
        },
        seriesMachineNumber,
      ),
    );
  }

  #command(): SeriesCommand {
    const nowMs = this.#random.below(50 * hourMs);
    const name = this.#random.pick(others);
    const isPrefix = this.#random.below(2) === 0;
    if (this.#random.below(5) === 0) {
      if (isPrefix && name === others[0]) {
        return { op: "lengthen", levels: [{ stepMs: 10_000, keptMs: nowMs }] };
      }
      return { op: "delete", name: isPrefix ? "net/" : name, isPrefix };
    }
    const values = Array.from({ length: 1 + this.#random.below(4) }, () => ({
      name: counted,
      timeMs: this.#random.below(2) === 0 ? null : this.#random.below(50 * hourMs),
      isCount: true,
      bucket: bucketOf(this.#random.below(9)),
    }));
    const other = { name, timeMs: null, isCount: false, bucket: bucketOf(1) };
    return { op: "add", nowMs, values: [...values, other] };
  }

  /** Each of these nodes has applied everything. */
  check(processes: readonly SimProcess[]): void {
    if (!this.#isOn) return;
    const time = { fromMs: 0, toMs: 50 * hourMs };
    const range = { ...time, stepMs: hourMs, originMs: 0, spans: [{ ...time, level: 2 }] };
    for (const { id, life } of processes) {
      const found = life?.replica.machine.lookup({ type: "series", name: counted, ...range });
      if (found?.type !== "series") continue;
      life?.replica.machine.readRows((rows) => {
        const { coverage } = this.#world;
        if (rows.get(seriesKey(counted)) !== null) coverage.add("values of a series were merged");
        if (treeTopOf(rows)?.root.isLeaf === false) coverage.add("pending values have a branch");
      });
      const count = (found.points ?? []).reduce((sum, point) => sum + point.count, 0);
      claim(
        count >= this.#acknowledged && count <= this.#possible,
        () =>
          `node ${id} has counted ${count} values; ${this.#acknowledged} were acknowledged, ` +
          `and ${this.#possible} sent`,
      );
    }
  }
}
