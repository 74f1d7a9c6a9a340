/** A table of folders and keys. A key has the start of its value, its size, its expiry and its revision. */

import type { JsonEntry } from "../client/values/entry.ts";
import type { QueryParameters } from "./api.ts";
import { h, icon, row, stacked, table } from "./dom.ts";
import { countText, keyText } from "./format.ts";
import { entriesFrom } from "./listing.ts";
import { Preview, PreviewReader } from "./preview.ts";
import { poll, viewAddress, type OpenView } from "./view.ts";

/** A folder has no revision. */
interface KeyOrFolder {
  readonly key: string;
  readonly revision: number | null;
}

export class KeyTable {
  readonly element: HTMLElement;
  readonly #body = h("tbody");
  readonly #previews: Preview[] = [];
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

  /** Returns the first new row. If `selection` lists just these items, their values come in one request. */
  append(items: readonly KeyOrFolder[], selection?: QueryParameters): HTMLElement | undefined {
    const before = this.#previews.length;
    const first = this.#appendRows(items);
    void this.#fill(this.#previews.slice(before), selection);
    return first;
  }

  /** Appends keys whose values were read already, and returns the first new row. */
  appendEntries(entries: readonly JsonEntry[]): HTMLElement | undefined {
    const before = this.#previews.length;
    const first = this.#appendRows(entries);
    this.#previews.slice(before).forEach((preview, at) => preview.show(entries[at]));
    return first;
  }

  #appendRows(items: readonly KeyOrFolder[]): HTMLElement | undefined {
    const rows = items.map((item) => this.#row(item));
    this.#body.append(...rows);
    stacked(this.element);
    return rows[0];
  }

  #row({ key, revision }: KeyOrFolder): HTMLElement {
    const isFolder = revision === null;
    const href = isFolder
      ? viewAddress("keys", { prefix: key, revision: this.#at })
      : viewAddress("key", { name: key, revision: this.#at });
    const name = keyText(key.slice(this.#folder.length));
    const link = h("a.name", { href }, icon(isFolder ? "folder" : "key"), name);
    const preview = isFolder ? undefined : new Preview(key);
    if (preview !== undefined) this.#previews.push(preview);
    const expiry = this.#at ? [] : [preview?.expiry];
    return row(link, preview?.value, preview?.size, ...expiry, !isFolder && countText(revision));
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
