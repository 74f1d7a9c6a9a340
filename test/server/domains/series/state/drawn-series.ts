/** Seeded commands for series, and rows in memory that they are applied to. */

import "../../../../../server/app/domains.ts";
import { MapRows } from "../../../../../lab/state/map-rows.ts";
import { SeededRandom } from "../../../../../lab/world/random.ts";
import { index } from "../../../../../server/raft/entry.ts";
import { answerQuery } from "../../../../../server/state/answer-query.ts";
import type { Query } from "../../../../../server/state/commands/command.ts";
import type { Row } from "../../../../../server/state/commands/row.ts";
import {
  bucketOf,
  type SeriesCommand,
} from "../../../../../server/domains/series/state/series-command.ts";
import type { TreeLimits } from "../../../../../server/domains/series/state/pending-values.ts";
import { runPlainSeriesCommand } from "../../../../../server/state/earlier/plain-series.ts";
import { runSeriesCommand } from "../../../../../server/domains/series/state/series.ts";

const dayMs = 86_400_000;

/** A few hundred values make a tree of several levels. */
export const smallTree: TreeLimits = {
  branchValues: 24,
  leafValues: 12,
  partBytes: 1_000,
  childrenMax: 3,
  leafSeriesMax: 2,
  mergedRowsMax: 6,
};

export class SeriesRows {
  readonly rows = new Map<string, Row>();
  /** The keys of the rows that the last command has changed. */
  changed = new Set<string>();
  readonly #machine = new MapRows(this.rows, (key) => void this.changed.add(key));
  #entries = 0;
  tree: TreeLimits | null;

  constructor(tree: TreeLimits | null) {
    this.tree = tree;
  }

  run(command: SeriesCommand, timeMs: number) {
    this.changed = new Set();
    const entry = { index: index(++this.#entries), timeMs, tree: this.tree ?? smallTree };
    const run = this.tree === null ? runPlainSeriesCommand : runSeriesCommand;
    return run(this.#machine, command, entry);
  }

  ask(query: Query) {
    return answerQuery(this.#machine, query, index(this.#entries));
  }

  keys(prefix: string): string[] {
    return [...this.rows.keys()].filter((key) => key.startsWith(prefix));
  }
}

/** The last two sort differently in UTF-8 and in UTF-16. */
export const drawnPrefixes = ["a", "a/", "ä", "\uffff", "\u{1f600}"];

export class DrawnSeries {
  readonly random: SeededRandom;
  readonly #gapMs: number;
  nowMs = Date.UTC(2026, 0, 1);

  constructor(seed: number) {
    this.random = new SeededRandom(seed);
    this.#gapMs = [5_000, 600_000, dayMs, 20 * dayMs][seed % 4] ?? 0;
  }

  name(): string {
    return this.random.pick(drawnPrefixes) + this.random.pick(["", "1", "10", "2"]);
  }

  /** Advances the time. */
  command(): SeriesCommand {
    const { random } = this;
    this.nowMs += random.below(this.#gapMs);
    const kind = random.below(40);
    if (kind === 0) return { op: "delete", name: random.pick(drawnPrefixes), isPrefix: true };
    if (kind < 3) return { op: "delete", name: this.name(), isPrefix: false };
    if (kind === 3) {
      return { op: "lengthen", levels: [{ stepMs: 10_000, keptMs: random.below(14 * dayMs) }] };
    }
    const values = Array.from({ length: 1 + random.below(12) }, () => ({
      name: this.name(),
      timeMs: this.nowMs - random.below(random.pick([1, 1, 30_000, dayMs, 700 * dayMs])),
      isCount: random.below(200) === 0,
      bucket: this.#bucket(),
    }));
    return { op: "add", nowMs: this.nowMs, values };
  }

  /** The sums of these numbers depend on the order of the additions. */
  #bucket() {
    const { random } = this;
    const number = () =>
      random.pick([random.float() - 0.5, random.below(300) - 150, -0, 2 ** 48, -1e100, 0.1]);
    if (random.below(3) > 0) return bucketOf(number());
    const count = random.pick([1, 2, 1e9]);
    return { count, min: number(), max: number(), sum: number(), squares: Math.abs(number()) };
  }
}
