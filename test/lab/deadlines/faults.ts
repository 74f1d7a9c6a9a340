/** The faults of a run, and what they allow the clocks of the nodes. At most one node ever has a wrong wall clock. */

import type { Lab, LabNode } from "../../../lab/lab.ts";
import type { StoryCluster } from "../../../lab/story-cluster.ts";
import type { SeededRandom } from "../../../lab/world/random.ts";
import type { Coverage } from "../../../lab/world/trace.ts";
import type { Allowances, Span } from "./model.ts";

export const outageMs = 30 * 60_000;
const yearMs = 365 * 24 * 3_600_000;
/** Two clocks that differ by so little agree, so the nodes do not wait for the third. */
const slightMs = 400;
/** A stamp or a pulse reaches a healthy node within this time. */
const messageMs = 10;
/** After a fault, the nodes have a leader and have caught up within this time. */
const recoveryMs = 1_000;
const slowSyncMs = 100;

const overlaps = (spans: readonly Span[], { startMs, endMs }: Span): boolean =>
  spans.some((span) => span.startMs <= endMs && startMs <= span.endMs);

export interface Scene {
  readonly lab: Lab;
  readonly cluster: StoryCluster;
  readonly random: SeededRandom;
  readonly coverage: Coverage;
  /** The faults so far, for the report of a failure. */
  readonly events: string[];
}

export class DeadlineFaults implements Allowances {
  readonly #scene: Scene;
  readonly #random: SeededRandom;
  readonly #wrongNode: LabNode;
  /** The errors between which the wrong clock jumps. */
  readonly #errorsMs: readonly number[];
  #errorMs = 0;
  /** Times in which a node was down, paused or cut off. */
  readonly #outages: Span[] = [];
  /** Times in which the other nodes may have served without a node whose clock is right. */
  readonly #missingClocks: Span[] = [];
  readonly #slowDisks: Span[] = [];

  constructor(scene: Scene) {
    const { lab } = scene;
    const random = scene.random.stream("faults");
    this.#scene = scene;
    this.#random = random;
    this.#wrongNode = random.below(2) === 0 ? lab.leader : random.pick(lab.nodes);
    const ms = random.pick([slightMs, 3_000, 2 * outageMs, yearMs]);
    this.#errorsMs = random.pick([[0], [ms], [-ms], [ms, 0], [ms, -ms, 0]]);
    this.#setClock();
  }

  /** The time of the log may stand still during an outage. */
  logLagMs(span: Span): number {
    return overlaps(this.#outages, span) ? Infinity : this.#delayMs(span);
  }

  /** The earlier of two clocks counts. So a clock that is behind delays the dates while a right clock is missing. */
  dateLagMs(span: Span): number {
    const behindMs = -Math.min(0, ...this.#errorsMs);
    const counts = behindMs === slightMs || overlaps(this.#missingClocks, span);
    return this.#delayMs(span) + (counts ? behindMs : 0);
  }

  #delayMs(span: Span): number {
    return messageMs + (overlaps(this.#slowDisks, span) ? 4 * slowSyncMs : 0);
  }

  /** Lets time pass without an outage. The wrong clock may jump. */
  async wait(ms: number): Promise<void> {
    const firstMs = this.#random.below(ms);
    await this.#scene.lab.sleep(firstMs);
    this.#setClock();
    await this.#scene.lab.sleep(ms - firstMs);
  }

  /** Causes one outage, and ends it. */
  async outage(): Promise<void> {
    const { lab, cluster, coverage } = this.#scene;
    const random = this.#random;
    const node = random.below(2) === 0 ? lab.leader : random.pick(lab.nodes);
    const others = lab.nodes.filter((other) => other !== node).map(({ id }) => id);
    const ms = 200 + random.below(3_000);
    const killAll = (): void => lab.nodes.forEach((each) => each.kill());
    const [name, begin] = random.pick(
      Object.entries({
        "a crash": () => node.kill(),
        "a pause": () => node.pause(ms),
        "a partition": () => lab.partition([node.id], others),
        "a crash of all nodes": killAll,
        "a long outage": () => {
          killAll();
          cluster.waits.time.leap(outageMs);
        },
      }),
    );
    const startMs = Date.now();
    coverage.add(name);
    this.#note(name, node);
    begin();
    let missing = lab.nodes.some(({ isRunning }) => isRunning) ? node : null;
    await this.wait(ms);
    lab.heal();
    for (let down; (down = lab.nodes.filter(({ isRunning }) => !isRunning)).length > 0;) {
      // Two nodes may have to serve without the clock of the third.
      const [next, delayMs] = [random.pick(down), random.pick([0, 500, 2_500])];
      if (down.length === 1 && delayMs > recoveryMs) missing = next;
      await lab.sleep(delayMs);
      this.#note("a start", next);
      next.start();
    }
    const span = { startMs, endMs: Date.now() + recoveryMs };
    this.#outages.push(span);
    if (missing !== null && missing !== this.#wrongNode) this.#missingClocks.push(span);
  }

  /** With slow disks, a small backlog lasts for seconds. */
  async slowDisks(ms: number): Promise<void> {
    const { lab } = this.#scene;
    this.#slowDisks.push({ startMs: Date.now(), endMs: Date.now() + ms + recoveryMs });
    this.#note("slow disks", lab.leader);
    for (const node of lab.nodes) node.slowDisk(slowSyncMs);
    await this.wait(ms);
    lab.heal();
  }

  #setClock(): void {
    const { lab, coverage } = this.#scene;
    const errorMs = this.#random.pick(this.#errorsMs);
    if (errorMs === this.#errorMs) return;
    this.#wrongNode.shiftClock(errorMs - this.#errorMs);
    this.#errorMs = errorMs;
    const role = this.#wrongNode === lab.leader ? "leader" : "follower";
    const how = errorMs === 0 ? "corrected" : errorMs > 0 ? "ahead" : "behind";
    coverage.add(`the clock of a ${role} is ${how}`);
    this.#note(`a clock error of ${errorMs} ms`, this.#wrongNode);
  }

  #note(what: string, { id }: LabNode): void {
    const { lab, events } = this.#scene;
    events.push(`${Date.now()} node ${id}: ${what}; node ${lab.leader.id} leads`);
  }
}
