/** Folders and keys, in the order of their bytes. The server groups them, and the page reads 100 at a time. */

import type { JsonEntry } from "../client/values/entry.ts";
import { compareAsNodes } from "../client/wire/key-order.ts";
import { readableBelow, tabMayWrite, tabMayWriteBelow } from "./access.ts";
import { codeOf, stream, withQuery } from "./api.ts";
import { h, refresh, replace, searchField, setText, type Child } from "./dom.ts";
import { filteredValues } from "./filtered-values.ts";
import { deleteFolder } from "./folder-deletion.ts";
import { amountText, countText, keyText, timeText } from "./format.ts";
import { indexedKeys, indexSelector } from "./indexes.ts";
import { jobsNote } from "./job-search.ts";
import { KeyTable, type KeyOrFolder } from "./key-table.ts";
import { dataPath } from "./keyspace-choice.ts";
import { keysAndJobsFrom, keysFrom, onlyKey } from "./listing.ts";
import { userKeysFilter } from "./object-keys.ts";
import { tellError, tellInNextView, type OpenView } from "./open-view.ts";
import { streamsNote } from "./streams.ts";
import { go, note, trail, viewAddress, type View } from "./view.ts";
import { progressType } from "../client/wire/job-progress.ts";
import { isOwnKeyOfQueue, receiptType } from "../server/domains/jobs/state/job-rows.ts";

const pageRows = 100;
const findsMax = 500;

/** The view shows the keys that begin with `prefix`. That is a folder only if it ends with a slash. */
export function keysView(view: OpenView): View {
  const { query } = view;
  const prefix = query.get("prefix") ?? "";
  const text = query.get("find") ?? "";
  const revision = query.get("revision");
  const ordered = query.has("fields") && !revision ? indexedKeys : listing;
  const [title, heading] = [prefix === "" ? "Keys" : prefix, crumbs(prefix, undefined, revision)];
  if (query.get("show") === "values" && !revision)
    return { title, heading, body: [filteredValues(view, folderOf(prefix))] };
  return {
    title,
    heading,
    body: [
      tools(view, prefix, text),
      text !== "" && !revision && streamsNote(prefix, text, view.signal),
      text !== "" && !revision && jobsNote(view, text, folderOf(prefix)),
      text === "" ? ordered(view, prefix) : finds(view, prefix, text),
    ],
  };
}

/** The text up to the last slash. */
export const folderOf = (key: string): string => key.slice(0, key.lastIndexOf("/") + 1);

/** Says that a view shows the past. `current` is the address of the same view in the present. */
export const pastNote = (revision: string, current: string): HTMLElement =>
  note(
    "warn",
    `This is the data at revision ${revision}. `,
    h("a", { href: current }, "Show the current data"),
  );

/** Leads to the versions of a key that no list has, because it is deleted. */
export const historyLink = (name: string): HTMLElement =>
  h("a", { href: viewAddress("versions", { name }) }, "Show its history");

/** The folders of a key, each with its slash. The last part has none if it is the beginning of a name. */
export const folderParts = (folder: string): readonly string[] =>
  folder.match(/[^/]*\/|[^/]+$/g) ?? [];

/** The folders above, as links, and `folder` or `last` as text. The links keep the `revision`. */
export function crumbs(folder: string, last?: string, revision?: string | null): HTMLElement {
  const steps = [{ name: "Keys", prefix: "" }];
  let prefix = "";
  for (const part of folderParts(folder)) {
    prefix += part;
    steps.push({
      name: part.endsWith("/") ? keyText(part.slice(0, -1)) : `${keyText(part)}…`,
      prefix,
    });
  }
  const text = last ?? steps.pop()?.name;
  const links = steps.map(
    (step) => [step.name, viewAddress("keys", { prefix: step.prefix, revision })] as const,
  );
  return trail(links, text ?? "");
}

export function keyCrumbs(key: string, revision?: string | null): HTMLElement {
  const folder = folderOf(key);
  return crumbs(folder, key.slice(folder.length), revision);
}

