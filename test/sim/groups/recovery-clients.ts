/**
 * Clients that count in one shard while it is lost and restored, and the rules for their answers:
 *
 * - After a restore, or after an answer of a newer group, the old group answers no new call.
 * - The history of each group is linearizable, and begins with the values of its source.
 * - Without the consent of the operator, a restore loses no write that a remaining voter has applied.
 */

import type { GroupProcess } from "../../../lab/groups/group-process.ts";
import type { SimMachine } from "../../../lab/state/machine.ts";
import { claim } from "../../../lab/world/trace.ts";
import { must } from "../../../server/base/assert.ts";
import { memberOf } from "../../../server/raft/configuration.ts";
import type { NodeId } from "../../../server/raft/entry.ts";
import type { Shard } from "../../../server/state/catalog/catalog.ts";
import { integerOfBytes } from "../../../server/state/commands/integer.ts";
import { HistoryRecorder } from "../../linearizability/history.ts";
import type { CounterInput } from "../../linearizability/models.ts";
import type { CountingCluster } from "./group-calls.ts";
import { checkCounters, counters } from "./group-clients.ts";

export const recoveredName = "shop";

/** The shard in the catalog of the node, which may be old. */
export const shardAt = (process: GroupProcess | null): Shard | undefined =>
  process?.catalog.table.find(recoveredName)?.shards[0];

function valueIn(machine: SimMachine, key: string): number {
  const row = machine.readRows((rows) => rows.get(key));
  return row === null ? 0 : Number(integerOfBytes(row.value));
}

export class RecoveryClients {
  readonly #world: CountingCluster;
  readonly #history = new HistoryRecorder<CounterInput, number>();
  /** The first value of each counter of a restored group, by group and key. */
  readonly #firstValues = new Map<string, number>();
  /** The greatest value of each counter that a remaining voter of the old group has applied. */
  readonly #keptValues = new Map<string, { readonly value: number; readonly node: NodeId }>();
  #newestGroup = 0;
  #lastReads = 0;

  constructor(world: CountingCluster) {
    this.#world = world;
  }

  call(process: GroupProcess): void {
    const random = this.#world.random.stream("clients");
    const input: CounterInput = random.float() < 0.6 ? { kind: "incr", by: 1 } : { kind: "get" };
    const key = random.pick(counters);
    process.life.enter(() => void this.#call(process, key, input).catch(process.life.fatal));
  }

  /** Reads every counter. After the faults, each read must be answered. */
  readAll(process: GroupProcess): void {
    this.#lastReads += counters.length;
    for (const key of counters) {
      this.#call(process, key, { kind: "get" }).then(
        (isAnswered) => (this.#lastReads -= Number(isAnswered)),
        process.life.fatal,
      );
    }
  }

  /** Notes the state of a voter that stays in the cluster. */
  keeps(node: NodeId, machine: SimMachine): void {
    for (const key of counters) {
      const value = valueIn(machine, key);
      if (value > (this.#keptValues.get(key)?.value ?? 0))
        this.#keptValues.set(key, { value, node });
    }
  }

  seeded(group: number, machine: SimMachine): void {
    for (const key of counters) this.#firstValues.set(`${group} ${key}`, valueIn(machine, key));
  }

  /** Called when the catalog has given the shard to `group`. */
  restored(group: number, { acceptsLoss }: { readonly acceptsLoss: boolean }): void {
    this.#newestGroup = Math.max(this.#newestGroup, group);
    if (acceptsLoss) return;
    for (const [key, { value, node }] of this.#keptValues) {
      const first = must(this.#firstValues.get(`${group} ${key}`), "the group has a seed");
      claim(
        first >= value,
        () => `the restore takes ${key} = ${first}, but node ${node} has ${value}`,
      );
    }
  }

  check(): void {
    claim(this.#lastReads === 0, () => `${this.#lastReads} reads fail although all is well`);
    checkCounters(this.#history, this.#world.coverage);
  }

  async #call(process: GroupProcess, key: string, input: CounterInput): Promise<boolean> {
    const { coverage, time } = this.#world;
    const group = shardAt(process)?.group;
    if (group === undefined) return false;
    const [newest, name] = [this.#newestGroup, `${group} ${key}`];
    if (group < newest) coverage.add("a call goes to the old group after the restore");
    const call = this.#history.begin(process.id, name, input, time.nowMs);
    const answer = await this.#world.call(process, { group, key, isWrite: input.kind === "incr" });
    if (answer.ok) {
      claim(
        group >= newest,
        () =>
          `two groups serve one shard: group ${group} answers at node ${process.id}, after group ${newest} has replaced it`,
      );
      this.#newestGroup = Math.max(this.#newestGroup, group);
      this.#history.end(call, answer.value - (this.#firstValues.get(name) ?? 0), time.nowMs);
    } else if (answer.outcome === "unknown") this.#history.unknown(call);
    else this.#history.failed(call);
    const members = this.#world.checks.configurationOf(0);
    if (answer.ok && members !== null && !memberOf(members, process.id))
      coverage.add("a removed node answers");
    return answer.ok;
  }
}
