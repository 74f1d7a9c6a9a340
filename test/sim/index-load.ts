/**
 * Creates and drops indexes of values, while their keys are written and removed in every way. Whenever the cluster has applied
 * new entries, all indexes are recomputed. One node is enough for that, because the hashes of all nodes are compared.
 *
 * Some indexes are strict. Each write is also compared with `index-oracle.ts`, which knows when it must be a duplicate.
 *
 * A build takes only a few ticks, so few drawn faults would hit one. Therefore this load also ends nodes during builds.
 */

import type { Life, SimProcess } from "../../lab/process/process.ts";
import type { SimMachine } from "../../lab/state/machine.ts";
import { claim } from "../../lab/world/trace.ts";
import type { WriteAnswer } from "../../server/replica/loop/pending-writes.ts";
import { encodeCommand } from "../../server/state/commands/command-codec.ts";
import type { MachineNumber } from "../../server/state/commands/command-header.ts";
import {
  definitionOf,
  encodeIndexCommand,
  type FieldIndexDefinition,
  indexMachineNumber,
} from "../../server/domains/indexes/state/field-index.ts";
import {
  operationsMax,
  type PutOperation,
  type TransactionOperation,
} from "../../server/state/commands/transaction.ts";
import { indexListIn, isSameIndex } from "../../server/domains/indexes/state/index-list.ts";
import { progressIn } from "../../server/domains/indexes/state/index-rows.ts";
import { sliceKeys } from "../../server/domains/indexes/state/slices.ts";
import { isActive } from "../../server/state/features/known-features.ts";
import { checkIndexes, type IndexBacklog } from "./index-checks.ts";
import { judgedApply } from "./index-oracle.ts";
import type { SimWorld } from "./world.ts";

const definitions: readonly FieldIndexDefinition[] = [
  { prefix: "doc/", fields: ["team", "score"], flat: false },
  { prefix: "doc/", fields: ["score"], flat: true },
  { prefix: "", fields: ["team"], flat: false },
  { prefix: "doc/", fields: ["mail"], flat: false, unique: true },
  { prefix: "doc/", fields: ["tags[]", "team"], flat: true, unique: true },
];

/** A build takes three steps. */
const keyCount = 2.5 * sliceKeys;
const keyOf = (number: number): string => `doc/${1_000 + number}${number % 7 === 0 ? "/part" : ""}`;
const utf8 = new TextEncoder();

/** Whether the node has applied the first step of a build, but not the last step. */
const isInBuild = ({ replica }: Life): boolean =>
  replica.machine.readRows((rows) =>
    indexListIn(rows).indexes.some(
      ({ id, blocked }) => !blocked && progressIn(rows, id).after !== null,
    ),
  );

export class IndexLoad {
  readonly #world: SimWorld;
  #isOver = false;
  /** The keys below this number were put at least once. */
  #filled = 0;
  #lease: number | null = null;
  /** The newest state that was checked. */
  #checkedIndex = 0;
  #backlog: IndexBacklog = { builds: 0, clears: 0, removedKeys: 0 };
  /** The applied index of each node, and the number of installed snapshots, after the last event. */
  readonly #applied = new WeakMap<Life, number>();
  #snapshots = 0;
  readonly #judged = new WeakSet<SimMachine>();
  /** The newest entry that the oracle has seen. */
  #judgedIndex = 0;

  constructor(world: SimWorld) {
    this.#world = world;
  }

  start(): void {
    const { electionTimeoutMs } = this.#world.options.limits;
    this.#repeat(electionTimeoutMs / 3, (process) => this.#changeKeys(process));
    this.#repeat(electionTimeoutMs, (process, life) => this.#changeIndex(process, life));
    this.#repeat(electionTimeoutMs / 2, (process, life) => this.#unblock(process, life));
  }

  stop(): void {
    this.#isOver = true;
  }

