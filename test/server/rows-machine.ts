/** A state machine in memory that executes every command, leases and queues too. For tests of what is built on them. */

import { applyCommand } from "../../server/state/machines.ts";
import { answerQuery } from "../../server/state/answer-query.ts";
import { decodeConfiguration } from "../../server/raft/configuration.ts";
import type { LogEntry } from "../../server/raft/entry.ts";
import type { CommandResult, Query, QueryResult } from "../../server/state/commands/command.ts";
import type { Row } from "../../server/state/commands/row.ts";
import { WatchedRows, type ChangeSink } from "../../server/state/keys/changes.ts";
import { knownFeatures } from "../../server/state/keys/known-features.ts";
import type { RowState } from "../../server/state/rows/rows.ts";
import { MapRows } from "../../lab/state/map-rows.ts";
import { MemoryMachine } from "./memory-machine.ts";

export class RowsMachine extends MemoryMachine {
  readonly #rows = new MapRows(new Map<string, Row>());
  #watcher: ChangeSink | null = null;

  override watch(sink: ChangeSink): void {
    this.#watcher = sink;
  }

  override get nextDeadlineMs(): number | null {
    return this.#rows.deadlines.next?.timeMs ?? null;
  }

  override get nextDateMs(): number | null {
    return this.#rows.deadlines.nextDate?.timeMs ?? null;
  }

  override lookup(query: Query): QueryResult {
    return answerQuery(this.#rows, query, this.applied.appliedIndex);
  }

  override readRows<T>(read: (rows: RowState) => T): T {
    return read(this.#rows);
  }

  override apply(entry: LogEntry): CommandResult | null {
    const { data, index: appliedIndex, kind, term: appliedTerm, timeMs: appliedTimeMs } = entry;
    const configuration =
      kind === "configuration" ? decodeConfiguration(data) : this.applied.configuration;
    this.applied = { appliedIndex, appliedTerm, appliedTimeMs, configuration };
    const rows = this.#rows;
    const watched = this.#watcher === null ? rows : new WatchedRows(rows, this.#watcher);
    const { requests } = this;
    const state = { rows, watched, requests, configuration: { features: knownFeatures } };
    const result = kind === "command" ? applyCommand(state, entry) : null;
    this.#watcher?.applied(appliedIndex);
    return result;
  }
}
