/** Runs random commands on debounced jobs. No value runs after a newer one, and no job waits for ever, also if 2.0.0 has stored it. */

import assert from "node:assert/strict";
import { test } from "uvu";
import "../../../../../server/app/domains.ts";
import { MapRequests } from "../../../../../lab/state/map-requests.ts";
import { MapRows } from "../../../../../lab/state/map-rows.ts";
import { SeededRandom } from "../../../../../lab/world/random.ts";
import { index } from "../../../../../server/raft/entry.ts";
import type { Command } from "../../../../../server/state/commands/command.ts";
import type { Row } from "../../../../../server/state/commands/row.ts";
import { baseline, knownFeatures } from "../../../../../server/state/features/known-features.ts";
import { isUsedUp } from "../../../../../server/domains/jobs/state/job-state.ts";
import { execute } from "../../../../../server/state/keys/execute.ts";
import { rulesIn } from "../../../../../server/state/rules.ts";
import { DrawnCommands, transactionWith } from "./drawn-job-commands.ts";
import { inKeyForm } from "./key-form.ts";
import { checkRecords } from "./record-checks.ts";
import { DebounceOrder, rareCases, RecordRules, recordsIn } from "./record-rules.ts";
import { seeds } from "./seeds.ts";

const [seedCount, stepCount] = [60, 150];
/** In the first run, 2.0.0 leaves two ids that have swapped their groups. In the second, one entry fails a job and takes a newer one. */
const rareSeeds = [3_078_571, 3_079_072];

class DebounceRun {
  readonly #stored = new Map<string, Row>();
  readonly #rows = new MapRows(this.#stored);
  readonly #requests = new MapRequests();
  readonly #order = new DebounceOrder();
  /** Null if the run begins with the rules of 2.0.0, whose deferred jobs have another form. */
  readonly #rules: RecordRules | null;
  #features: readonly string[] = baseline;
  #revision = 0;
  #timeMs = 1e12;

  constructor(rules: RecordRules | null) {
    this.#rules = rules;
  }

  run(random: SeededRandom): void {
    const commands = new DrawnCommands(random);
    commands.hasMoves = commands.hasOnlyDebounces = true;
    const upgradeAt = this.#rules === null ? random.below(stepCount / 2) : 0;
    for (let step = 0; step < stepCount; step++) {
      if (step === upgradeAt) this.#features = knownFeatures;
      this.#timeMs += random.pick([0, 1, 3, 25]);
      this.#step(commands.next([...inKeyForm(this.#stored).values()], this.#timeMs));
    }
    // A group that 2.0.0 has stopped continues with the next add of the id.
    if (upgradeAt > 0) this.#step(commands.addsOfAllIds());
    for (let step = 0; step < 20; step++) this.#finishAndTake();
    const left = recordsIn(this.#stored).map(
      ({ token, state }) => `${token} ${state.group} ${state.groupMax} ${state.attempt}`,
    );
    assert.deepEqual(left, [], "jobs wait for ever");
    checkRecords(this.#stored);
  }

  #finishAndTake(): void {
    const wallMs = (this.#timeMs += 100_000);
    const done = recordsIn(this.#stored).filter(({ state }) => state.isTaken || isUsedUp(state));
    const finish = done.map(({ token }) => token);
    const next = { op: "nextJobs", queue: "q", finish, take: 9, leaseMs: 20, wallMs } as const;
    this.#step(transactionWith([], next));
  }

  #step(command: Command): void {
    const before = recordsIn(this.#stored);
    const entry = { index: index(++this.#revision), timeMs: this.#timeMs };
    const rules = rulesIn({ features: this.#features });
    const result = execute(this.#rows, this.#requests, { command, entry, rules });
    const after = recordsIn(this.#stored);
    this.#rules?.check({ command, result, before, after });
    this.#order.check(after, this.#stored, this.#features === knownFeatures);
  }
}

test("debounced jobs run in the order of their values, and all of them end", () => {
  const rules = new RecordRules(rareCases);
  for (const seed of Iterator.concat(rareSeeds, seeds(seedCount))) {
    try {
      new DebounceRun(seed % 2 === 0 ? rules : null).run(new SeededRandom(seed));
    } catch (cause) {
      throw new Error(`seed ${seed}: ${String(cause)}`, { cause });
    }
  }
  assert.deepEqual([...rules.unreached], []);
});

test.run();
