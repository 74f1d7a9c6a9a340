/** Folders and keys, in the order of their bytes. The server groups them, and the page reads 100 at a time. */

import type { JsonEntry } from "../client/values/entry.ts";
import { compareAsNodes } from "../client/wire/key-order.ts";
import { readableBelow } from "./access.ts";
import { change, codeOf, stream, withQuery } from "./api.ts";
import { h, replace, searchField, setText } from "./dom.ts";
import { amountText, countText, keyText } from "./format.ts";
import { indexedKeys, indexSelector } from "./indexes.ts";
import { KeyTable } from "./key-table.ts";
import { dataPath } from "./keyspace-choice.ts";
import { countAnswer, keysFrom, onlyKey } from "./listing.ts";
import {
  viewAddress,
  confirmed,
  tellIn,
  go,
  note,
  trail,
  type OpenView,
  type View,
} from "./view.ts";

const pageRows = 100;
const findsMax = 500;
/** Maximum keys that one request deletes. */
const deletedMax = 10_000;

export function keysView(place: OpenView): View {
  const { query } = place;
  const folder = query.get("prefix") ?? "";
  const text = query.get("find") ?? "";
  const revision = query.get("revision");
  const hasIndex = query.has("fields") && !revision;
  const ordered = hasIndex ? indexedKeys : listing;
  const said = h("div");
  const remove = (): void => void removeAll(place, folder, said).catch(tellIn(said));
  return {
    title: folder === "" ? "Keys" : folder,
    heading: crumbs(folder, undefined, revision),
    body: [
      revision && pastNote(revision, viewAddress("keys", { prefix: folder, find: text })),
      tools(place, folder, text),
      text === "" ? ordered(place, folder) : finds(place, folder, text),
      said,
      folder !== "" &&
        text === "" &&
        !revision &&
        !hasIndex &&
        h("div.actions", h("button.danger", { click: remove }, "Delete folder…")),
    ],
  };
}

/** Says that a view shows the past. `current` is the address of the same view in the present. */
export const pastNote = (revision: string, current: string): HTMLElement =>
  note(
    "warn",
    `This is the data at revision ${revision}. `,
    h("a", { href: current }, "Show the current data"),
  );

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
  const slash = key.lastIndexOf("/") + 1;
  return crumbs(key.slice(0, slash), key.slice(slash), revision);
}

/** The fields. Their text is in the address, so that Back and reload work. */
function tools(view: OpenView, folder: string, text: string): HTMLElement {
  const { query, signal, fail } = view;
  const revision = query.get("revision");
  const open = async (key: string): Promise<void> => {
    if (key === "") return;
    const { rows } = await keysFrom({ ...onlyKey(key), revision }, signal);
    if (rows.length > 0) go("key", { name: key, revision });
    else go("keys", { prefix: key, revision });
  };
  const level = query.get("level");
  return h(
    "div.tools",
    searchField("Go to a key or folder", "", (key) => void open(key).catch(fail)),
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
      h("a.button", { href: viewAddress("key", { new: "yes", name: folder }) }, "New key"),
  );
}

// ------------------------------------------------------------------ a folder

function listing(view: OpenView, folder: string): HTMLElement {
  const { query, signal, fail } = view;
  const list = new KeyTable(view, "Keys", folder);
  const more = h("button", { hidden: true, click: () => void next() }, "Show more");
  const status = h("p.quiet", { role: "status" }, "Reading…");
  const when = { level: query.get("level"), revision: query.get("revision") };
  let cursor: string | undefined;
  const next = async (): Promise<void> => {
    const hadFocus = document.activeElement === more;
    more.disabled = true;
    try {
      const asked = { prefix: folder, delimiter: "/", limit: String(pageRows), cursor, ...when };
      const { rows, prefixes = [], cursor: behind } = await keysFrom(asked, signal);
      const folders = prefixes.map((key) => ({ key, revision: null }));
      const sorted = [...rows, ...folders].sort((a, b) => compareAsNodes(a.key, b.key));
      const first = list.append(sorted, asked);
      if (hadFocus) first?.querySelector("a")?.focus();
      setText(status, cursor === undefined && first === undefined ? "There are no keys here." : "");
      cursor = behind;
      more.hidden = behind === undefined;
    } catch (error) {
      const code = codeOf(error);
      // The top of the tree for a token that may read some folders only.
      const granted = code === "forbidden" && folder === "" ? await readableBelow("") : [];
      if (granted.length > 0) list.append(granted.map((key) => ({ key, revision: null })));
      else fail(error);
      replace(status, code === "no_leader" && oldData(folder));
    } finally {
      more.disabled = false;
    }
  };
  void next();
  return h("div", list.element, status, more);
}

const oldData = (folder: string): HTMLElement =>
  h(
    "a",
    { href: viewAddress("keys", { prefix: folder, level: "local" }) },
    "Show the data of this node, which may be old",
  );

// ------------------------------------------------------------------ search

/** Reads the names of all keys below `folder`, and shows those that contain `text`. Values are not searched. */
function finds(view: OpenView, folder: string, text: string): HTMLElement {
  const { query, signal, fail } = view;
  const revision = query.get("revision");
  const list = new KeyTable(view, "Found keys", folder);
  const status = h("span", { role: "status" });
  const stopping = new AbortController();
  const stop = h("button", { click: () => stopping.abort() }, "Stop");
  const wanted = text.toLowerCase();
  const read = async (): Promise<void> => {
    let keys = 0;
    let found = 0;
    const either = AbortSignal.any([signal, stopping.signal]);
    const tell = (how: string): void =>
      setText(status, `Searched ${amountText(keys, "key")}${how}, found ${countText(found)}.`);
    try {
      const path = withQuery(dataPath("/v1/kv"), { keys: "true", prefix: folder, revision });
      for await (const rows of stream<JsonEntry>(path, either)) {
        keys += rows.length;
        const some = rows.filter(({ key }) =>
          key.slice(folder.length).toLowerCase().includes(wanted),
        );
        const shown = some.slice(0, findsMax - found);
        list.append(shown);
        found += shown.length;
        if (found >= findsMax) break;
        tell(" so far");
      }
      tell(found >= findsMax ? " and stopped" : "");
    } catch (error) {
      if (stopping.signal.aborted) tell(" and stopped");
      else fail(error);
    }
    stop.hidden = true;
  };
  void read();
  const end = h("a", { href: viewAddress("keys", { prefix: folder, revision }) }, "Show all");
  return h("div", h("p.quiet", status, " ", stop, " ", end), list.element);
}

// ------------------------------------------------------------------ deleting

async function removeAll({ signal }: OpenView, folder: string, said: Element): Promise<void> {
  const { count, revisions } = await countAnswer(folder, signal);
  const isMeant = await confirmed({
    title: `Delete ${amountText(count, "key")}?`,
    text: "This cannot be undone.",
    action: `Delete ${amountText(count, "key")}`,
    word: folder,
  });
  if (!isMeant) return;
  let deleted = 0;
  // A request deletes on one shard only.
  for (const shard of revisions?.map((_, at) => `/shards/${at}`) ?? [""]) {
    const path = withQuery(dataPath(`${shard}/v1/kv`), {
      prefix: folder,
      limit: String(deletedMax),
    });
    for (let last = deletedMax; last === deletedMax; deleted += last) {
      replace(said, note("good", `Deleted ${amountText(deleted, "key")} so far.`));
      ({ deleted: last } = await change<{ deleted: number }>(path, { method: "DELETE", signal }));
    }
  }
  go("keys", { prefix: folder.replace(/[^/]*\/?$/, "") });
}
