/** Parses the arguments of `series`. A word that ends with a slash stands for all series that begin with it. */

import {
  bucketOf,
  type SeriesLevel,
  type SeriesValue,
} from "../../server/state/commands/series.ts";
import { parseDuration } from "../../server/store/format/duration.ts";
import { parseTimePoint, timePointForm } from "../../server/store/format/time-point.ts";
import type { SeriesReading, SeriesSelection } from "../../server/store/series.ts";
import { actionForms, actionsOf } from "./usage.ts";
import type { WordArguments } from "./word-arguments.ts";
import type { Problem } from "./words.ts";

export type SeriesQuestion =
  | { readonly name: "series"; readonly action: "add"; readonly value: SeriesValue }
  | { readonly name: "series"; readonly action: "get"; readonly asked: SeriesReading }
  | { readonly name: "series"; readonly action: "list"; readonly prefix: string }
  | { readonly name: "series"; readonly action: "delete"; readonly selection: SeriesSelection }
  /** Without levels, they are shown. */
  | {
      readonly name: "series";
      readonly action: "levels";
      readonly levels: readonly SeriesLevel[];
    };

type ParsedSeries = { readonly ok: true; readonly command: SeriesQuestion } | Problem;

const name = "series";

/** The flags of each action. */
const actionFlags: Readonly<Record<string, readonly string[]>> = {
  add: ["count", "time"],
  get: ["from", "to", "points"],
};

export function parseSeries(words: WordArguments): ParsedSeries {
  const [action = "", what, ...more] = words.texts();
  const advice = `the actions are: ${actionForms(name)}`;
  if (!Object.hasOwn(actionsOf(name), action)) {
    const detail = words.has(0) ? "series has no such action" : "series needs an action";
    return words.wrong({ position: 0, detail, advice });
  }
  const stray = [...words.flags.keys()].find((flag) => !actionFlags[action]?.includes(flag));
  if (stray !== undefined) {
    const detail = `series ${action} has no flag --${stray}`;
    return words.wrongFlag({ ok: false, flag: stray, detail, advice: "remove it" });
  }
  if (action === "levels") return parseLevels(words);
  if (what === undefined && action !== "list") {
    const detail = `series ${action} needs the name of a series`;
    return words.wrong({ position: 1, detail, advice });
  }
  if (action === "add") return parseAdd(words);
  if (action === "get") return parseGet(words, [what ?? "", ...more]);
  const extra = words.tooMany(2);
  if (extra !== null) return extra;
  if (action === "list") return { ok: true, command: { name, action, prefix: what ?? "" } };
  const selection = isPrefix(what ?? "") ? { prefix: what ?? "" } : { name: what ?? "" };
  return { ok: true, command: { name, action: "delete", selection } };
}

const isPrefix = (word: string): boolean => word.endsWith("/");

function parseAdd(words: WordArguments): ParsedSeries {
  const [, series = "", text = ""] = words.texts();
  const number = text.trim() === "" ? Number.NaN : Number(text);
  if (!Number.isFinite(number)) {
    const detail = "series add needs a number after the name";
    return words.wrong({ position: 2, detail, advice: "for example: series add cpu/web1 0.72" });
  }
  const extra = words.tooMany(3);
  if (extra !== null) return extra;
  const time = timeIn(words, "time");
  if (typeof time === "object") return time;
  const isCount = words.flags.has("count");
  const value = { name: series, timeMs: time ?? null, isCount, bucket: bucketOf(number) };
  return { ok: true, command: { name, action: "add", value } };
}

function parseGet(words: WordArguments, names: readonly string[]): ParsedSeries {
  const [first = ""] = names;
  if (names.some(isPrefix) && names.length > 1) {
    const detail = "series get takes several names, or one prefix";
    return words.wrong({ position: 1, detail, advice: "ask for the prefix alone" });
  }
  const from = timeIn(words, "from");
  if (typeof from === "object") return from;
  const to = timeIn(words, "to");
  if (typeof to === "object") return to;
  const points = words.flags.get("points");
  if (points !== undefined && !/^\d{1,9}$/.test(String(points))) {
    const detail = "--points is not a number";
    return words.wrongFlag({ ok: false, flag: "points", detail, advice: "use one such as 60" });
  }
  const asked = {
    ...(isPrefix(first) ? { prefix: first } : { names }),
    ...(from === undefined ? {} : { from }),
    ...(to === undefined ? {} : { to }),
    ...(points === undefined ? {} : { points: Number(points) }),
  };
  return { ok: true, command: { name, action: "get", asked } };
}

function parseLevels(words: WordArguments): ParsedSeries {
  const levels: SeriesLevel[] = [];
  for (const [at, word] of words.texts().entries()) {
    if (at === 0) continue;
    const [stepMs = null, keptMs = null, ...more] = word.split(":").map(parseDuration);
    if (stepMs === null || keptMs === null || more.length > 0) {
      const detail = "series levels takes levels with a time";
      const advice = "for example, 10s:7d keeps the buckets of 10 seconds for 7 days";
      return words.wrong({ position: at, detail, advice });
    }
    levels.push({ stepMs, keptMs });
  }
  return { ok: true, command: { name, action: "levels", levels } };
}

/** Undefined if the flag is not given. */
function timeIn(words: WordArguments, flag: "from" | "to" | "time"): number | undefined | Problem {
  const text = words.flags.get(flag);
  if (text === undefined) return undefined;
  const time = parseTimePoint(String(text));
  if (time !== null) return time;
  const advice = `use ${timePointForm}`;
  return words.wrongFlag({ ok: false, flag, detail: `--${flag} is not a time`, advice });
}
