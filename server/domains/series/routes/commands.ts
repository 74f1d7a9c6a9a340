/** The command `series`. A word that ends with a slash stands for all series that begin with it. */

import * as v from "valibot";
import { answeredWith } from "../../../api/operations/answer-kinds.ts";
import { ownCommand, type Declaration } from "../../../api/operations/command.ts";
import { jsonContent, sendOperation } from "../../../api/operations/sending.ts";
import type { SeriesLevel } from "../state/series-command.ts";
import type { CommandStore } from "../../../store/command-store.ts";
import { shardByShard, revisionsOfParts } from "../../../store/shard-by-shard.ts";
import type { Failure, Result } from "../../../store/failure.ts";
import { needsWord, parsedBy, withTraits } from "../../../store/field.ts";
import { parseDuration } from "../../../store/format/duration.ts";
import { nothing, reply } from "../../../store/format/reply-forms.ts";
import { renderKey } from "../../../store/format/terminal-text.ts";
import { timePointForm, timePointText } from "../../../store/format/time-point.ts";
import {
  addToSeries,
  deleteSeries,
  lengthenSeries,
  readSeries,
  showSeriesLevels,
  timePointField,
} from "./operations.ts";
import { foundSeriesSchema, seriesNamesSchema } from "./schemas.ts";
import { renderSeries, seriesTable } from "./series-text.ts";

const isPrefix = (word: string): boolean => word.endsWith("/");

const asName = { label: "NAME", missingWord: needsWord("the name of a series", "actions") };
const nameWord = withTraits(v.string(), asName);

const numberWord = withTraits(v.pipe(v.number(), v.finite()), {
  label: "NUMBER",
  fromText: (text) => (text.trim() === "" ? text : Number(text)),
  badWord: () => [
    "series add needs a number after the name",
    "for example: series add cpu/web1 0.72",
  ],
});

const timeFlag = (flag: string) =>
  withTraits(v.optional(timePointField), {
    wrongWord: () => [`--${flag} is not a time`, `use ${timePointForm}`],
  });

const ifInterrupted = "it may have happened: check with series get";

const addCommand = ownCommand({
  name: "series add",
  help: "Add a value",
  fields: {
    name: nameWord,
    value: numberWord,
    count: v.optional(v.boolean()),
    time: timeFlag("time"),
  },
  words: ["name", "value"],
  flags: {
    count: "the series counts events, so missing time is zero",
    time: "the time of the value, such as -5m (default: now)",
  },
  isWrite: true,
  ifInterrupted,
  async run(store, { time, ...value }) {
    const values = [{ ...value, time: time === undefined ? time : timePointText(time) }];
    const sent = await sendOperation(store, addToSeries, {}, jsonContent({ values }));
    return sent.ok ? reply(`added, revision ${sent.answer.revision}`, sent.answer) : sent;
  },
});

const readBuckets = answeredWith(readSeries, foundSeriesSchema);
export const readSeriesNames = answeredWith(readSeries, seriesNamesSchema);

/** Asks for all names at once, or for each one alone if they are on different shards. */
async function onEachName<Part extends { readonly ok: true }>(
  [first = "", ...more]: readonly string[],
  ask: (names: string[]) => Promise<Part | Failure>,
): Promise<Result<{ readonly parts: readonly [Part, ...Part[]] }>> {
  const whole = await ask([first, ...more]);
  if (whole.ok) return { ok: true, parts: [whole] };
  if (whole.code !== "cross_shard" || more.length === 0) return whole;
  const [own, rest] = await Promise.all([onEachName([first], ask), onEachName(more, ask)]);
  return !own.ok ? own : !rest.ok ? rest : { ok: true, parts: [...own.parts, ...rest.parts] };
}

const getCommand = ownCommand({
  name: "series get",
  help: "Show series; NAME/ shows all that begin with it",
  fields: {
    names: withTraits(v.array(v.string()), { ...asName, isRepeated: true }),
    from: timeFlag("from"),
    to: timeFlag("to"),
    points: withTraits(v.optional(v.number()), {
      label: "COUNT",
      wrongWord: () => ["--points is not a number", "use one such as 60"],
    }),
  },
  words: ["names"],
  flags: {
    from: "from this time on, such as -7d (default: -1h)",
    to: "up to this time, such as -1d (default: now)",
    points: "maximum number of lines (default: 60)",
  },
  check({ names }) {
    if (names.length === 1 || !names.some(isPrefix)) return null;
    const detail = "series get takes several names, or one prefix";
    return { at: "names", problem: [detail, "ask for the prefix alone"] };
  },
  isWrite: false,
  async run(store, { names, ...range }) {
    const prefix = names.find(isPrefix);
    const read = (from: CommandStore, selection: { name?: string[]; prefix?: string }) =>
      sendOperation(from, readBuckets, { ...selection, ...range });
    const sent = await (prefix === undefined
      ? onEachName(names, (name) => read(store, { name }))
      : shardByShard(store, (part) => read(part, { prefix })));
    if (!sent.ok) return sent;
    const answers = sent.parts.map((part) => part.answer);
    const answer = {
      ...sent.parts[0].answer,
      series: Object.fromEntries(answers.flatMap(({ series }) => Object.entries(series))),
      events: answers.flatMap(({ events }) => events),
    };
    // An object has names that are numbers before all others.
    const order = prefix === undefined ? names : Object.keys(answer.series).sort();
    const series = order.map((name) => [name, answer.series[name] ?? null] as const);
    if (series.every(([, points]) => points === null)) return nothing("not found", answer);
    const found = { series, events: answer.events, stepMs: parseDuration(answer.step) ?? 0 };
    const table = () => seriesTable(found);
    return reply((columns) => renderSeries(found, columns), answer, { table });
  },
});

