/**
 * Where the keyspaces are: a row for each shard, a column for each node, and the moves that have not ended.
 *
 *   GET /v1/keyspaces?details ──▶ `shard-grid.ts` ──▶ elements  one request, however many keyspaces there are
 *
 * `keyspace-choice.ts` and `keyspace-selector.ts` let the other views work in a keyspace.
 */

import { askText } from "./api.ts";
import {
  h,
  icon,
  liveRows,
  liveTable,
  refresh,
  replace,
  scrolling,
  searchField,
  setText,
  type Child,
} from "./dom.ts";
import { countText, keyText } from "./format.ts";
import type { OpenView } from "./open-view.ts";
import { go, note, sentence, showHeadline, viewAddress, type View } from "./view.ts";
import {
  gridHeadline,
  gridRows,
  moveRows,
  replicaSigns,
  rowsWithin,
  zoneColumns,
  type ReplicaLayout,
  type GridRow,
  type LayoutNode,
  type ReplicaBadge,
} from "./shard-grid.ts";

/** Rows of the grid, and of the moves. With 64 nodes, more would make the page slow. */
const shownMax = 100;
/** The filter appears above this number of shards. */
const unfilteredMax = 10;

export function keyspacesView(view: OpenView): View {
  const prefix = view.query.get("name") ?? "";
  const headline = h("span.headline", "Keyspaces");
  const findings = h("div");
  const hint = h(
    "p",
    { hidden: true },
    "This cluster has only the keyspace default, which is on every node. To make one with its own replicas and quota, run ",
    h("code", "kv keyspace create NAME"),
  );
  const find = (name: string): void => go("keyspaces", { name });
  const filter = h("div.tools", searchField("Only keyspaces that begin with", prefix, find));
  const [grid, showGrid] = shardGrid();
  const status = h("p.quiet");
  const [moveTable, showMoves] = liveTable("Moves", "Keyspace", "From", "To", "State");
  const moves = h("div", h("h2", "Moves"), moveTable);
  const content = h("div", { hidden: true }, findings, filter, grid, legend(), status, moves);

  const draw = (layout: ReplicaLayout): void => {
    content.hidden = layout.keyspaces.length === 0;
    hint.hidden = !content.hidden;
    if (content.hidden) return replace(headline, "Keyspaces");
    const rows = gridRows(layout);
    const [tone, text] = gridHeadline(layout, rows);
    showHeadline(headline, tone, text);
    refresh(
      findings,
      ...layout.problems.map((each) => note("bad", sentence(each))),
      ...layout.warnings.map((each) => note("warn", sentence(each))),
      ...(layout.notes ?? []).map((each) => note("info", sentence(each))),
    );
    filter.hidden = prefix === "" && rows.length <= unfilteredMax;
    const found = rows.filter(({ keyspace }) => keyspace.startsWith(prefix));
    showGrid(zoneColumns(layout), found);
    const cut = `${shownMax} of ${countText(found.length)} shards are shown, those with a fault first.`;
    const none = found.length === 0 ? "No keyspace begins with this text." : "";
    setText(status, found.length > shownMax ? cut : none);
    const moving = moveRows(layout).filter(([label]) => label.startsWith(prefix));
    moves.hidden = moving.length === 0;
    showMoves(
      moving
        .slice(0, shownMax)
        .map(([label, from, to, obstacle]) => [
          ...([label, label, from, to] as const),
          obstacle === null ? "under way" : h("span", icon("warn"), `waits: ${obstacle}`),
        ]),
    );
  };

  let drawn = "";
  view.follow({
    read: (signal) => askText("/v1/keyspaces?details", { signal }),
    show: (answer) => {
      if (answer !== drawn) draw(JSON.parse(answer) as ReplicaLayout);
      drawn = answer;
    },
    failed: () => {
      drawn = "";
      showHeadline(headline, "warn", "The state of the keyspaces is not known");
    },
  });
  return { title: "Keyspaces", heading: headline, body: [hint, content] };
}

type Zones = ReturnType<typeof zoneColumns>;

/** The table is built again only if its columns change, so a link in it keeps the focus. */
function shardGrid(): readonly [HTMLElement, (zones: Zones, rows: readonly GridRow[]) => void] {
  const [head, body, foot] = [h("thead"), h("tbody"), h("tfoot")];
  const [showRows, showSums] = [liveRows(body), liveRows(foot)];
  let columns = "";
  const show = (zones: Zones, rows: readonly GridRow[]): void => {
    const ids = zones.flatMap(([, nodes]) => nodes.map(({ id }) => id));
    if (columns !== ids.join()) for (const empty of [showRows, showSums]) empty([]);
    columns = ids.join();
    refresh(head, ...headRows(zones));
    showRows(
      rowsWithin(rows, shownMax).map((row) => [
        row.label,
        ...factCells(row),
        ...ids.map((id) => badgeCell(row.badges.get(id))),
      ]),
    );
    const sums = (label: string, counts: (row: GridRow, id: number) => boolean) =>
      [
        label,
        label,
        "",
        "",
        "",
        ...ids.map((id) => String(rows.filter((row) => counts(row, id)).length)),
      ] as const;
    showSums([
      sums("Replicas", ({ badges }, id) => badges.has(id)),
      sums("Leaders", ({ leader }, id) => leader === id),
    ]);
  };
  return [h("div.frame.shards", scrolling("Replicas"), h("table", head, body, foot)), show];
}

function headRows(zones: Zones): Child[] {
  const facts = ["Keyspace", "State", "Size", "Lag"].map((text) => h("th", { scope: "col" }, text));
  const hasZones = zones.some(([zone]) => zone !== null);
  const groups = zones.map(([zone, { length }]) => {
    const text = zone === null ? (hasZones ? "No zone" : "Nodes") : `Zone ${keyText(zone)}`;
    // The hidden count makes the text differ if a node changes its zone.
    return h("th.zone", { colspan: length }, text, h("span.away", ` (${length})`));
  });
  const nodes = zones.flatMap(([, own]) => own.map(nodeHead));
  return [h("tr", h("td"), h("td", { colspan: 3 }), ...groups), h("tr", ...facts, ...nodes)];
}

const nodeHead = ({ id, isUp, isDrained }: LayoutNode, at: number): HTMLElement =>
  h(
    "th",
    { scope: "col", class: at === 0 && "zone" },
    h("span.away", "Node "),
    String(id),
    !isUp && h("small.bad", " down"),
    isDrained && h("small.warn", " drained"),
  );

const factCells = ({ keyspace, label, tone, state, size, used, lag }: GridRow): Child[] => [
  h("a", { href: viewAddress("keys", { keyspace }) }, label),
  h("span", icon(tone), state),
  h(
    "span",
    size,
    used !== null && h("meter", { value: used, high: 0.9, optimum: 0, "aria-hidden": true }),
  ),
  lag,
];

const signOf = ({ kind, sign }: Pick<ReplicaBadge, "kind" | "sign">): HTMLElement =>
  h(`span.badge.${kind}`, { "aria-hidden": true }, sign);

const badgeCell = (badge?: ReplicaBadge): Child =>
  badge && h("span", { title: badge.text }, signOf(badge), h("span.away", badge.text));

const legend = (): HTMLElement =>
  h(
    "p.legend.quiet",
    ...Object.entries(replicaSigns).map(([kind, sign]) =>
      h("span", signOf({ kind: kind as ReplicaBadge["kind"], sign }), ` ${kind}`),
    ),
  );
