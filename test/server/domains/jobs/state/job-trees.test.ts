/** Runs random commands beside trees of jobs, signals and cancellations by id, and compares the remaining jobs with a model. */

import assert from "node:assert/strict";
import { test } from "uvu";
import "../../../../../server/app/domains.ts";
import { MapRequests } from "../../../../../lab/state/map-requests.ts";
import { MapRows } from "../../../../../lab/state/map-rows.ts";
import { SeededRandom } from "../../../../../lab/world/random.ts";
import type { Job } from "../../../../../server/domains/jobs/state/job-record.ts";
import { jobStateIn } from "../../../../../server/domains/jobs/state/job-state.ts";
import type {
  CancelById,
  SignalById,
} from "../../../../../server/domains/jobs/state/jobs-by-id.ts";
import { hasOrphans } from "../../../../../server/domains/jobs/state/orphans.ts";
import { PartReader } from "../../../../../server/domains/jobs/state/queue-parts.ts";
import { lineageIn } from "../../../../../server/domains/jobs/state/recaps.ts";
import { recordIn, StepPages } from "../../../../../server/domains/jobs/state/step-pages.ts";
import { index } from "../../../../../server/raft/entry.ts";
import type { Command } from "../../../../../server/state/commands/command.ts";
import type { Row } from "../../../../../server/state/commands/row.ts";
import type { TransactionCommand } from "../../../../../server/state/commands/transaction.ts";
import { knownFeatures } from "../../../../../server/state/features/known-features.ts";
import { execute } from "../../../../../server/state/keys/execute.ts";
import { rulesIn } from "../../../../../server/state/rules.ts";
import { DrawnCommands, transactionWith } from "./drawn-job-commands.ts";
import { inKeyForm, jobInRow } from "./key-form.ts";
import { recapsIn } from "./recap-checks.ts";
import { checkRecords } from "./record-checks.ts";
import { seeds } from "./seeds.ts";

const reached = new Set<string>();

const nameOf = ({ queue, id }: Job): string => `${queue} ${id}`;
const idOf = ({ id, state }: Job): string => state.id ?? id;

/** The rows at one moment. */
class Snapshot {
  readonly rows: Map<string, Row>;
  readonly jobs: Job[];

  constructor(stored: ReadonlyMap<string, Row>) {
    this.rows = new Map(stored);
    this.jobs = [...stored.values()].flatMap((row) => jobInRow(row) ?? []);
  }

  withId(id: string): Job[] {
    return this.jobs.filter((job) => idOf(job) === id);
  }

  /** Only jobs of `q` have steps, also after they have failed. */
  stepNamesOf({ queue, id }: Job): string[] {
    const pages = new StepPages(new PartReader(new MapRows(this.rows)), "q", id);
    return queue === "kids" ? [] : pages.records.map(({ name }) => name);
  }

  /** The name of a record of children is their secret. A failed child is no longer in its queue. */
  childrenOf(parent: Job): Job[] {
    const names = this.stepNamesOf(parent);
    return this.jobs.filter(
      ({ queue, state }) => queue !== "q/failed" && names.includes(state.parent?.link ?? ""),
    );
  }

  missingIn(later: Snapshot): Job[] {
    const names = new Set(later.jobs.map(nameOf));
    return this.jobs.filter((job) => !names.has(nameOf(job)));
  }
}

class Run {
  readonly #random: SeededRandom;
  readonly #commands: DrawnCommands;
  readonly #stored = new Map<string, Row>();
  readonly #rows = new MapRows(this.#stored);
  readonly #requests = new MapRequests();
  #revision = 0;
  #timeMs = 1e12;

  constructor(seed: number) {
    this.#random = new SeededRandom(seed);
    this.#commands = Object.assign(new DrawnCommands(this.#random), { hasMoves: true });
  }

