/**
 * The series of the node in this process. `add` checks the values and makes one log entry of them, and the state
 * machine counts them on every node (`server/domains/series/state/series.ts`). `read` asks for one series after the other, so
 * that the node does its other work between them.
 */

import type { Query } from "../../../state/commands/command.ts";
import { prefixRange } from "../../../state/commands/key-range.ts";
import type {
  SeriesCommand,
  SeriesLevel,
  SeriesPlan,
  SeriesPoint,
  SeriesResult,
  SeriesValue,
} from "../state/series-command.ts";
import { rangeBehind } from "../../../state/keys/listing.ts";
import { keptLevelsIn, levels, levelsKey, type KeptLevel } from "../state/series-levels.ts";
import type { Clock } from "../../../ports.ts";
import { assert } from "../../../base/assert.ts";
import type { Index } from "../../../raft/entry.ts";
import { badRequest, notApplied, type Result } from "../../../store/failure.ts";
import type {
  Abortable,
  ListedPart,
  OnceOptions,
  QueryAnswer,
  ReadMeta,
  ReadOptions,
} from "../../../store/options.ts";
import {
  seriesPointsDefault,
  seriesReadMax,
  type SeriesAnswer,
  type SeriesNamesAnswer,
  type SeriesPort,
  type SeriesReading,
  type SeriesSelection,
} from "./series-port.ts";
import {
  wrongLevels,
  wrongName,
  wrongNames,
  wrongPrefix,
  wrongRange,
  wrongSize,
  wrongValues,
} from "./checks.ts";
import { planOf } from "./plan.ts";
import type { ResponseBudget } from "../../../budget/response-budget.ts";
import { delay } from "../../../base/delay.ts";
import { seriesPointBytes } from "../state/series-reading.ts";

export interface ReplicaSeriesOptions {
  readonly clock: Pick<Clock, "wallMs" | "after">;
  readonly write: (
    command: SeriesCommand,
    options: OnceOptions,
  ) => Promise<Result<{ readonly result: SeriesResult }>>;
  readonly read: (query: Query, options: ReadOptions) => Promise<QueryAnswer>;
  /** Default: the parts of a response are not counted. */
  readonly responses?: Pick<ResponseBudget, "collect">;
}

const hourMs = 3_600_000;
/** Every cluster keeps values for at least this time. */
const keptMsMin = Math.max(...levels.map((level) => level.keptMsMin));

type KeptLevels = Result<
  ReadMeta & { readonly levels: readonly KeptLevel[]; readonly revision: Index }
>;

export class ReplicaSeries implements SeriesPort {
  readonly #options: ReplicaSeriesOptions;

  constructor(options: ReplicaSeriesOptions) {
    this.#options = options;
  }

  async add(given: readonly SeriesValue[], options: OnceOptions = {}) {
    const nowMs = this.#options.clock.wallMs();
    const values = given.some(isRelative) ? given.map((value) => withTime(value, nowMs)) : given;
    const isOld = values.some(({ timeMs }) => timeMs !== null && timeMs <= nowMs - keptMsMin);
    const kept = isOld ? await this.levels() : null;
    if (kept?.ok === false) return notApplied(kept);
    const keptMs = Math.max(keptMsMin, ...(kept?.levels ?? []).map((level) => level.keptMs));
    const clock = { nowMs, oldestMs: nowMs - keptMs };
    const failure = wrongValues(values, clock);
    if (failure !== null) return notApplied(failure);
    const answer = await this.#options.write({ op: "add", nowMs, values }, options);
    if (!answer.ok) return answer;
    return { ok: true, added: values.length, revision: answer.result.revision } as const;
  }

  async remove(selection: SeriesSelection, options: Abortable = {}) {
    const isPrefix = "prefix" in selection;
    const name = isPrefix ? selection.prefix : selection.name;
    const wrong = isPrefix ? wrongPrefix(name) : wrongName(name, "name");
    if (wrong !== null) return notApplied(wrong);
    for (let deleted = 0; ;) {
      const answer = await this.#options.write({ op: "delete", name, isPrefix }, options);
      if (!answer.ok) return deleted === 0 ? answer : { ...answer, outcome: "unknown" as const };
      const { more, revision, deleted: count } = answer.result;
      deleted += count;
      if (!more) return { ok: true, deleted, revision } as const;
    }
  }

