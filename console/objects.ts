/** The kinds of objects, and the objects and pending calls of one kind. They are read from their keys, so any node shows them. */

import { callsPrefix, indexPrefix, tombstone } from "../client/objects/call-rows.ts";
import { idProblem, kindForm, kindNameProblem } from "../client/objects/object-id.ts";
import { compareAsNodes } from "../client/wire/key-order.ts";
import { readableBelow, tabMayRead } from "./access.ts";
import { callColumns, callsOfKind } from "./calls.ts";
import { h, nameLink, searchField, type LiveRow } from "./dom.ts";
import { countText } from "./format.ts";
import {
  countBelow,
  entryFrom,
  keysFrom,
  onlyKey,
  startAfterPage,
  type ListedKeys,
} from "./listing.ts";
import { hasInternalFolder } from "./object-keys.ts";
import { isObjectState, objectView } from "./object.ts";
import type { OpenView } from "./open-view.ts";
import {
  choiceBar,
  choiceIn,
  countLink,
  pagedTable,
  pageLines,
  type TablePage,
} from "./paged-table.ts";
import { PreviewReader } from "./preview.ts";
import { errorNote, go, trail, viewAddress, type View } from "./view.ts";

const sections = {
  objects: "Objects",
  waiting: "Waiting calls",
  outgoing: "Outgoing",
  failed: "Failed calls",
} as const;

const indexNames = { waiting: "due.call", outgoing: "due.send", failed: "failed" } as const;
const callSections = Object.keys(indexNames) as (keyof typeof indexNames)[];

/** The numbers of calls, in the order of `callSections`. */
const callCounts = (kind: string, signal: AbortSignal): Promise<number[]> =>
  Promise.all(callSections.map((name) => countBelow(indexPrefix(kind, indexNames[name]), signal)));

export function objectsView(view: OpenView): View {
  const [kind, id] = [view.query.get("kind"), view.query.get("id")];
  if (!kind) return allKinds(view);
  const problem = kindNameProblem(kind) ?? (id && idProblem(id));
  if (problem) return { title: "Invalid address", body: [errorNote(new Error(problem))] };
  return id ? objectView(view, kind, id) : oneKind(view, kind);
}

// ------------------------------------------------------------------ all kinds

/**
 * No list of kinds exists, so the keys of a top folder decide. A state of the first version is plain JSON. If its kind has no internal
 * keys, the folder looks like the JSON of any other program.
 */
async function contentOf(name: string, signal: AbortSignal): Promise<"kind" | "json" | "other"> {
  if (await hasInternalFolder(name, signal)) return "kind";
  const first = await keysFrom({ prefix: `${name}/`, delimiter: "/", limit: "2" }, signal);
  const entry = first.rows[0] && (await entryFrom(first.rows[0].key, signal));
  if (entry?.value === tombstone) return "kind";
  if (!isObjectState(entry)) return "other";
  return entry?.value?.startsWith("{") ? "json" : "kind";
}

function jsonFoldersRemark(names: readonly string[]): HTMLElement | undefined {
  if (names.length === 0) return undefined;
  const links = names.flatMap((kind) => [
    h("a", { href: viewAddress("objects", { kind }) }, kind),
    ", ",
  ]);
  const text =
    "These folders have JSON, but no sign of objects. Open one here only if it is a kind: ";
  return h("p.links", text, ...links.slice(0, -1));
}

/** A page of the top folders that have the name of a kind, and that the token may read. `start` is the first possible one. */
async function foldersFrom(start: string, signal: AbortSignal) {
  const names: string[] = [];
  for (const prefix of await readableBelow("")) {
    if (compareAsNodes(prefix, start) < 0 && !start.startsWith(prefix)) continue;
    const selection = { prefix, start, delimiter: "/", limit: "1000" };
    const page: ListedKeys = prefix.includes("/")
      ? { rows: [], prefixes: [prefix] }
      : await keysFrom(selection, signal);
    const { prefixes = [] } = page;
    for (const folder of prefixes.filter(
      (each) => each.endsWith("/") && kindForm.test(each.slice(0, -1)),
    )) {
      if (names.length === pageLines) return { names, start: folder };
      names.push(folder.slice(0, -1));
    }
    if (page.cursor !== undefined) return { names, start: startAfterPage(page) };
  }
  return { names, start: undefined };
}

