/** The list of streams, and the notes with which other views point to streams. */

import { h, nameCell, nameLink, replace, searchField, type Child, type LiveRow } from "./dom.ts";
import { keyText } from "./format.ts";
import type { OpenView } from "./open-view.ts";
import { pagedTable, pageLines, type TablePage } from "./paged-table.ts";
import { hasStream, jobOfStream, searchStreams, type ListedStream } from "./stream-requests.ts";
import { endText, stateText, streamLink, streamView } from "./stream.ts";
import { go, note, viewAddress, type View } from "./view.ts";

export function streamsView(view: OpenView): View {
  const name = view.query.get("name");
  return name ? streamView(view, name) : allStreams(view);
}

const hasText =
  (text: string) =>
  ({ name }: ListedStream): boolean =>
    name.toLowerCase().includes(text.toLowerCase());

const lineOf = (stream: ListedStream): LiveRow => [
  stream.name,
  nameLink(viewAddress("streams", { name: stream.name }), stream.name),
  stateText(stream),
  nameCell(stream.contentType),
  endText(stream),
];

/** With `queue` and `job`, the view searches for the outputs of that job. */
function allStreams(view: OpenView): View {
  const [begin = "", find, queue, job] = ["begin", "find", "queue", "job"].map(
    (name) => view.query.get(name) || undefined,
  );
  const fits = (stream: ListedStream): boolean => {
    const owner = jobOfStream(stream);
    const isOfJob = job === undefined || (owner?.queue === queue && owner?.id === job);
    return isOfJob && hasText(find ?? "")(stream);
  };
  const search = { begin, fits: (find ?? job) ? fits : undefined, streamsMax: pageLines };
  const read = async (from: string | undefined, signal: AbortSignal): Promise<TablePage> => {
    const { streams, cursor } = await searchStreams({ ...search, cursor: from }, signal);
    const isPaused = cursor !== undefined && streams.length < pageLines;
    const remark = isPaused ? "The search continues on the next page." : undefined;
    return { lines: streams.map(lineOf), cursor, remark };
  };
  const narrow = (changed: Readonly<Record<string, string>>): void =>
    go("streams", { begin, find, queue, job, ...changed });
  const isCostly = search.fits !== undefined;
  const columns = ["Stream", "State", "Type", "Expires"];
  const empty = begin || search.fits ? "No stream matches." : "There are no streams here.";
  return {
    title: "Streams",
    body: [
      h(
        "div.tools",
        searchField("Go to a stream", "", (name) => go("streams", { name })),
        searchField("Only streams that begin with", begin, (text) => narrow({ begin: text })),
        searchField("Only names that contain", find ?? "", (text) => narrow({ find: text })),
      ),
      job !== undefined && note("info", `Only the outputs of job ${keyText(job)} are shown.`),
      pagedTable(view, { label: "Streams", columns, empty, read, isCostly }),
    ],
  };
}

// ------------------------------------------------------------------ notes in the views of keys

/** A view of keys needs no note to be complete, and reports an outage itself. So an error only leaves the note out. */
function laterNote(parts: Promise<readonly Child[]>): HTMLElement {
  const element = h("div");
  const show = (found: readonly Child[]): void =>
    replace(element, found.length > 0 && note("info", ...found));
  parts.then(show, () => {});
  return element;
}

/** For a key that does not exist. */
export const sameNameNote = (name: string, signal: AbortSignal): HTMLElement =>
  laterNote(
    hasStream(name, signal).then((isFound) =>
      isFound ? ["A stream has this name: ", streamLink(name)] : [],
    ),
  );

const linksMax = 5;

/** Links to the streams that begin with `begin` and contain `find`. A stream with exactly that name is found among any number of others. */
export function streamsNote(begin: string, find: string, signal: AbortSignal): HTMLElement {
  const parts = async (): Promise<Child[]> => {
    const fits = find === "" ? undefined : hasText(find);
    const { streams, cursor } = await searchStreams({ begin, fits, streamsMax: linksMax }, signal);
    const names = new Set<string>();
    for (const name of cursor === undefined ? [] : new Set([find, begin + find]))
      if (name.startsWith(begin) && (await hasStream(name, signal))) names.add(name);
    for (const { name } of streams) names.add(name);
    if (names.size === 0 && cursor === undefined) return [];
    const links = [...names].slice(0, linksMax).flatMap((name) => [streamLink(name), ", "]);
    const all = h("a", { href: viewAddress("streams", { begin, find }) }, "search the streams");
    const isWhole = cursor === undefined && names.size <= linksMax;
    if (names.size === 0) return ["A stream may match too: ", all];
    return ["Streams that match: ", ...(isWhole ? links.slice(0, -1) : [...links, "or ", all])];
  };
  return laterNote(parts());
}
