/** The versions of one key, as far as the history of this node has them. Each one leads to the key at its revision. */

import type { ChangeJson } from "../client/watch/watch-place.ts";
import { askNode, withQuery } from "./api.ts";
import { valueCell } from "./changes.ts";
import { h, row, setText, table } from "./dom.ts";
import { countText } from "./format.ts";
import { keyCrumbs } from "./keys.ts";
import { dataPath } from "./keyspace-choice.ts";
import { viewAddress, type OpenView, type View } from "./view.ts";

interface VersionPage {
  readonly versions: readonly ChangeJson[];
  readonly more: boolean;
  readonly oldestRevision: number;
}

const pageVersions = 100;

export function versionsView({ query, signal, fail }: OpenView): View {
  const key = query.get("name") ?? "";
  const body = h("tbody");
  const status = h("p.quiet", { role: "status" }, "Reading…");
  const older = h("button", { hidden: true, click: () => void next() }, "Show more");
  let revision: string | undefined;
  const next = async (): Promise<void> => {
    older.disabled = true;
    try {
      const path = withQuery(dataPath("/v1/history"), {
        key,
        revision,
        limit: String(pageVersions),
      });
      const { versions, more, oldestRevision } = await askNode<VersionPage>(path, { signal });
      const rows = versions.map(versionRow);
      const hadFocus = document.activeElement === older;
      body.append(...rows);
      if (hadFocus) rows[0]?.querySelector("a")?.focus();
      revision = String((versions.at(-1)?.revision ?? 1) - 1);
      older.hidden = !more;
      const none = body.children.length === 0 ? "There are no versions. " : "";
      const begin = `The history of this node begins at revision ${countText(oldestRevision)}.`;
      setText(status, more ? "" : none + begin);
    } catch (error) {
      setText(status, "");
      fail(error);
    }
    older.disabled = false;
  };
  void next();
  const current = h("a.button", { href: viewAddress("key", { name: key }) }, "Current value");
  return {
    title: `Versions of ${key}`,
    heading: keyCrumbs(key),
    body: [
      table("Versions", ["Change", "Value", "Revision"], body),
      status,
      h("div.actions", older, current),
    ],
  };
}

function versionRow(version: ChangeJson): HTMLElement {
  const { type, key: name, revision } = version;
  const href = viewAddress("key", { name, revision: String(revision) });
  return row(type, valueCell(version), h("a", { href }, countText(revision)));
}