function allKinds(view: OpenView): View {
  const verdicts = new Map<string, Awaited<ReturnType<typeof contentOf>>>();
  const linesOf = async (kind: string, visible: AbortSignal): Promise<LiveRow[]> => {
    if (!verdicts.has(kind)) verdicts.set(kind, await contentOf(kind, visible));
    if (verdicts.get(kind) !== "kind") return [];
    const counts = await callCounts(kind, visible);
    const numbers = callSections.map((show, at) =>
      countLink(countText(counts[at] ?? 0), {
        href: viewAddress("objects", { kind, show }),
        show,
        name: kind,
      }),
    );
    return [[kind, nameLink(viewAddress("objects", { kind }), kind), ...numbers]];
  };
  const read = async (cursor: string | undefined, visible: AbortSignal): Promise<TablePage> => {
    const { names, start } = await foldersFrom(cursor ?? "", visible);
    const lines = await Promise.all(names.map((kind) => linesOf(kind, visible)));
    const remark = jsonFoldersRemark(names.filter((name) => verdicts.get(name) === "json"));
    return { lines: lines.flat(), cursor: start, remark };
  };
  const open = (text: string): void => {
    const [kind, id] = text.split(/\/(.*)/s);
    go("objects", { kind, id });
  };
  const columns = ["Kind", ...callSections.map((name) => sections[name])];
  const empty = "There are no objects here.";
  return {
    title: "Objects",
    body: [
      h("div.tools", searchField("Go to a kind, or to kind/id", "", open)),
      pagedTable(view, { label: "Kinds", columns, empty, read, isCostly: true }),
    ],
  };
}

// ------------------------------------------------------------------ one kind

const emptyTexts = {
  waiting: "No alarm, message or deletion waits for its time.",
  outgoing: "No message or job is on its way to another shard.",
  failed: "No call has failed.",
};

interface ListedObject {
  /** `KIND/ID` */
  readonly key: string;
  /** Null if the object has only pending calls. */
  readonly revision: number | null;
}

/**
 * Merges the states with the folders of pending calls, `KIND///{KIND/ID}/`. Both listings cover the same range of `KIND/ID…`, so
 * each object is on one page.
 */
async function objectsPage(
  kind: string,
  { begin, start }: { readonly begin: string; readonly start: string | undefined },
  signal: AbortSignal,
): Promise<{ readonly objects: readonly ListedObject[]; readonly next: string | undefined }> {
  const [prefix, calls] = [`${kind}/${begin}`, `${callsPrefix(kind)}{`];
  // An object with rows has two entries: its state and its folder.
  const paging = { delimiter: "/", limit: String(2 * pageLines + 2) };
  const page = await keysFrom({ prefix, start, ...paging }, signal);
  const end = page.rows[pageLines]?.key ?? startAfterPage(page);
  const range = { prefix: calls + prefix, start: start && calls + start, end: end && calls + end };
  const folders: ListedKeys = (await tabMayRead(range.prefix))
    ? await keysFrom({ ...range, ...paging }, signal)
    : { rows: [] };
  const next = startAfterPage(folders)?.slice(calls.length) ?? end;
  const objects: ListedObject[] = page.rows.filter(
    ({ key }) => next === undefined || compareAsNodes(key, next) < 0,
  );
  for (const folder of folders.prefixes ?? []) {
    const key = folder.slice(calls.length, -"}/".length);
    // The brace sorts a folder after the longer ids, so its state may be on an earlier page.
    const isEarlier = start !== undefined && compareAsNodes(key, start) < 0;
    const { rows } = isEarlier ? await keysFrom(onlyKey(key), signal) : page;
    if (!rows.some((state) => state.key === key)) objects.push({ key, revision: null });
  }
  return { objects: objects.sort((a, b) => compareAsNodes(a.key, b.key)), next };
}

function oneKind(view: OpenView, kind: string): View {
  const { query, signal } = view;
  const section = choiceIn(sections, query.get("show"));
  const begin = query.get("begin") ?? "";
  const [bar, showCount] = choiceBar(sections, section, (show) =>
    viewAddress("objects", { kind, show }),
  );
  const states = new PreviewReader(signal);
  const showCounts = (counts: readonly number[]): void =>
    callSections.forEach((name, at) => showCount(name, countText(counts[at] ?? 0)));
  view.follow({ read: (visible) => callCounts(kind, visible), show: showCounts, isCostly: true });

  const readObjects = async (
    start: string | undefined,
    visible: AbortSignal,
  ): Promise<TablePage> => {
    const { objects, next } = await objectsPage(kind, { begin, start }, visible);
    const lines = objects.map(({ key, revision }): LiveRow => {
      const id = key.slice(kind.length + 1);
      const link = nameLink(viewAddress("objects", { kind, id }), id);
      if (revision === null) return [key, link, h("span.quiet", "No state, only calls"), ""];
      return [`${key} ${revision}`, link, () => states.cell(key), countText(revision)];
    });
    return { lines, cursor: next };
  };
  const filter = (text: string): void => go("objects", { kind, begin: text.replace(/\/.*/s, "") });
  const content =
    section === "objects"
      ? [
          h("div.tools", searchField("Only ids that begin with", begin, filter)),
          pagedTable(view, {
            label: "Objects",
            columns: ["Id", "State", "Revision"],
            empty: "There are no objects here.",
            read: readObjects,
          }),
        ]
      : [
          pagedTable(view, {
            label: sections[section],
            columns: ["Object", ...callColumns],
            empty: emptyTexts[section],
            read: callsOfKind(view, kind, indexNames[section]),
          }),
        ];
  return {
    title: kind,
    heading: trail([["Objects", viewAddress("objects")]], kind),
    body: [bar, ...content],
  };
}
