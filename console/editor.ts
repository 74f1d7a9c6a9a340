/**
 * Changes a key. A change never undoes another one unnoticed, and loses nothing that the page does not show:
 *
 *   - It is written only if the key still has the revision that was shown. Otherwise both values are shown.
 *   - The content type is written again. The node keeps the deadline or lease, also one that was set meanwhile.
 *   - The text is the stored one. Only the button "Format" changes its form.
 *   - If programs expect JSON, other text is written only after a question.
 *   - Typed text outlives the view: it is there again when the key is opened again.
 */

import type { JsonEntry } from "../client/values/entry.ts";
import { base64Of } from "../client/values/bytes.ts";
import { change, codeOf } from "./api.ts";
import { h, labelled, replace, scrolling, setText, textField } from "./dom.ts";
import { countText } from "./format.ts";
import { chosenKeyspace, dataPath } from "./keyspace-choice.ts";
import {
  expectsJson,
  formatted,
  formsOf,
  isValidJson,
  lineEndOf,
  textIn,
  valueIn,
} from "./value.ts";
import { confirmed, errorNote, note } from "./view.ts";

/** A key as it was read. `row` is null if it does not exist. */
export interface Seen {
  readonly row: JsonEntry | null;
  readonly atMs: number;
}

interface Draft {
  readonly text: string;
  /** The stored value that the person began to edit. */
  readonly seen: Seen;
}

const drafts = new Map<string, Draft>();

/** A draft belongs to one keyspace. The key of a new one is null. */
const draftName = (key: string | null): string => `${chosenKeyspace()}/${key ?? ""}`;

export const hasDraft = (key: string): boolean => drafts.has(draftName(key));

/** Longer values are replaced by a file. */
const editedBytesMax = 256 << 10;
const valueBytesMax = 1 << 20;

const notJson = {
  title: "Save what is not JSON?",
  text: "The value is not valid JSON. Programs that read this key as JSON will fail.",
  action: "Save anyway",
};

export interface SavedValue {
  readonly key: string;
  readonly revision: number;
}

export interface EditorOptions {
  /** Null for a new key, which is named in the editor. */
  readonly key: string | null;
  /** The beginning of a new key. */
  readonly folder?: string;
  readonly seen: Seen;
  readonly signal: AbortSignal;
  /** The element in which the editor shows results. */
  readonly said: Element;
  /** Called when the value is written, or with null if the person has cancelled. */
  readonly done: (written: SavedValue | null) => void;
}

/** The milliseconds that are left to a key that expires. */
export const leftMs = ({ row, atMs }: Seen): number | null =>
  row?.ttlMs === undefined ? null : Math.max(1, row.ttlMs - (performance.now() - atMs));

/** The answer to a transaction of one write, or of one read if the key has changed. */
interface Written {
  readonly succeeded: boolean;
  readonly results: readonly [JsonEntry | null];
  readonly revision: number;
}

interface Lifetime {
  readonly ttl?: string | undefined;
  readonly lease?: number | undefined;
}

/** Writes with `ttl: "keep"`. A cluster with a node before 1.2.0 rejects that, and gets the deadline that was read. */
async function keepingDeadline(
  seen: Seen,
  write: (lifetime: Lifetime) => Promise<Written>,
): Promise<Written> {
  try {
    return await write({ ttl: "keep" });
  } catch (error) {
    const isRejected = ["not_implemented", "bad_request"].includes(codeOf(error));
    if (!isRejected || seen.row?.expiresAtMs !== undefined) throw error;
    const ms = leftMs(seen);
    return write(ms === null ? { lease: seen.row?.lease } : { ttl: `${Math.ceil(ms)}ms` });
  }
}

