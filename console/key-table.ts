/** A table of folders and keys. A key has the start of its value, its size, its expiry and its revision. */

import type { JsonEntry } from "../client/values/entry.ts";
import type { QueryParameters } from "./api.ts";
import { h, icon, liveRows, stacked, table, type LiveRow } from "./dom.ts";
import { countText, keyText } from "./format.ts";
import { entriesFrom } from "./listing.ts";
import type { OpenView } from "./open-view.ts";
import { Preview, PreviewReader } from "./preview.ts";
import { poll, viewAddress } from "./view.ts";

/** A folder has no revision. */
export interface KeyOrFolder {
  readonly key: string;
  readonly revision: number | null;
}

export class KeyTable {
  readonly element: HTMLElement;
  readonly #body = h("tbody");
  readonly #showRows = liveRows(this.#body);
  /** By the ids of their rows. */
  #previews = new Map<string, Preview>();
  readonly #reader: PreviewReader;
  readonly #signal: AbortSignal;
  readonly #folder: string;
  /** The revision that the view shows. A key of the past has no time left. */
  readonly #at: string | null;

  /** The names are shown without `folder`. */
  constructor({ query, signal }: OpenView, label: string, folder: string) {
    this.#signal = signal;
    this.#folder = folder;
    this.#at = query.get("revision");
    this.#reader = new PreviewReader(signal, { revision: this.#at, level: query.get("level") });
    const columns = ["Key", "Value", "Size", ...(this.#at ? [] : ["Expires"]), "Revision"];
    this.element = table(label, columns, this.#body);
    this.element.classList.add("keys");
    poll(signal, 1_000, async () => this.#previews.forEach((preview) => preview.countDown()));
  }

  get rowCount(): number {
    return this.#body.children.length;
  }

  focusRow(at: number): void {
    this.#body.children[at]?.querySelector("a")?.focus();
  }

  /** Reads the values of new and changed keys. If `selection` lists just these items, their first values come in one request. */
  show(items: readonly KeyOrFolder[], selection?: QueryParameters): void {
    const isFirst = this.rowCount === 0;
    void this.#fill(this.#showItems(items), isFirst ? selection : undefined);
    // A new deadline does not change the revision of a key.
    for (const preview of this.#previews.values()) if (preview.isOverdue) this.#reader.add(preview);
  }

  /** Shows keys whose values were read already. */
  showEntries(entries: readonly JsonEntry[]): void {
    const byKey = new Map(entries.map((entry) => [entry.key, entry]));
    for (const preview of this.#showItems(entries)) preview.show(byKey.get(preview.key));
  }

  /** Returns the previews of the new and changed keys. */
  #showItems(items: readonly KeyOrFolder[]): Preview[] {
    const before = this.#previews;
    const unread: Preview[] = [];
    this.#previews = new Map();
    const rows = items.map(({ key, revision }): LiveRow => {
      const id = `${revision === null ? "folder" : "key"} ${key}`;
      if (revision === null) return this.#row(id, key);
      const preview = before.get(id) ?? new Preview(key);
      if (preview.revision !== revision) unread.push(preview);
      preview.revision = revision;
      this.#previews.set(id, preview);
      return this.#row(id, key, preview);
    });
    this.#showRows(rows);
    stacked(this.element);
    return unread;
  }

  /** A folder has no preview. */
  #row(id: string, key: string, preview?: Preview): LiveRow {
    const link = (): HTMLElement => {
      const href = preview
        ? viewAddress("key", { name: key, revision: this.#at })
        : viewAddress("keys", { prefix: key, revision: this.#at });
      const name = keyText(key.slice(this.#folder.length));
      return h("a.name", { href }, icon(preview ? "key" : "folder"), name);
    };
    const expiry = this.#at ? [] : [() => preview?.expiry];
    const revision = preview && countText(preview.revision);
    return [id, link, () => preview?.value, () => preview?.size, ...expiry, revision];
  }

  async #fill(previews: readonly Preview[], selection?: QueryParameters): Promise<void> {
    if (previews.length === 0) return;
    // After an error, each key is read alone and shows its own error.
    const page = selection && (await entriesFrom(selection, this.#signal).catch(() => undefined));
    const entries = new Map(page?.rows.map((entry) => [entry.key, entry]));
    for (const preview of previews) {
      if (entries.has(preview.key)) preview.show(entries.get(preview.key));
      else this.#reader.add(preview);
    }
  }
}
