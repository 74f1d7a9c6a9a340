/** Numbers over time: a chart for each series that begins with a prefix. */

import type { SeriesData } from "../client/series/series.ts";
import { readableBelow } from "./access.ts";
import { askNode, withQuery } from "./api.ts";
import { h, refresh, replace, searchField, setText } from "./dom.ts";
import { chartOf, valueOf, type Chart } from "./figures/chart.ts";
import { averageText, keyText, momentText, numberText } from "./format.ts";
import { dataPath } from "./keyspace-choice.ts";
import type { OpenView } from "./open-view.ts";
import { go, narrowed, viewAddress, type View } from "./view.ts";

/** The answer to `GET /v1/series?names`. */
interface Names {
  readonly names: readonly string[];
  readonly cursor?: string;
  /** Set if the names are those of several shards. */
  readonly revisions?: readonly number[];
}

const pollMs = 10_000;
/** Charts of one page. The longest names of so many series fit into one request. */
const pageCharts = "20";
const ranges = {
  "-1h": "Hour",
  "-1d": "Day",
  "-7d": "Week",
  "-30d": "Month",
  "-730d": "2 years",
};

export function seriesView(view: OpenView): View {
  const { query } = view;
  const [prefix, cursor] = [query.get("prefix"), query.get("cursor")];
  const from = query.get("from") ?? "-1h";
  const charts = h("dl.tiles.charts");
  const status = h("p.quiet");
  /** By series: the time that the pointer has chosen. It outlasts a refresh, which draws new charts. */
  const pointed = new Map<string, number>();
  const [limits, next] = [h("div"), h("div.actions")];
  const choices = Object.entries(ranges).map(([each, text]) => {
    const click = (): void => go("series", { prefix, cursor, from: each });
    return h("button", { click, "aria-pressed": String(each === from) }, text);
  });
  const find = (text: string): void => go("series", { prefix: text, from });
  const read = async (visible: AbortSignal) => {
    const own = narrowed(prefix ?? "", await readableBelow(prefix ?? ""), (each) =>
      viewAddress("series", { prefix: each, from }),
    );
    const page = withQuery(dataPath("/v1/series"), {
      names: "true",
      limit: pageCharts,
      prefix: own.prefix,
      cursor,
    });
    const found = await askNode<Names>(page, { signal: visible });
    const ask = (names: readonly string[]) => {
      const given = names.map((name) => `&name=${encodeURIComponent(name)}`).join("");
      return askNode<SeriesData>(dataPath(`/v1/series?from=${from}${given}`), { signal: visible });
    };
    // A request reads the series of one shard only.
    const groups = found.revisions ? found.names.map((name) => [name]) : [found.names];
    const answers = found.names.length === 0 ? [] : await Promise.all(groups.map(ask));
    return { found, answers, remark: own.remark };
  };
  const show = ({ found, answers, remark }: Awaited<ReturnType<typeof read>>): void => {
    refresh(limits, remark);
    const [first] = answers;
    replace(
      charts,
      ...found.names.map((name, at) => first && chart(name, answers[at] ?? first, pointed)),
    );
    const range = first && `${momentText(first.from)} to ${momentText(first.to)}`;
    setText(status, first ? `${range}, in steps of ${first.step}` : "There are no series here.");
    const more = { prefix, from, cursor: found.cursor };
    replace(
      next,
      found.cursor && h("a.button", { href: viewAddress("series", more) }, "Show more"),
    );
  };
  view.follow({ read, show, pauseMs: pollMs, isCostly: true });
  return {
    title: "Series",
    body: [
      h(
        "div.tools",
        searchField("Only series that begin with", prefix ?? "", find),
        h("div.bar", h("div", { role: "group", "aria-label": "Time" }, ...choices)),
      ),
      limits,
      status,
      charts,
      next,
    ],
  };
}

/** The newest bucket as text, above the chart. The pointer chooses another one. */
function chart(name: string, data: SeriesData, pointed: Map<string, number>): HTMLElement {
  const { from, to, series, events } = data;
  const isSum = events.includes(name);
  const buckets = series[name] ?? [];
  const value = h("span", "–");
  const when = h("p", "No values in this time");
  const show = (): void => {
    const time = pointed.get(name) ?? Infinity;
    const bucket = buckets.findLast((each) => each.time <= time) ?? buckets[0];
    if (bucket === undefined) return;
    const isAverage = !isSum && bucket.count > 1;
    setText(value, (isAverage ? averageText : numberText)(valueOf(bucket, isSum)));
    setText(when, momentText(bucket.time));
  };
  show();
  const drawn = buckets.length > 0 && chartOf(buckets, { from, to, isSum });
  const choose = ({ offsetX, currentTarget }: PointerEvent): void => {
    pointed.set(name, from + ((to - from) * offsetX) / (currentTarget as Element).clientWidth);
    show();
  };
  // A finger leaves the chart at the end of each tap.
  const leave = ({ pointerType }: PointerEvent): void => {
    if (pointerType !== "touch") pointed.delete(name);
    show();
  };
  const attributes = {
    viewBox: "0 0 100 100",
    preserveAspectRatio: "none",
    "aria-hidden": true,
    pointerdown: choose,
    pointermove: choose,
    pointerleave: leave,
  };
  return h(
    "div",
    h("dt", keyText(name)),
    h(
      "dd",
      value,
      when,
      drawn &&
        h(
          "div.chart",
          h("svg.spark", attributes, h("path", { d: drawn.line }), h("path", { d: drawn.area })),
          ...edgeTexts(drawn).map((text) => h("p", text)),
        ),
    ),
  );
}

/** The upper and the lower edge. They have all their digits only if fewer would make them equal. */
function edgeTexts({ high, low }: Chart): string[] {
  const isNarrow = high !== low && averageText(high) === averageText(low);
  return [high, low].map(isNarrow ? numberText : averageText);
}
