/** Runs random commands beside changes of the bound, erasures and slices, and follows each recap from its entry to its removal. */

import assert from "node:assert/strict";
import { test } from "uvu";
import "../../../../../server/app/domains.ts";
import { MapRequests } from "../../../../../lab/state/map-requests.ts";
import { MapRows } from "../../../../../lab/state/map-rows.ts";
import { SeededRandom } from "../../../../../lab/world/random.ts";
import { jobStateIn } from "../../../../../server/domains/jobs/state/job-state.ts";
import { rangeErasureIn } from "../../../../../server/domains/jobs/state/recap-ranges.ts";
import { removedMax } from "../../../../../server/domains/jobs/state/recap-sheets.ts";
import {
  rangeErasurePrefix,
  recapHeadPrefix,
} from "../../../../../server/domains/jobs/state/sheet-codec.ts";
import { index } from "../../../../../server/raft/entry.ts";
import type { Command } from "../../../../../server/state/commands/command.ts";
import { prefixRange } from "../../../../../server/state/commands/key-range.ts";
import type { Row } from "../../../../../server/state/commands/row.ts";
import { knownFeatures } from "../../../../../server/state/features/known-features.ts";
import { execute } from "../../../../../server/state/keys/execute.ts";
import { Quota } from "../../../../../server/replica/loop/space/quota.ts";
import { rulesIn } from "../../../../../server/state/rules.ts";
import { DrawnCommands, transactionWith } from "./drawn-job-commands.ts";
import { inKeyForm } from "./key-form.ts";
import { isOfRecaps, recapsIn, type StoredRecap } from "./recap-checks.ts";
import { checkRecords } from "./record-checks.ts";
import { seeds } from "./seeds.ts";

const reached = new Set<string>();

const nameOf = ({ revision, id, isCancelled }: StoredRecap): string =>
  `${revision} ${id} ${isCancelled}`;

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
    const random = this.#random;
    for (let step = 0; step < stepCount; step++) {
      this.#timeMs += random.below(60) === 0 ? 86_400_000 : random.pick([0, 1, 25]);
      this.#step(
        random.below(6) === 0
          ? this.#commands.onRecaps([...this.#stored.keys()])
          : this.#commands.next([...inKeyForm(this.#stored).values()], this.#timeMs),
      );
    }
    const range = prefixRange("q/");
    this.#step(transactionWith([], { op: "deleteRange", range, limit: null, addresses: "delete" }));
    const left = (): string[] => [...this.#stored.keys()].filter(isOfRecaps);
    for (let slices = 0; slices < stepCount && left().length > 0; slices++)
      this.#step(transactionWith([], { op: "trimRecaps" }));
    assert.deepEqual(left(), []);
  }

  /** The recaps that a read shows, the oldest first. Only the queue `q` gets any. */
  get #shown(): StoredRecap[] {
    const erasures = [...this.#stored.values()]
      .filter(({ key }) => key.startsWith(rangeErasurePrefix))
      .map(rangeErasureIn)
      .filter(({ range }) => range.start <= "q/");
    if (erasures.length > 0) reached.add("a deletion needs slices");
    return recapsIn(this.#stored.values()).filter(({ revision }) =>
      erasures.every((erasure) => revision >= erasure.revision),
    );
  }

  #step(command: Command): void {
    const before = this.#shown;
    const entry = { index: index(++this.#revision), timeMs: this.#timeMs };
    const rules = rulesIn({ features: knownFeatures });
    const result = execute(this.#rows, this.#requests, { command, entry, rules });
    checkRecords(this.#stored);
    if (command.op === "batch") return;
    const [operation] =
      command.op === "transaction" && result.op === "transaction" && result.succeeded
        ? command.then
        : [];
    const kept = this.#shown.filter(({ revision }) => revision < entry.index).map(nameOf);
    if (kept.length < before.length) reached.add(operation?.op ?? command.op);
    if (operation?.op === "deleteRange")
      assert.deepEqual(kept, operation.range.start <= "q/" ? [] : before.map(nameOf));
    else if (operation?.op === "eraseRecaps") {
      const stays = ({ id, state }: StoredRecap): boolean => {
        const { id: ownId = id, group } = jobStateIn(state);
        return (operation.id ?? ownId) !== ownId || (operation.group ?? group) !== group;
      };
      assert.deepEqual(kept, before.filter(stays).map(nameOf));
    } else assert.deepEqual(kept, before.slice(before.length - kept.length).map(nameOf));
  }
}

test("recaps keep their bound, go the oldest first, and leave no row after an erasure", () => {
  const realLimits = { ...removedMax };
  try {
    for (const seed of seeds(8)) {
      removedMax.sheets = 1 + (seed % 3);
      try {
        new Run(seed).run(200);
      } catch (cause) {
        throw new Error(`seed ${seed}: ${String(cause)}`, { cause });
      }
    }
  } finally {
    Object.assign(removedMax, realLimits);
  }
  const wanted = ["a deletion needs slices", "deleteRange", "eraseRecaps", "expire", "setRecaps"];
  for (const each of [...wanted, "shedRecaps", "nextJobs"]) assert.ok(reached.has(each), each);
});

test("the quota discounts the recaps of any number of queues", () => {
  const rows = new MapRows(new Map());
  const value = new TextEncoder().encode('{"bytes":1000}');
  for (let queue = 0; queue < 1_000; queue++)
    rows.put({ key: recapHeadPrefix + queue, value, contentType: null }, index(1));
  const readRows = (read: (from: MapRows) => number): number => read(rows);
  const machine = { applied: { appliedIndex: 1 }, dataBytes: 0, readRows };
  const quota = new Quota({ machine: machine as never, quotaBytes: () => 500 });
  const areShort = [600, 1_000_500, 1_000_501].map((dataBytes) => {
    machine.dataBytes = dataBytes;
    quota.weigh();
    return quota.shortage !== null;
  });
  assert.deepEqual(areShort, [false, false, true]);
});

test.run();