/** The fields. Their text is in the address, so that Back and reload work. */
function tools(view: OpenView, folder: string, text: string): HTMLElement {
  const { query, signal } = view;
  const revision = query.get("revision");
  const open = async (key: string): Promise<void> => {
    if (key === "") return;
    const { rows } = await keysFrom({ ...onlyKey(key), revision }, signal).catch(emptyIfForbidden);
    if (rows.length > 0) return go("key", { name: key, revision });
    const below = await keysFrom({ prefix: `${key}/`, limit: "1", revision }, signal).catch(
      emptyIfForbidden,
    );
    go("keys", { prefix: below.rows.length > 0 && !key.endsWith("/") ? `${key}/` : key, revision });
  };
  const newKey = h(
    "a.button",
    { href: viewAddress("key", { new: "yes", name: folder }), hidden: true },
    "New key",
  );
  if (!revision)
    view.follow({
      read: () => tabMayWriteBelow(folder),
      show: (isWritable) => (newKey.hidden = !isWritable),
    });
  const level = query.get("level");
  return h(
    "div.tools",
    searchField("Go to a key or folder", "", (key) => void open(key).catch(tellError)),
    searchField(folder === "" ? "Search all keys" : "Search below this folder", text, (find) =>
      go("keys", { prefix: folder, find, level, revision }),
    ),
    searchField("At revision", revision ?? "", (typed) =>
      // The page shows revisions with separators between the digits.
      go("keys", {
        prefix: folder,
        find: text,
        level,
        revision: typed.replaceAll(/[\s,.'’]/g, ""),
      }),
    ),
    !revision && indexSelector(view, folder),
    !revision &&
      h("a.button", { href: viewAddress("keys", { prefix: folder, show: "values" }) }, "Filter"),
    newKey,
  );
}

/** A token for `app/` may not read the key `app`. */
function emptyIfForbidden(error: unknown): { readonly rows: readonly JsonEntry[] } {
  if (codeOf(error) !== "forbidden") throw error;
  return { rows: [] };
}

// ------------------------------------------------------------------ a folder

interface FolderContent {
  readonly items: readonly KeyOrFolder[];
  readonly hasMore: boolean;
  readonly onlyShard?: number | undefined;
  readonly isDeletable: boolean;
  readonly hasOnlyJobs?: boolean;
  readonly hasInternalKeys?: boolean;
}

/** A list within a folder of a queue also has the addresses of its jobs, settings, progress and receipts. */
const isOfQueue = (item: KeyOrFolder): boolean =>
  (item.key.includes("/due/") && isOwnKeyOfQueue(item.key) && !item.key.includes("/job/")) ||
  ("contentType" in item &&
    (item.contentType === progressType || item.contentType === receiptType));

function listing(view: OpenView, prefix: string): HTMLElement {
  const { query } = view;
  const revision = query.get("revision");
  const list = new KeyTable(view, "Keys", folderOf(prefix));
  const [past, status] = [h("div"), h("p.quiet", { role: "status" })];
  const remove = deleteButton(view, prefix);
  const when = { level: query.get("level"), revision };
  const selection = { prefix, delimiter: "/", limit: String(pageRows), ...when };
  const [userKeysIn, streams] = [userKeysFilter(when), h("div")];
  let pages = 1;

  const hasJobs = async (signal: AbortSignal): Promise<boolean> =>
    (await keysAndJobsFrom({ prefix, limit: "1", ...when }, signal)).rows.length > 0;
  const read = async (signal: AbortSignal): Promise<FolderContent> => {
    // Without the rights, the view still shows the keys.
    const granted = await readableBelow(prefix).catch((): string[] => []);
    const isDeletable =
      prefix.endsWith("/") && !revision && (await tabMayWrite(prefix).catch(() => false));
    // A token that may read some folders only.
    if (granted.length > 0 && !granted.includes(prefix))
      return { items: granted.map(asFolder), hasMore: false, isDeletable };
    const items: KeyOrFolder[] = [];
    for (let cursor: string | undefined, page = 1; ; page++) {
      const found = await keysFrom({ ...selection, cursor }, signal);
      items.push(...found.rows, ...(found.prefixes ?? []).map(asFolder));
      items.sort((a, b) => compareAsNodes(a.key, b.key));
      ({ cursor } = found);
      if (cursor !== undefined && page < pages) continue;
      const keys = items.filter((item) => !isOfQueue(item));
      const hasOnlyJobs = keys.length === 0 && !revision && (await hasJobs(signal));
      const { onlyShard } = found;
      const own = await userKeysIn(keys, signal);
      const [hasMore, hasInternalKeys] = [cursor !== undefined, own.length < keys.length];
      return { items: own, hasMore, onlyShard, isDeletable, hasOnlyJobs, hasInternalKeys };
    }
  };
  const show = (content: FolderContent): void => {
    const { items, hasMore, onlyShard, isDeletable, hasOnlyJobs = false } = content;
    const isEmpty = items.length === 0 && !hasOnlyJobs;
    list.show(items, selection);
    refresh(past, ...pastNotes(view, onlyShard));
    const none = content.hasInternalKeys ? onlyInternalKeys(prefix) : "There are no keys here.";
    const mayBeDeleted = isEmpty && prefix !== folderOf(prefix);
    refresh(
      status,
      isEmpty && h("span", none),
      mayBeDeleted && h("span", ` Was ${keyText(prefix)} a key? `, historyLink(prefix)),
      hasOnlyJobs && onlyJobs(prefix),
    );
    if (isEmpty && !revision && !streams.hasChildNodes())
      streams.append(streamsNote(prefix, "", view.signal));
    more.hidden = !hasMore || (isEmpty && prefix.includes("//"));
    remove.hidden = !isDeletable || items.length === 0;
  };
  const failed = (error: unknown): void =>
    refresh(status, codeOf(error) === "no_leader" && oldData(prefix));
  const look = view.follow({
    read,
    show,
    failed,
    get isCostly() {
      return pages > 1;
    },
  });
  const showMore = async (): Promise<void> => {
    const [before, hadFocus] = [list.rowCount, document.activeElement === more];
    pages++;
    await look();
    if (hadFocus) list.focusRow(before);
  };
  const more = h("button", { hidden: true, click: () => void showMore() }, "Show more");
  return h("div", past, list.element, status, streams, h("div.actions", more, remove));
}

const asFolder = (key: string): KeyOrFolder => ({ key, revision: null });

/** Says if the view does not show the present. */
function pastNotes({ query }: OpenView, onlyShard?: number): Child[] {
  const revision = query.get("revision");
  const current = viewAddress("keys", { prefix: query.get("prefix"), find: query.get("find") });
  return [
    revision && pastNote(revision, current),
    onlyShard !== undefined &&
      note("info", `The revision belongs to shard ${onlyShard}, so only its keys are shown.`),
    query.get("level") === "local" &&
      note(
        "warn",
        "This is the data of this node, which may be old. ",
        h("a", { href: current }, "Show the current data"),
      ),
  ];
}

function deleteButton(view: OpenView, folder: string): HTMLElement {
  const remove = async (): Promise<string | null> => {
    const result = await deleteFolder(folder, view.signal);
    if (result === null) return null;
    const done = `Deleted ${result.deleted} from ${keyText(folder)}.`;
    if (result.left !== null)
      return `${done} It still has ${result.left}, because keys were added meanwhile.`;
    if (view.signal.aborted) return done;
    tellInNextView(note("good", done));
    go("keys", { prefix: folderOf(folder.slice(0, -1)) });
    return null;
  };
  const click = (): void => void view.act(button, "the folder", remove);
  const button = h("button.danger", { hidden: true, click }, "Delete folder…");
  return button;
}

/** The name of a queue has no slash at its end. */
const onlyJobs = (prefix: string): HTMLElement =>
  h(
    "span",
    "There are only jobs here. ",
    h(
      "a",
      { href: viewAddress("queues", { begin: prefix.replace(/\/$/, "") }) },
      "Show the queues",
    ),
  );

const onlyInternalKeys = (prefix: string): HTMLElement =>
  h(
    "span",
    "There are only internal keys of objects here. ",
    h("a", { href: viewAddress("objects", { kind: prefix.split("/")[0] }) }, "Show the objects"),
  );

const oldData = (folder: string): HTMLElement =>
  h(
    "a",
    { href: viewAddress("keys", { prefix: folder, level: "local" }) },
    "Show the data of this node, which may be old",
  );

// ------------------------------------------------------------------ search

/** Reads the names of all keys below `folder`, and shows those that contain `text`. Values are not searched. */
function finds(view: OpenView, folder: string, text: string): HTMLElement {
  const revision = view.query.get("revision");
  const list = new KeyTable(view, "Found keys", folderOf(folder));
  const [past, status, time] = [h("div"), h("span", { role: "status" }), h("span")];
  const stopping = new AbortController();
  const stop = h("button", { click: () => stopping.abort() }, "Stop");
  const wanted = text.toLowerCase();
  const userKeysIn = userKeysFilter({ revision });
  // Every key has the name of the folder, so only a text with a slash is looked for in it.
  const skipped = wanted.includes("/") ? 0 : folderOf(folder).length;
  const read = async (signal: AbortSignal): Promise<number | undefined> => {
    // A listing of the past tells whether the revision belongs to one of several shards.
    const { onlyShard } = revision
      ? await keysFrom({ prefix: folder, limit: "1", revision }, signal)
      : {};
    const route = dataPath(onlyShard === undefined ? "/v1/kv" : `/shards/${onlyShard}/v1/kv`);
    let keys = 0;
    const found: JsonEntry[] = [];
    const report = (how: string): void =>
      setText(
        status,
        `Searched ${amountText(keys, "key")}${how}, found ${countText(found.length)}.`,
      );
    try {
      const path = withQuery(route, { keys: "true", prefix: folder, revision });
      for await (const rows of stream<JsonEntry>(
        path,
        AbortSignal.any([signal, stopping.signal]),
      )) {
        keys += rows.length;
        const some = rows.filter(({ key }) => key.slice(skipped).toLowerCase().includes(wanted));
        found.push(...(await userKeysIn(some, signal)).slice(0, findsMax - found.length));
        if (some.length > 0) list.show(found);
        if (found.length >= findsMax) break;
        report(" so far");
      }
    } catch (error) {
      if (!stopping.signal.aborted) throw error;
    }
    list.show(found);
    report(found.length >= findsMax || stopping.signal.aborted ? " and stopped" : "");
    return onlyShard;
  };
  const show = (onlyShard: number | undefined): void => {
    replace(past, ...pastNotes(view, onlyShard));
    setText(time, revision ? "" : `The result is from ${timeText(Date.now())}.`);
    stop.hidden = true;
  };
  view.load({ read, show });
  const end = h(
    "a.button",
    { href: viewAddress("keys", { prefix: folder, revision }) },
    "Show all",
  );
  return h("div", past, h("p.quiet", status, " ", time, " ", stop, " ", end), list.element);
}
