/** Clients that count in keyspaces through any node, and the history of their calls. */

import type { GroupProcess } from "../../../lab/groups/group-process.ts";
import { claim, type Coverage } from "../../../lab/world/trace.ts";
import { must } from "../../../server/base/assert.ts";
import type { FoundKeyspace } from "../../../server/state/catalog/catalog-table.ts";
import { checkHistory } from "../../linearizability/checker.ts";
import { HistoryRecorder } from "../../linearizability/history.ts";
import { counterModel, type CounterInput } from "../../linearizability/models.ts";
import type { CountingCluster } from "./group-calls.ts";
import { simKeyspaces } from "./group-operator.ts";

export const counters = ["a", "b", "c", "d"];

export function checkCounters(
  history: HistoryRecorder<CounterInput, number>,
  coverage: Coverage,
): void {
  const verdict = checkHistory(counterModel, history.operations(), { stepsMax: 200_000 });
  if (verdict.kind === "undecided") coverage.add("an undecided history");
  claim(verdict.kind !== "violation", () =>
    verdict.kind === "violation" ? `key ${verdict.key}: ${verdict.explanation}` : "",
  );
}

export class GroupClients {
  readonly #world: CountingCluster;
  readonly #anyProcess: () => GroupProcess | null;
  readonly #history = new HistoryRecorder<CounterInput, number>();
  /** For each name, the greatest id of a keyspace that has answered. */
  readonly #newestIds = new Map<string, number>();
  #lastReads = 0;

  constructor(world: CountingCluster, anyProcess: () => GroupProcess | null) {
    this.#world = world;
    this.#anyProcess = anyProcess;
  }

  call(): void {
    const random = this.#world.random.stream("clients");
    const process = this.#anyProcess();
    const [name, key] = [random.pick(simKeyspaces), random.pick(counters)];
    const input: CounterInput = random.float() < 0.6 ? { kind: "incr", by: 1 } : { kind: "get" };
    process?.life.enter(() => {
      const found = process.catalog.table.find(name);
      if (found === null) return;
      this.#call(process, { found, key, input }).catch((error: unknown) => this.#world.fail(error));
    });
  }

  /** Reads every counter. After the faults, each read must be answered. */
  readAll(process: GroupProcess): void {
    for (const found of simKeyspaces.map((name) => process.catalog.table.find(name))) {
      if (found === null) continue;
      this.#lastReads += counters.length;
      for (const key of counters) {
        this.#call(process, { found, key, input: { kind: "get" } }).then(
          (isAnswered) => (this.#lastReads -= Number(isAnswered)),
          (error: unknown) => this.#world.fail(error),
        );
      }
    }
  }

  check(): void {
    claim(this.#lastReads === 0, () => `${this.#lastReads} reads fail although all is well`);
    checkCounters(this.#history, this.#world.coverage);
  }

  async #call(
    process: GroupProcess,
    { found, key, input }: { found: FoundKeyspace; key: string; input: CounterInput },
  ): Promise<boolean> {
    const { coverage, time } = this.#world;
    const { id, name } = found.keyspace;
    const { group } = must(found.shards[0], "a keyspace has a shard");
    const newestId = this.#newestIds.get(name) ?? 0;
    const call = this.#history.begin(process.id, `${name} ${id} ${key}`, input, time.nowMs);
    const answer = await this.#world.call(process, { group, key, isWrite: input.kind === "incr" });
    if (answer.ok) {
      claim(id >= newestId, () => `keyspace ${id} answers after ${newestId} has got its name`);
      this.#newestIds.set(name, Math.max(id, this.#newestIds.get(name) ?? 0));
      this.#history.end(call, answer.value, time.nowMs);
    } else if (answer.outcome === "unknown") this.#history.unknown(call);
    else this.#history.failed(call);
    coverage.add(`a call ends: ${answer.ok ? "answered" : (answer.outcome ?? "failed")}`);
    return answer.ok;
  }
}