const listCommand = ownCommand({
  name: "series list",
  help: "List the names of series",
  fields: { prefix: withTraits(v.optional(v.string()), { label: "PREFIX" }) },
  words: ["prefix"],
  isWrite: false,
  async run(store, { prefix }) {
    const names: string[] = [];
    for (let hasMore = true; hasMore;) {
      const page = { names: true, prefix, cursor: names.at(-1) };
      const sent = await sendOperation(store, readSeriesNames, page);
      if (!sent.ok) return sent;
      names.push(...sent.answer.names);
      hasMore = sent.answer.cursor !== undefined && sent.answer.names.length > 0;
    }
    if (names.length === 0) return nothing("no series", { names });
    return reply(() => names.map(renderKey).join("\n"), { names });
  },
});

const deleteCommand = ownCommand({
  name: "series delete",
  help: "Delete a series; NAME/ deletes all that begin with it",
  fields: { name: nameWord },
  words: ["name"],
  isWrite: true,
  ifInterrupted,
  async run(store, { name }) {
    const selection = isPrefix(name) ? { prefix: name } : { name };
    const sent = await shardByShard(store, (part) => sendOperation(part, deleteSeries, selection));
    if (!sent.ok) return sent;
    const answers = sent.parts.map(({ answer }) => answer);
    const deleted = answers.reduce((sum, each) => sum + each.deleted, 0);
    const { text, json } = revisionsOfParts(answers);
    if (deleted === 0) return nothing("not found", { deleted, ...json });
    return reply(`deleted ${deleted}${text}`, { deleted, ...json });
  },
});

function levelOf(word: string): SeriesLevel | null {
  const [stepMs = null, keptMs = null, ...more] = word.split(":").map(parseDuration);
  return stepMs === null || keptMs === null || more.length > 0 ? null : { stepMs, keptMs };
}

const levelWords = withTraits(v.array(parsedBy(v.string(), levelOf, "STEP:TIME")), {
  label: "STEP:TIME",
  isRepeated: true,
  wrongWord: () => [
    "series levels takes levels with a time",
    "for example, 10s:7d keeps the buckets of 10 seconds for 7 days",
  ],
});

const levelsCommand = ownCommand({
  name: "series levels",
  help: "Show the levels, or keep some for longer: 10s:7d",
  fields: { levels: v.optional(levelWords) },
  words: ["levels"],
  isWrite: true,
  onlyShows: ({ levels }) => levels === undefined,
  ifInterrupted: "it may have happened: check with series levels",
  async run(store, { levels }) {
    if (levels !== undefined) {
      const sent = await shardByShard(store, (part) =>
        sendOperation(part, lengthenSeries, { levels }),
      );
      if (!sent.ok) return sent;
      const { text, json } = revisionsOfParts(sent.parts.map(({ answer }) => answer));
      return reply(`lengthened${text}`, json);
    }
    const shown = await shardByShard(store, (part) => sendOperation(part, showSeriesLevels, {}));
    if (!shown.ok) return shown;
    // The shards are lengthened in their order, so the last one has the levels that all have.
    const { answer } = shown.parts.at(-1) ?? shown.parts[0];
    const lines = Object.entries(answer.levels).map(([step, kept]) => `${step}:${kept}`);
    return reply(lines.join("\n"), answer);
  },
});

export const seriesDeclarations: readonly Declaration[] = [
  {
    family: "series",
    help: "Add numbers over time, and show them",
    example: "series get cpu/web1 --from -1h",
    inShell: { group: "coordination", help: "Numbers over time" },
    subject: "key",
    checkWith: "series get",
  },
  readSeries,
  addToSeries,
  deleteSeries,
  showSeriesLevels,
  lengthenSeries,
  addCommand,
  getCommand,
  listCommand,
  deleteCommand,
  levelsCommand,
];
