/** Series through the client, as the contract of the store has them. */

import { Buffer } from "node:buffer";
import type { Client, Reply } from "../../client/client.ts";
import { jsonOf, notOfNode } from "../../client/requests/reply.ts";
import { jsonHeaders, queryText } from "../../client/requests/request-parts.ts";
import type { SeriesLevel, SeriesPoint, SeriesValue } from "../../server/state/commands/series.ts";
import { parseDuration } from "../../server/store/format/duration.ts";
import { levelsJson } from "../../server/store/format/series-json.ts";
import type { ReadOptions } from "../../server/store/options.ts";
import type {
  SeriesPart,
  SeriesPort,
  SeriesReading,
  SeriesSelection,
} from "../../server/store/series.ts";
import { answered, recencyOf, mustRevisionIn, numbersIn } from "../../node/outbound/answers.ts";

type Parameters = Readonly<Record<string, string | readonly string[] | undefined>>;

const path = "/v1/series";
const levelsPath = `${path}/levels`;

export class RemoteSeries implements SeriesPort {
  readonly #kv: Pick<Client, "request">;
  readonly #read: (path: string, parameters: Parameters, options: ReadOptions) => Promise<Reply>;

  /** `read` adds the parameters of `options` to the query. */
  constructor(
    kv: Pick<Client, "request">,
    read: (path: string, parameters: Parameters, options: ReadOptions) => Promise<Reply>,
  ) {
    this.#kv = kv;
    this.#read = read;
  }

  add(values: readonly SeriesValue[]) {
    return answered(async () => {
      const body = JSON.stringify({ values: values.map(valueJson) });
      const call = { method: "POST", path, headers: jsonHeaders, body } as const;
      const reply = await this.#kv.request(call);
      const { added } = numbersIn(reply, ["added"], "unknown");
      return { added, revision: mustRevisionIn(reply, "unknown") };
    });
  }

  read({ names, prefix, from, to, points, ...options }: SeriesReading) {
    return answered(async () => {
      const range = { from: timeText(from), to: timeText(to), points: points?.toString() };
      const reply = await this.#read(path, { name: names, prefix, ...range }, options);
      const { from: fromMs, to: toMs } = numbersIn(reply, ["from", "to"]);
      const { step, series, events } = jsonOf(reply);
      const stepMs = typeof step === "string" ? parseDuration(step) : null;
      if (stepMs === null || typeof series !== "object" || series === null) throw notOfNode();
      if (!Array.isArray(events)) throw notOfNode();
      const found = series as Readonly<Record<string, readonly SeriesPoint[] | null>>;
      // The object has names that are numbers before all others.
      const order = names ?? Object.keys(found).sort();
      const all = order.map((name) => [name, found[name] ?? null] as const);
      const revision = mustRevisionIn(reply);
      return {
        ...recencyOf(reply),
        fromMs,
        toMs,
        stepMs,
        series: all,
        events: events as string[],
        revision,
      };
    });
  }

  names({ prefix, after, limit, ...options }: SeriesPart) {
    return answered(async () => {
      const cursor = after === null ? undefined : Buffer.from(after).toString("base64url");
      const part = { names: "true", prefix, limit: limit.toString(), cursor };
      const reply = await this.#read(path, part, options);
      const { names, cursor: next } = jsonOf(reply);
      if (!Array.isArray(names)) throw notOfNode();
      const more = next !== undefined;
      return {
        ...recencyOf(reply),
        names: names as string[],
        more,
        revision: mustRevisionIn(reply),
      };
    });
  }

  remove(selection: SeriesSelection) {
    return answered(async () => {
      const call = { method: "DELETE", path: path + queryText({ ...selection }) } as const;
      const reply = await this.#kv.request(call);
      const { deleted } = numbersIn(reply, ["deleted"], "unknown");
      return { deleted, revision: mustRevisionIn(reply, "unknown") };
    });
  }

  levels(options: ReadOptions = {}) {
    return answered(async () => {
      const reply = await this.#read(levelsPath, {}, options);
      const { levels: found } = jsonOf(reply);
      if (typeof found !== "object" || found === null) throw notOfNode();
      const levels = Object.entries(found).map(([step, kept]) => {
        const [stepMs, keptMs] = [parseDuration(step), parseDuration(String(kept))];
        if (stepMs === null || keptMs === null) throw notOfNode();
        return { stepMs, keptMs };
      });
      return { ...recencyOf(reply), levels, revision: mustRevisionIn(reply) };
    });
  }

  lengthen(levels: readonly SeriesLevel[]) {
    return answered(async () => {
      const body = JSON.stringify(levelsJson(levels));
      const call = { method: "POST", path: levelsPath, headers: jsonHeaders, body } as const;
      return { revision: mustRevisionIn(await this.#kv.request(call), "unknown") };
    });
  }
}

const valueJson = ({ name, timeMs, isCount, bucket }: SeriesValue): object => ({
  name,
  ...(timeMs === null ? {} : { time: timeMs > 0 ? timeMs : timeText(timeMs) }),
  ...(isCount ? { count: true } : {}),
  ...(bucket.count === 1 ? { value: bucket.sum } : { bucket }),
});

/** A time that is 0 or negative is relative to now. */
const timeText = (time: number | undefined): string | undefined =>
  time === undefined ? undefined : time > 0 ? String(time) : time === 0 ? "now" : `${time}ms`;