export function editor(options: EditorOptions): HTMLElement {
  const { key, folder, seen: first, signal, said, done } = options;
  const isNew = key === null;
  const kept = draftName(key);
  const draft = drafts.get(kept);
  // The draft of a new key may have met another key, which existed.
  let { seen } = isNew || draft === undefined ? { seen: first } : draft;
  const stored = seen.row === null ? "" : textIn(valueIn(seen.row));
  const lineEnd = stored === null || stored.length > editedBytesMax ? null : lineEndOf(stored);
  const isText = lineEnd !== null;
  const theirs = h("div");

  const name = textField("Key", { value: folder, required: true });
  const ttl = textField("Expires after", { placeholder: "never, or 30s, 5m, 7d" });
  const type = textField("Content type", { placeholder: "none, or application/json" });
  const field = h("textarea", { "aria-label": "Value", spellcheck: "false", rows: 14 });
  const save = h("button.primary", "Save");
  field.value = draft?.text ?? stored ?? "";

  const tell = (tone: "warn" | "bad", text: string): void => replace(said, note(tone, text));
  const keep = (): void => {
    drafts.set(kept, { text: field.value, seen });
  };
  const leave = (written: SavedValue | null): void => {
    drafts.delete(kept);
    done(written);
  };

  const put = async (value: Pick<JsonEntry, "value" | "valueBase64">): Promise<void> => {
    const target = key ?? name.value;
    const { row } = seen;
    const contentType = type.value || row?.contentType;
    const isBroken = expectsJson(contentType, stored) && !isValidJson(textIn(valueIn(value)) ?? "");
    if (isBroken && !(await confirmed(notJson))) return;
    const write = (lifetime: Lifetime): Promise<Written> => {
      const body = {
        if: [{ key: target, revision: row?.revision ?? 0 }],
        then: [{ op: "put", key: target, contentType, ...lifetime, ...value }],
        else: [{ op: "get", key: target }],
      };
      return change(dataPath("/v1/txn"), { method: "POST", body, signal }, () =>
        tell("warn", "It is not known whether this was saved. The page sends it again."),
      );
    };
    save.disabled = true;
    replace(said);
    try {
      const { succeeded, results, revision } = await (row === null || ttl.value
        ? write({ ttl: ttl.value || undefined })
        : keepingDeadline(seen, write));
      if (succeeded) {
        leave({ key: target, revision });
        return;
      }
      seen = { row: results[0], atMs: performance.now() };
      keep();
      setText(save, "Write mine anyway");
      showTheirs(theirs, seen, () => leave(null));
    } catch (error) {
      replace(said, errorNote(error));
    } finally {
      save.disabled = false;
    }
  };
  const submit = (event: Event): void => {
    event.preventDefault();
    if (isText && !save.disabled)
      void put({ value: lineEnd === "\n" ? field.value : field.value.replaceAll("\n", lineEnd) });
  };
  const format = (): void => {
    if (formsOf(field.value)[0] !== "JSON") {
      tell("warn", "This is not valid JSON.");
      return;
    }
    field.value = formatted(field.value)
      .map(([, text]) => text)
      .join("");
    keep();
  };
  const upload = async (): Promise<void> => {
    const [file] = chooser.files ?? [];
    if (file === undefined) return;
    if (file.size > valueBytesMax)
      tell("bad", `The file is too large. A value has at most ${countText(valueBytesMax)} bytes.`);
    else await put({ valueBase64: base64Of(new Uint8Array(await file.arrayBuffer())) });
  };
  const chooser = h("input", {
    type: "file",
    "aria-label": "Replace the value by a file",
    change: upload,
  });

  field.addEventListener("input", keep);
  name.addEventListener("input", () => {
    seen = first;
    replace(theirs);
    setText(save, "Save");
  });
  return h(
    "form.editor",
    {
      submit,
      keydown: (event: KeyboardEvent) => {
        if (event.key === "Enter" && (event.ctrlKey || event.metaKey)) submit(event);
      },
    },
    isNew && labelled(name),
    theirs,
    !isText && note("warn", "This value cannot be typed. Replace it by a file."),
    isText && (isNew ? labelled(field) : field),
    isNew && h("div.tools", labelled(ttl), labelled(type)),
    said,
    h(
      "div.actions",
      isText && save,
      h("button", { type: "button", click: () => leave(null) }, "Cancel"),
      isText && h("button", { type: "button", click: format }, "Format"),
      h("label.button", "Use a file…", chooser),
    ),
  );
}

/** Shows the value that was written in the meantime, above the typed one. */
function showTheirs(area: Element, { row }: Seen, use: () => void): void {
  const text = row === null ? null : textIn(valueIn(row));
  replace(
    area,
    note("warn", "This key has changed since you opened it. Nothing was written."),
    h("h2", row === null ? "Now: no such key" : `Now, revision ${countText(row.revision)}`),
    row !== null && h("pre.frame", scrolling("The value now"), text ?? "(bytes)"),
    h(
      "div.actions",
      h("button", { type: "button", click: use }, row === null ? "Leave it deleted" : "Use theirs"),
    ),
    h("h2", "Yours"),
  );
}
