/**
 * One stream, and one page of its appends. The first page has the newest appends, so it follows the stream.
 *
 * The view asks for that page again and again. A live read would renew the time to live of the stream, and would send every append
 * of a fast stream. So the page holds at most 1 MiB of messages, however long or fast the stream is.
 */

import { tabMayRead, tabMayWrite } from "./access.ts";
import {
  expandable,
  fact,
  h,
  refresh,
  scrolling,
  setText,
  type Child,
  type LiveRow,
} from "./dom.ts";
import { bytesText, durationText, keyText, leftText, linesText, momentText } from "./format.ts";
import { jobLink } from "./job-parts.ts";
import { tellInNextView, type OpenView } from "./open-view.ts";
import { choiceBar, choiceIn, pagedTable, type TablePage } from "./paged-table.ts";
import {
  appendsPage,
  deleteStream,
  jobOfStream,
  startOf,
  streamNamed,
  type AppendsPage,
  type ListedAppend,
  type ListedStream,
} from "./stream-requests.ts";
import { valuePanel } from "./value-panel.ts";
import { valueIn, valueSize, valueStart } from "./value.ts";
import { confirmed, go, note, trail, viewAddress, type View } from "./view.ts";

const pollMs = 1_000;
const pageAppends = 100;
/** A browser is slow with a longer text. */
const joinedCharactersMax = 64 << 10;

const orders = { newest: "Newest first", oldest: "Oldest first" } as const;

export const streamLink = (name: string): HTMLElement =>
  h("a", { href: viewAddress("streams", { name }) }, keyText(name));

export const stateText = ({ closed }: ListedStream): string => (closed ? "Closed" : "Open");

/** Empty if the stream does not expire. */
export function endText(stream: ListedStream): string {
  const { ttlMs, expiresAtMs, expiresInMs = 0, closed } = stream;
  if (expiresAtMs !== undefined) return momentText(expiresAtMs);
  if (ttlMs === undefined) return "";
  if (!closed && jobOfStream(stream) !== null) return `${durationText(ttlMs)} after it closes`;
  return `in ${leftText(expiresInMs)}, if unused`;
}

const mediaTypeOf = ({ contentType }: ListedStream): string =>
  contentType.replace(/;.*/s, "").trim().toLowerCase();

const isJson = (stream: ListedStream): boolean => mediaTypeOf(stream) === "application/json";

// ------------------------------------------------------------------ appends

/** The messages of an append of JSON. Its text is shown as it is stored, because a parser would change long numbers. */
const messagesIn = ({ value = "[]" }: ListedAppend): unknown[] => JSON.parse(value) as unknown[];

function appendCell(stream: ListedStream, append: ListedAppend): HTMLElement {
  const isSingle = isJson(stream) && messagesIn(append).length === 1;
  const content = isSingle ? { value: (append.value ?? "").slice(1, -1).trim() } : append;
  const { text, isText } = valueStart(content);
  return expandable(isText ? text : h("span.quiet", text), () => [
    valuePanel(stream.name, valueIn(content), `Append ${append.offset}`),
  ]);
}

const lineOf = (stream: ListedStream, append: ListedAppend): LiveRow => [
  append.offset,
  () => h("span.name.quiet", append.offset),
  () => bytesText(valueSize(append)),
  () => appendCell(stream, append),
];

/** `appends` has the oldest first. Empty unless all messages are text, such as the parts of a reply or of a log. */
function joinedText(stream: ListedStream, appends: readonly ListedAppend[]): string {
  if (mediaTypeOf(stream).startsWith("text/")) return appends.map(({ value }) => value).join("");
  const messages = isJson(stream) ? appends.flatMap(messagesIn) : [];
  return messages.every((each) => typeof each === "string") ? messages.join("") : "";
}

function joinedSection() {
  const pre = h("pre", scrolling("Text of this page"));
  const heading = h("h2", "Text of this page");
  const element = h("div.joined", { hidden: true }, heading, h("div.frame", pre));
  const show = (text: string): void => {
    const isAtEnd = pre.scrollTop + pre.clientHeight >= pre.scrollHeight - 1;
    const cut = text.length > joinedCharactersMax ? "…" : "";
    element.hidden = text === "";
    setText(pre, cut + linesText(text.slice(-joinedCharactersMax)));
    if (isAtEnd) pre.scrollTop = pre.scrollHeight;
  };
  return { element, show };
}

// ------------------------------------------------------------------ the view

interface SeenStream extends AppendsPage {
  /** The offset at which the page begins or ends. Undefined at an end of the stream. */
  readonly place: string | undefined;
  readonly isWritable: boolean;
  readonly mayReadJob: boolean;
}

