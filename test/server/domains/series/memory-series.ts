/** Series over rows in memory, with a clock that the test sets. */

import { MapRows } from "../../../../lab/state/map-rows.ts";
import type { Row } from "../../../../server/state/commands/row.ts";
import { answerQuery } from "../../../../server/state/answer-query.ts";
import { runSeriesCommand } from "../../../../server/domains/series/state/series.ts";
import { must } from "../../../../server/base/assert.ts";
import type { Index } from "../../../../server/raft/entry.ts";
import { ReplicaSeries } from "../../../../server/domains/series/store/replica-series.ts";
import type { SeriesReading } from "../../../../server/domains/series/store/series-port.ts";
import { smallTree } from "./state/drawn-series.ts";

export class MemorySeries {
  readonly rows = new Map<string, Row>();
  readonly #machine = new MapRows(this.rows);
  nowMs = Date.UTC(2026, 0, 1);
  entries = 0;
  readonly port = new ReplicaSeries({
    clock: {
      wallMs: () => this.nowMs,
      after: (_ms, run) => (queueMicrotask(run), { cancel() {} }),
    },
    write: async (command) => {
      const entry = { index: ++this.entries as Index, timeMs: this.nowMs, tree: smallTree };
      return { ok: true, result: runSeriesCommand(this.#machine, command, entry) };
    },
    read: async (query) => {
      const answer = answerQuery(this.#machine, query, this.entries as Index);
      const meta = { level: "linearizable" } as const;
      return { ok: true, answer, meta, revision: this.entries as Index };
    },
  });

  /** The answer for one series. */
  async read(name: string, asked: Omit<SeriesReading, "names"> = {}) {
    const answer = await this.port.read({ ...asked, names: [name] });
    if (!answer.ok) throw new Error(answer.detail);
    const { fromMs, toMs, stepMs, series } = answer;
    return { fromMs, toMs, stepMs, points: must(series[0], "one series was asked for")[1] };
  }
}