  /** Describes the work that is left for the steps. Empty if no work is left. */
  get backlog(): string {
    return Object.values(this.#backlog).some((count) => count > 0)
      ? JSON.stringify(this.#backlog)
      : "";
  }

  /** Call after each event. */
  look(): void {
    const { coverage, processes } = this.#world;
    const snapshots = coverage.counts.get("a snapshot was installed") ?? 0;
    for (const process of processes) {
      const { life } = process;
      if (life) this.#judge(life.replica.machine as SimMachine);
      if (!life || this.#applied.get(life) === life.replica.appliedIndex) continue;
      this.#applied.set(life, life.replica.appliedIndex);
      if (snapshots > this.#snapshots && isInBuild(life))
        coverage.add("indexes: a snapshot has half of a build");
      if (life.replica.appliedIndex <= this.#checkedIndex) continue;
      this.#check(life);
      if (!this.#isOver && isInBuild(life)) this.#interrupt();
    }
    this.#snapshots = snapshots;
  }

  #judge(machine: SimMachine): void {
    if (this.#judged.has(machine)) return;
    this.#judged.add(machine);
    const apply = machine.apply.bind(machine);
    machine.apply = (entry) => {
      if (entry.index <= this.#judgedIndex) return apply(entry);
      this.#judgedIndex = entry.index;
      return judgedApply(entry, { rows: () => machine.rows, apply });
    };
  }

  #check({ replica }: Life): void {
    this.#checkedIndex = replica.appliedIndex;
    this.#backlog = checkIndexes((replica.machine as SimMachine).rows);
  }

  #interrupt(): void {
    const { coverage, processes, random } = this.#world;
    const victim = random.pick(processes);
    if (random.below(5) > 0 || !victim.life || !isInBuild(victim.life)) return;
    coverage.add(`indexes: a ${victim.life.replica.leadership.role} crashed during a build`);
    victim.kill(random.below(2) === 0);
  }

  #repeat(meanMs: number, run: (process: SimProcess, life: Life) => void): void {
    const { processes, random, time } = this.#world;
    time.after(-Math.log(1 - random.float()) * meanMs, () => {
      if (this.#isOver) return;
      const process = random.pick(processes);
      if (process.life) run(process, process.life);
      this.#repeat(meanMs, run);
    });
  }

  /** The state of the node may be old, so some commands find their work done. */
  #changeIndex(process: SimProcess, { replica }: Life): void {
    if (!isActive(replica.configurations.committed, "indexes")) return;
    const { random } = this.#world;
    const definition = random.pick(definitions);
    const send = (op: "create" | "drop"): void =>
      this.#write(process, encodeIndexCommand({ op, ...definition }), indexMachineNumber);
    const exists = replica.machine
      .readRows(indexListIn)
      .indexes.some((each) => isSameIndex(each, definition));
    if (exists) send("drop");
    if (!exists || random.below(2) === 0) send("create");
  }

  /** Corrects one of the two keys, as an admin would. */
  #unblock(process: SimProcess, { replica }: Life): void {
    const { coverage, random } = this.#world;
    for (const each of replica.machine.readRows(indexListIn).indexes) {
      if (each.blocked === undefined) continue;
      coverage.add("indexes: a build was blocked");
      const key = random.pick([each.blocked.key, each.blocked.holder ?? each.blocked.key]);
      this.#write(process, encodeCommand({ op: "delete", key }));
      this.#write(
        process,
        encodeIndexCommand({ op: "create", ...definitionOf(each) }),
        indexMachineNumber,
      );
    }
  }

  #changeKeys(process: SimProcess): void {
    const { random } = this.#world;
    const transact = (then: TransactionOperation[]): void =>
      this.#write(
        process,
        encodeCommand({ op: "transaction", conditions: [], then, otherwise: [] }),
      );
    if (this.#filled < keyCount)
      return transact(Array.from({ length: operationsMax }, () => this.#put(this.#filled++)));
    // The commands name few keys, so that a removed key often exists again before its sweep.
    const first = random.below(keyCount);
    const near = (): number => first + random.below(3);
    for (let left = 1 + random.below(3); left > 0; left--) {
      const kind = random.below(5);
      if (kind === 0) this.#write(process, encodeCommand(this.#put(near(), near())));
      else if (kind === 1)
        this.#write(process, encodeCommand({ op: "delete", key: keyOf(near()) }));
      else transact(Array.from({ length: kind }, () => this.#operations(near())).flat());
    }
  }

  #operations(number: number): TransactionOperation[] {
    const { options, random } = this.#world;
    const key = keyOf(number);
    const put = this.#put(number, number + random.below(2));
    const ttlMs = options.limits.electionTimeoutMs * random.pick([1, 4]);
    const length = random.pick([2, 2, 10, 80]);
    const grant = { op: "leaseGrant", ttlMs } as const;
    const lease = this.#lease;
    return random.pick<TransactionOperation[]>([
      Array.from({ length: 24 }, (_, at) => this.#put(number + at)),
      [put],
      [this.#put(number, number + 1), this.#put(number + 1, number)],
      [{ ...put, ttlMs }],
      [{ op: "touch", key, ttlMs }],
      [{ op: "getdel", key }],
      [{ op: "append", key, value: utf8.encode("x") }],
      // It fails on a JSON object, and then the transaction changes nothing.
      [{ op: "incr", key, by: 1n, min: null, max: null }],
      [{ op: "deleteRange", range: { start: key, end: keyOf(number + length) }, limit: null }],
      [lease === null ? grant : { ...put, lease }],
      [lease === null || random.below(2) === 0 ? grant : { op: "leaseRevoke", lease }],
    ]);
  }

  /** The unique fields follow from `claimed`, so they collide only if it is not the number of the key. */
  #put(number: number, claimed = number): PutOperation {
    const { random } = this.#world;
    const object = {
      team: random.pick(["red", "blue", true, 0.5]),
      score: random.below(4),
      mail: random.below(8) === 0 ? null : claimed,
      tags: random.pick([[], [claimed], [claimed, `${number}`, claimed]]),
    };
    const value = utf8.encode(random.below(10) === 0 ? "7" : JSON.stringify(object));
    return { op: "put", key: keyOf(number), value, contentType: null };
  }

  #write(process: SimProcess, command: Uint8Array, machineNumber?: MachineNumber): void {
    const { life } = process;
    if (!life) return;
    process.enter(life, () =>
      life.replica.write(command, (answer) => this.#answered(answer), machineNumber),
    );
  }

  #answered(answer: WriteAnswer): void {
    if (!answer.ok) return;
    const { coverage } = this.#world;
    const { result } = answer;
    claim(result.op !== "refused", () => "a command of the load for indexes is invalid");
    if (result.op === "failed") coverage.add("indexes: a transaction failed");
    if (result.op === "failed" && "reason" in result.why && result.why.reason === "duplicate")
      coverage.add("indexes: a duplicate was rejected");
    for (const each of result.op === "transaction" ? result.results : []) {
      if (each.op === "leaseGrant") this.#lease = each.lease;
      if (each.op === "leaseRevoke") this.#lease = null;
      if ("deleted" in each && each.deleted > 0) coverage.add(`indexes: ${each.op} removed keys`);
    }
  }
}
