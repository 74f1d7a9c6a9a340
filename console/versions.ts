/** The versions of one key, as far as the history of this node has them. Each one leads to the key at its revision. */

import type { ChangeJson } from "../client/watch/watch-place.ts";
import { askNode, withQuery } from "./api.ts";
import { valueCell } from "./changes.ts";
import { h, liveTable, setText, stacked, type LiveRow } from "./dom.ts";
import { countText } from "./format.ts";
import { keyCrumbs } from "./keys.ts";
import { dataPath } from "./keyspace-choice.ts";
import type { OpenView } from "./open-view.ts";
import { viewAddress, type View } from "./view.ts";

interface VersionPage {
  readonly versions: readonly ChangeJson[];
  readonly more: boolean;
  readonly oldestRevision: number;
}

const pageVersions = 100;

export function versionsView(view: OpenView): View {
  const key = view.query.get("name") ?? "";
  const [table, showRows] = liveTable("Versions", "Change", "Value", "Revision");
  const status = h("p.quiet", { role: "status" });
  let shown: VersionPage | undefined;
  /** The minimum number of versions to show. */
  let wanted = 0;

  const versionsUpTo = (revision: number | undefined, limit: number, signal: AbortSignal) => {
    const asked = { key, revision: revision?.toString(), limit: String(limit) };
    return askNode<VersionPage>(withQuery(dataPath("/v1/history"), asked), { signal });
  };
  const read = async (signal: AbortSignal): Promise<VersionPage> => {
    // Versions have their values, so they are read again only if there is a new one.
    const newest = shown && (await versionsUpTo(undefined, 1, signal)).versions[0];
    const isSame = newest !== undefined && newest.revision === shown?.versions[0]?.revision;
    let page = isSame && shown ? shown : await versionsUpTo(undefined, pageVersions, signal);
    while (page.more && page.versions.length < wanted) {
      const revision = (page.versions.at(-1)?.revision ?? 1) - 1;
      const older = await versionsUpTo(revision, pageVersions, signal);
      page = { ...older, versions: [...page.versions, ...older.versions] };
      if (older.versions.length === 0) break;
    }
    return page;
  };
  const show = (page: VersionPage): void => {
    const { versions, more, oldestRevision } = page;
    shown = page;
    showRows(versions.map(versionRow));
    stacked(table);
    older.hidden = !more;
    const none = versions.length === 0 ? "There are no versions. " : "";
    const begin = `The history of this node begins at revision ${countText(oldestRevision)}.`;
    setText(status, more ? "" : none + begin);
  };
  const look = view.follow({ read, show });
  const showMore = async (): Promise<void> => {
    const [before, hadFocus] = [shown?.versions.length ?? 0, document.activeElement === older];
    wanted = before + 1;
    await look();
    if (hadFocus) table.querySelectorAll("a")[before]?.focus();
  };
  const older = h("button", { hidden: true, click: () => void showMore() }, "Show more");
  const current = h("a.button", { href: viewAddress("key", { name: key }) }, "Current value");
  return {
    title: `Versions of ${key}`,
    heading: keyCrumbs(key),
    body: [table, status, h("div.actions", older, current)],
  };
}

function versionRow(version: ChangeJson): LiveRow {
  const { type, key: name, revision } = version;
  const href = viewAddress("key", { name, revision: String(revision) });
  return [String(revision), type, () => valueCell(version), h("a", { href }, countText(revision))];
}