  run(stepCount: number): void {
    for (let step = 0; step < stepCount; step++) {
      this.#timeMs += this.#random.pick([0, 0, 1, 5]);
      const rows = [...inKeyForm(this.#stored).values()];
      if (this.#random.below(2) === 0) this.#apply(this.#commands.next(rows, this.#timeMs));
      else this.#step(this.#commands.onTrees(rows, this.#timeMs, [...this.#stored.keys()]));
    }
  }

  /** Returns the reason of a rejection, or null. */
  #apply(command: Command): string | null {
    const entry = { index: index(++this.#revision), timeMs: this.#timeMs };
    const rules = rulesIn({ features: knownFeatures });
    const result = execute(this.#rows, this.#requests, { command, entry, rules });
    checkRecords(this.#stored);
    return result.op === "failed" && "reason" in result.why ? result.why.reason : null;
  }

  #step(command: TransactionCommand): void {
    const [before, reason] = [new Snapshot(this.#stored), this.#apply(command)];
    const [after, [operation]] = [new Snapshot(this.#stored), command.then];
    if (reason !== null) {
      reached.add(reason);
      assert.deepEqual(after.rows, before.rows, "a rejection has changed rows");
    } else if (operation?.op === "signalById") checkSignal(operation, after);
    else if (operation?.op === "cancelById") this.#checkCancellation(operation, before, after);
    else if (operation?.op === "eraseChildRecaps") {
      const recapsOf = ({ rows }: Snapshot) =>
        recapsIn(rows.values()).map(({ queue, id, state }) => {
          const isNamed = operation.lineages.includes(lineageIn(jobStateIn(state)));
          return queue === "q" && isNamed ? null : id;
        });
      if (recapsOf(before).includes(null)) reached.add("an erased child");
      assert.deepEqual(recapsOf(after), recapsOf(before).filter(Boolean));
    }
  }

  #checkCancellation({ id, children, writable }: CancelById, before: Snapshot, after: Snapshot) {
    const [named, roots] = [before.withId(id), before.missingIn(after)];
    const queued = named.filter(({ queue }) => queue === "q");
    if (queued.length > 0 || named.length === 0) assert.deepEqual(roots, queued);
    else assert.ok(roots.length > 0 && roots.every((job) => named.includes(job)));
    const isWritable = ({ queue }: Job): boolean => writable?.includes(`${queue}/`) !== false;
    const expected: Job[] = [];
    for (let generation = children ? roots : []; generation.length > 0;) {
      const next = generation.flatMap((job) => before.childrenOf(job));
      assert.ok(next.every(isWritable), "the commit has passed descendants beyond the token");
      if (generation !== roots && next.length > 0) reached.add("a cancelled grandchild");
      expected.push(...(generation = next));
    }
    for (let slices = 0; hasOrphans(this.#rows); slices++) {
      assert.ok(slices < 100, "the slices do not end");
      this.#apply(transactionWith([], { op: "cancelOrphans" }));
    }
    const cancelled = after.missingIn(new Snapshot(this.#stored));
    assert.deepEqual(cancelled.map(nameOf).sort(), expected.map(nameOf).sort());
  }
}

function checkSignal({ id, line }: SignalById, after: Snapshot): void {
  const name = recordIn(line)?.name ?? "";
  const receivers = after.jobs.filter((job) => after.stepNamesOf(job).includes(name));
  assert.deepEqual(new Set(receivers.map(idOf)), new Set([id]));
  assert.equal(new Set(receivers.map((job) => job.id)).size, 1);
  reached.add("a signal");
}

test("an id reaches only its jobs, and the slices cancel exactly the descendants", () => {
  for (const seed of seeds(8)) {
    try {
      new Run(seed).run(120);
    } catch (cause) {
      throw new Error(`seed ${seed}: ${String(cause)}`, { cause });
    }
  }
  const wanted = ["a signal", "an erased child", "a cancelled grandchild"];
  const unreached = [...wanted, "childrenForbidden", "jobUnknown"].filter(
    (each) => !reached.has(each),
  );
  assert.deepEqual(unreached, []);
});

test.run();