  async levels(options: ReadOptions = {}): Promise<KeptLevels> {
    const found = await this.#options.read({ type: "get", key: levelsKey }, options);
    if (!found.ok) return found;
    const { answer, meta, revision } = found;
    assert(answer.type === "get", "the result is that of a get");
    return { ok: true, ...meta, levels: keptLevelsIn(answer.row), revision };
  }

  async lengthen(asked: readonly SeriesLevel[], options: Abortable = {}) {
    const kept = await this.levels();
    const failure = kept.ok ? wrongLevels(asked, kept.levels) : kept;
    if (failure !== null) return notApplied(failure);
    const answer = await this.#options.write({ op: "lengthen", levels: asked }, options);
    return answer.ok ? ({ ok: true, revision: answer.result.revision } as const) : answer;
  }

  async names({
    prefix,
    after,
    limit,
    ...options
  }: ListedPart & ReadOptions): Promise<SeriesNamesAnswer> {
    const wrong = wrongPrefix(prefix);
    if (wrong !== null) return wrong;
    const all = prefixRange(prefix);
    const range = after === null ? all : rangeBehind(all, after, false);
    // One more name shows whether there is another page.
    const query = { type: "series-names", range, limit: limit + 1 } as const;
    const found = await this.#options.read(query, options);
    if (!found.ok) return found;
    const { answer, meta, revision } = found;
    assert(answer.type === "series-names", "the result has the names of series");
    const names = answer.names.slice(0, limit);
    return { ok: true, ...meta, names, more: answer.names.length > limit, revision };
  }

  async read({ names, prefix = "", ...asked }: SeriesReading): Promise<SeriesAnswer> {
    const nowMs = this.#options.clock.wallMs();
    const { from = -hourMs, to = 0, points = seriesPointsDefault, ...options } = asked;
    const [fromMs, endMs] = [timeOf(from, nowMs), timeOf(to, nowMs)];
    // "Up to now" includes this millisecond, and so does a question about one moment.
    const toMs = to === 0 || endMs === fromMs ? endMs + 1 : endMs;
    const range = { fromMs, toMs, nowMs, points };
    const wrong = wrongRange(range) ?? (names === undefined ? null : wrongNames(names));
    if (wrong !== null) return wrong;
    const seen = await this.levels(options);
    if (!seen.ok) return seen;
    const plan = planOf(range, seen.levels);
    if (names !== undefined) return this.#readAll({ names, points, seen }, plan);
    const part = { prefix, after: null, limit: seriesReadMax, ...afterFirst };
    const found = await this.names(part);
    if (!found.ok) return found;
    const detail = `more than ${seriesReadMax} series begin with it; use a longer prefix`;
    if (found.more) return badRequest(detail, "prefix");
    return this.#readAll({ names: found.names, points, seen }, plan);
  }

  async #readAll({ names, points, seen }: AskedSeries, plan: SeriesPlan) {
    const wrong = wrongSize(names.length, points);
    if (wrong !== null) return wrong;
    const series: [string, readonly SeriesPoint[] | null][] = [];
    const events: string[] = [];
    using parts = this.#options.responses?.collect();
    let bytes = 0;
    for (const name of names) {
      if (series.length > 0) await delay(this.#options.clock, 0);
      const found = await this.#options.read({ type: "series", name, ...plan }, afterFirst);
      if (!found.ok) return found;
      assert(found.answer.type === "series", "a series query returns a series");
      const { points: buckets, isCount } = found.answer;
      series.push([name, buckets]);
      if (isCount) events.push(name);
      bytes += (buckets?.length ?? 0) * seriesPointBytes;
      const full = parts?.set(bytes);
      if (full) return full;
    }
    const { level, ageMs, revision } = seen;
    const { fromMs, toMs, stepMs } = plan;
    const meta = ageMs === undefined ? { level } : { level, ageMs };
    return { ok: true, ...meta, fromMs, toMs, stepMs, series, events, revision } as const;
  }
}

interface AskedSeries {
  readonly names: readonly string[];
  readonly points: number;
  /** The answer to the first read, which says how recent all of them are. */
  readonly seen: ReadMeta & { readonly revision: Index };
}

/** After the first read of a request, this node is recent enough for the others. */
const afterFirst = { level: "local" } as const;

const timeOf = (time: number, nowMs: number): number => (time > 0 ? time : nowMs + time);

const isRelative = ({ timeMs }: SeriesValue): boolean => timeMs !== null && timeMs <= 0;

const withTime = (value: SeriesValue, nowMs: number): SeriesValue =>
  value.timeMs === null ? value : { ...value, timeMs: timeOf(value.timeMs, nowMs) };
