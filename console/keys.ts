/** Folders and keys, in the order of their bytes. The server groups them, and the page reads 100 at a time. */

import { bytesOf } from "../client/values/bytes.ts";
import { ownToken } from "./access.ts";
import { askNode, change, codeOf, stream, withQuery, type QueryParameters } from "./api.ts";
import { h, icon, replace, row, searchField, setText, table } from "./dom.ts";
import { amountText, countText, keyText } from "./format.ts";
import { chosenKeyspace, dataPath, grantedIn } from "./keyspace-choice.ts";
import { viewAddress, confirmed, tellIn, go, note, type OpenView, type View } from "./view.ts";

interface KeyRow {
  readonly key: string;
  readonly revision: number;
}

interface Listing {
  readonly rows: readonly KeyRow[];
  readonly prefixes?: readonly string[];
  readonly cursor?: string;
}

const pageRows = 100;
const findsMax = 500;
/** Maximum keys that one request deletes. */
const deletedMax = 10_000;

export function keysView(place: OpenView): View {
  const { query } = place;
  const folder = query.get("prefix") ?? "";
  const text = query.get("find") ?? "";
  const revision = query.get("revision");
  const said = h("div");
  const remove = (): void => void removeAll(place, folder, said).catch(tellIn(said));
  return {
    title: folder === "" ? "Keys" : folder,
    heading: crumbs(folder, undefined, revision),
    body: [
      revision && pastNote(revision, viewAddress("keys", { prefix: folder, find: text })),
      tools(place, folder, text),
      text === "" ? listing(place, folder) : finds(place, folder, text),
      said,
      folder !== "" &&
        text === "" &&
        !revision &&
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
  const links = steps.map((step) =>
    h("a", { href: viewAddress("keys", { prefix: step.prefix, revision }) }, step.name),
  );
  return h("span", ...links, h("span", keyText(text ?? "")));
}

export function keyCrumbs(key: string, revision?: string | null): HTMLElement {
  const slash = key.lastIndexOf("/") + 1;
  return crumbs(key.slice(0, slash), key.slice(slash), revision);
}

/** The fields. Their text is in the address, so that Back and reload work. */
function tools({ query, signal, fail }: OpenView, folder: string, text: string): HTMLElement {
  const revision = query.get("revision");
  const open = async (key: string): Promise<void> => {
    if (key === "") return;
    const { rows } = await keysFrom({ start: key, end: `${key}\u0001`, revision }, signal);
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
    !revision &&
      h("a.button", { href: viewAddress("key", { new: "yes", name: folder }) }, "New key"),
  );
}

const keysFrom = (selection: QueryParameters, signal: AbortSignal): Promise<Listing> =>
  askNode<Listing>(withQuery(dataPath("/v1/kv"), { keys: "true", ...selection }), { signal });

// ------------------------------------------------------------------ a folder

/** One character for each byte. These texts have the order of the keys, which JavaScript's own order is not. */
const inBytes = (key: string): string => String.fromCharCode(...bytesOf(key));

function listing({ query, signal, fail }: OpenView, folder: string): HTMLElement {
  const body = h("tbody");
  const more = h("button", { hidden: true, click: () => void next() }, "Show more");
  const status = h("p.quiet", { role: "status" }, "Reading…");
  const level = query.get("level");
  const at = query.get("revision");
  let cursor: string | undefined;
  const next = async (): Promise<void> => {
    more.disabled = true;
    try {
      const asked = { prefix: folder, delimiter: "/", limit: String(pageRows), cursor, level };
      const {
        rows,
        prefixes = [],
        cursor: behind,
      } = await keysFrom({ ...asked, revision: at }, signal);
      const folders = prefixes.map((key) => ({ key, revision: null }));
      const sorted = [...rows, ...folders].sort((a, b) =>
        inBytes(a.key) < inBytes(b.key) ? -1 : 1,
      );
      const items = sorted.map((each) => item(folder, each, at));
      const hadFocus = document.activeElement === more;
      body.append(...items);
      if (hadFocus) items[0]?.querySelector("a")?.focus();
      cursor = behind;
      more.hidden = behind === undefined;
      setText(status, body.children.length === 0 ? "There are no keys here." : "");
    } catch (error) {
      const code = codeOf(error);
      const granted = code === "forbidden" && folder === "" ? await grantedFolders(at) : [];
      if (granted.length > 0) body.append(...granted);
      else fail(error);
      replace(status, code === "no_leader" && oldData(folder));
    } finally {
      more.disabled = false;
    }
  };
  void next();
  return h("div", table("Keys", columns, body), status, more);
}

/** The top of the tree for a token that may read some folders only. */
async function grantedFolders(at: string | null): Promise<HTMLElement[]> {
  const { readable } = grantedIn((await ownToken())?.rights ?? {}, chosenKeyspace());
  return [...new Set(readable)].sort().map((key) => item("", { key, revision: null }, at));
}

const oldData = (folder: string): HTMLElement =>
  h(
    "a",
    { href: viewAddress("keys", { prefix: folder, level: "local" }) },
    "Show the data of this node, which may be old",
  );

const columns = ["Key", "Revision"];

/** A line of the list: a folder if it has no revision. `at` is the revision that the view shows. */
function item(
  folder: string,
  { key, revision }: { readonly key: string; readonly revision: number | null },
  at: string | null,
): HTMLElement {
  const isFolder = revision === null;
  const href = isFolder
    ? viewAddress("keys", { prefix: key, revision: at })
    : viewAddress("key", { name: key, revision: at });
  const name = keyText(key.slice(folder.length));
  const link = h("a.name", { href }, icon(isFolder ? "folder" : "key"), name);
  return row(link, isFolder ? "" : countText(revision));
}

// ------------------------------------------------------------------ search

/** Reads the names of all keys below `folder`, and shows those that contain `text`. Values are not searched. */
function finds({ query, signal, fail }: OpenView, folder: string, text: string): HTMLElement {
  const revision = query.get("revision");
  const body = h("tbody");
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
      for await (const rows of stream<KeyRow>(path, either)) {
        keys += rows.length;
        const some = rows.filter(({ key }) =>
          key.slice(folder.length).toLowerCase().includes(wanted),
        );
        const shown = some.slice(0, findsMax - found);
        body.append(...shown.map((each) => item(folder, each, revision)));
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
  return h("div", h("p.quiet", status, " ", stop, " ", end), table("Found keys", columns, body));
}

// ------------------------------------------------------------------ deleting

async function removeAll({ signal }: OpenView, folder: string, said: Element): Promise<void> {
  const range = withQuery(dataPath("/v1/kv"), { prefix: folder });
  const { count, revisions } = await askNode<{ count: number; revisions?: number[] }>(
    `${range}&count`,
    { signal },
  );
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