function facts(stream: ListedStream, mayReadJob: boolean): Child[] {
  const [job, end] = [jobOfStream(stream), endText(stream)];
  const jobName = job && (mayReadJob ? jobLink(job.queue, job) : keyText(job.id));
  return [
    fact("State", h("b", stateText(stream))),
    fact("Type", keyText(stream.contentType)),
    end !== "" && fact("Expires", end),
    stream.keepMs !== undefined && fact("Keeps messages for", durationText(stream.keepMs)),
    job && fact("Output of job", jobName, ` in ${keyText(job.queue)}`),
  ];
}

async function askToDelete(stream: ListedStream, signal: AbortSignal): Promise<false | null> {
  const name = keyText(stream.name);
  const step = !stream.closed && jobOfStream(stream) ? " A step that writes to it fails." : "";
  const text = `All its messages are deleted, and its readers get an error.${step} This cannot be undone.`;
  if (!(await confirmed({ title: `Delete stream ${name}?`, text, action: "Delete" }))) return null;
  if (!(await deleteStream(stream, signal))) return false;
  tellInNextView(note("good", `Deleted stream ${name}.`));
  go("streams");
  return null;
}

/** Reads the appends again only if they may have changed. */
async function readStream(
  asked: { readonly name: string; readonly place: string | undefined; readonly isOldest: boolean },
  known: SeenStream | undefined,
  signal: AbortSignal,
): Promise<SeenStream> {
  const { name, place, isOldest } = asked;
  const isKnown = known !== undefined && known.place === place;
  const stream = isKnown ? await streamNamed(name, signal) : undefined;
  if (isKnown && stream?.offset === known.stream?.offset && stream?.keepMs === undefined)
    return stream === undefined ? known : { ...known, stream };
  const range = isOldest ? { after: place } : { before: place, reverse: "true" };
  const page = await appendsPage({ name, limit: String(pageAppends), ...range }, signal);
  const job = page.stream && jobOfStream(page.stream);
  const mayReadJob = job ? await tabMayRead(`${job.queue}/`) : false;
  return { ...page, place, mayReadJob, isWritable: await tabMayWrite(name) };
}

function remarkOf({ stream, appends, place }: SeenStream): string | undefined {
  if (stream === undefined) return "There is no such stream. It may have expired or been deleted.";
  if (place !== undefined && startOf(place) !== startOf(stream.offset))
    return "The stream has begun again, and no longer has this page.";
  return appends.length === 0 && place === undefined ? "It has no messages." : undefined;
}

/** `before` in the address is the offset at which the view is paused. */
export function streamView(view: OpenView, name: string): View {
  const order = choiceIn(orders, view.query.get("show"));
  const isOldest = order === "oldest";
  const pausedAt = (!isOldest && view.query.get("before")) || undefined;
  const [bar] = choiceBar(orders, order, (show) => viewAddress("streams", { name, show }));
  const [factList, joined] = [h("dl.facts"), joinedSection()];
  let seen: SeenStream | undefined;

  const toggle = (): void =>
    go("streams", { name, before: pausedAt ? undefined : seen?.stream?.offset });
  const pause = h("button", { hidden: true, click: toggle }, pausedAt ? "Continue" : "Pause");
  const remove = view.button("Delete…", `stream ${keyText(name)}`, async () =>
    seen?.stream ? askToDelete(seen.stream, view.signal) : false,
  );
  remove.classList.add("danger");
  remove.hidden = true;

  const show = (found: SeenStream, appends: readonly ListedAppend[]): void => {
    const { stream, isWritable, mayReadJob } = found;
    seen = found;
    refresh(factList, ...(stream ? facts(stream, mayReadJob) : []));
    remove.hidden = stream === undefined || !isWritable;
    pause.hidden = pausedAt === undefined && (isOldest || stream?.closed !== false);
    joined.show(stream ? joinedText(stream, isOldest ? appends : appends.toReversed()) : "");
  };
  const read = async (cursor: string | undefined, signal: AbortSignal): Promise<TablePage> => {
    const found = await readStream({ name, place: cursor ?? pausedAt, isOldest }, seen, signal);
    const [{ stream }, remark] = [found, remarkOf(found)];
    const appends = remark === undefined ? found.appends : [];
    const last = found.more ? appends.at(-1) : undefined;
    return {
      lines: stream ? appends.map((append) => lineOf(stream, append)) : [],
      cursor: isOldest ? last?.offset : last?.after,
      remark,
      shown: () => show(found, appends),
    };
  };
  const columns = ["Offset", "Size", "Messages"];
  const table = pagedTable(view, { label: "Appends", columns, empty: "", read, pauseMs: pollMs });
  return {
    title: name,
    heading: trail([["Streams", viewAddress("streams")]], name),
    body: [
      factList,
      h("div.tools", bar, pause, remove),
      pausedAt && note("info", "Paused. Newer messages are not shown."),
      joined.element,
      h("div.steps.appends", table),
    ],
  };
}
