/**
 * Changes a key. The form shows a draft (`draft.ts`), and only Save writes it. A change never undoes another one unnoticed, and
 * loses nothing that the page does not show:
 *
 *   - It is written only if the key still has the revision that was shown. Otherwise both values are shown.
 *   - The node keeps the deadline or lease, also one that was set meanwhile. If another write has ended it, the form asks.
 *   - The text is the stored one. Only the button "Format" changes its form.
 *   - If programs expect JSON, or a new value begins like JSON, other text is written only after a question.
 *   - While a write is in flight, the draft cannot change. Cancel ends its retries.
 */

import { base64Of } from "../client/values/bytes.ts";
import type { JsonEntry } from "../client/values/entry.ts";
import { change, RequestError } from "./api.ts";
import { h, labelled, replace, scrolling, setText, textField, type Child } from "./dom.ts";
import {
  contentTypeOf,
  draftAt,
  draftPlace,
  dropDraft,
  keepDraft,
  needsDeadline,
  replacedBy,
  ttlOf,
  type Draft,
} from "./draft.ts";
import { bytesText, countText, expiryMs, keyText } from "./format.ts";
import { dataPath } from "./keyspace-choice.ts";
import { tell, tellError, type OpenView } from "./open-view.ts";
import {
  expectsJson,
  formatted,
  formsOf,
  isValidJson,
  lineEndOf,
  textIn,
  valueIn,
} from "./value.ts";
import { confirmed, note } from "./view.ts";

/** Longer values are replaced by a file. */
const editedBytesMax = 256 << 10;
const valueBytesMax = 1 << 20;

const notJson = {
  title: "Save what is not JSON?",
  text: "The value is not valid JSON. Programs that read this key as JSON will fail.",
  action: "Save anyway",
};

const folderName = {
  title: "Save a key that ends with a slash?",
  text: "This makes a key with the name of a folder. A folder needs no key of its own.",
  action: "Save anyway",
};

/** The names of the fields of the form, by the parts of the request that the node names in its errors. */
const fieldNames: Readonly<Record<string, string>> = {
  key: "Key",
  ttl: "Expires after",
  contentType: "Content type",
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
  /** The stored entry. A draft that exists has its own. */
  readonly base: JsonEntry | null;
  /** Called with the entry that a save has found in place of `base`. */
  readonly found?: (theirs: JsonEntry | null) => void;
  /** Called when the value is written, or with null if the user has cancelled. */
  readonly done: (written: SavedValue | null) => void;
}

/** The response to a transaction of one write, or of one read if the key has changed. */
interface Written {
  readonly succeeded: boolean;
  readonly results: readonly [JsonEntry | null];
  readonly revision: number;
}

const storedText = (entry: JsonEntry | null): string | null =>
  entry === null ? "" : textIn(valueIn(entry));

/** The line end of a value. Null if the value cannot be typed. */
function typedLineEnd(entry: JsonEntry | null): string | null {
  const text = storedText(entry);
  return text === null || text.length > editedBytesMax ? null : lineEndOf(text);
}

export function editor(view: OpenView, options: EditorOptions): Element {
  const { key, folder = "", base, found, done } = options;
  const place = draftPlace(key, folder);
  let draft: Draft = draftAt(place) ?? {
    key: key ?? folder,
    text: storedText(base) ?? "",
    file: null,
    ttl: "",
    contentType: null,
    base,
    conflict: null,
  };
  const isText = typedLineEnd(draft.base) !== null;
  const closed = new AbortController();
  const signal = AbortSignal.any([view.signal, closed.signal]);

  const name = textField("Key", { value: draft.key, required: true });
  const field = h("textarea", { "aria-label": "Value", spellcheck: "false", rows: 14 });
  const ttl = textField("Expires after", { value: draft.ttl, pattern: ".*\\S.*" });
  const type = textField("Content type", { placeholder: "none, or application/json" });
  const chooser = h("input", { type: "file", "aria-label": "Replace the value by a file" });
  const save = h("button.primary");
  const format = h("button", { type: "button" }, "Format");
  const [theirs, upload, typed] = [h("div"), h("div"), key === null ? labelled(field) : field];
  field.value = isText ? draft.text : "";

  /** Ends when the last save has told its result. */
  let saving = Promise.resolve();

  const leave = (written: SavedValue | null): void => {
    dropDraft(place);
    done(written);
  };
  const cancel = async (): Promise<void> => {
    tell(null);
    closed.abort();
    await saving;
    leave(null);
  };
  const draw = (): void => {
    const { file, conflict } = draft;
    replace(theirs, ...conflictParts(draft, () => void cancel()));
    replace(
      upload,
      file === null
        ? !isText && note("warn", "This value cannot be typed. Replace it by a file.")
        : fileNote(file, () => isSending() || update({ file: null })),
    );
    typed.hidden = format.hidden = !isText || file !== null;
    save.hidden = !isText && file === null;
    setText(save, conflict === null ? "Save" : "Write mine anyway");
    type.value = contentTypeOf(draft);
    ttl.required = needsDeadline(draft);
    const keeps = ttlOf({ ...draft, ttl: "" }) === "keep" && !ttl.required;
    ttl.placeholder = keeps ? "unchanged, or never, 5m, 7d" : "never, or 30s, 5m, 7d";
  };
  const keep = (changed: Partial<Draft>): void => {
    draft = { ...draft, ...changed };
    keepDraft(place, draft);
    if (draft.contentType === null) type.value = contentTypeOf(draft);
  };
  const update = (changed: Partial<Draft>): void => {
    keep(changed);
    draw();
  };
  const isSending = (): boolean => field.readOnly;
  const setSending = (is: boolean): void => {
    for (const each of [name, field, ttl, type]) each.readOnly = is;
    chooser.disabled = format.disabled = is;
    save.ariaDisabled = is ? "true" : null;
  };

  const put = async (): Promise<void> => {
    const written = await writeDraft(draft, signal);
    if (written === null) return;
    tell(null);
    if (written.succeeded) {
      // The form stays until the new value is read, and must not be saved again.
      closed.abort();
      form.inert = true;
      return leave({ key: draft.key, revision: written.revision });
    }
    update({ conflict: { theirs: written.results[0] } });
    found?.(written.results[0]);
    theirs.scrollIntoView({ block: "nearest" });
  };
  const submit = (event: Event): void => {
    event.preventDefault();
    if (isSending() || save.hidden) return;
    setSending(true);
    saving = put()
      .catch(tellError)
      .finally(() => setSending(false));
  };
  const choose = async (): Promise<void> => {
    const [file] = chooser.files ?? [];
    // Otherwise a second choice of this file would cause no event.
    chooser.value = "";
    if (file === undefined) return;
    if (file.size > valueBytesMax)
      throw new Error(
        `the file is too large: a value has at most ${countText(valueBytesMax)} bytes`,
      );
    const bytes = new Uint8Array(await file.arrayBuffer());
    if (!signal.aborted) update({ file: { name: file.name, bytes } });
  };

  name.addEventListener("input", () => update({ key: name.value, conflict: null }));
  field.addEventListener("input", () => keep({ text: field.value }));
  ttl.addEventListener("input", () => keep({ ttl: ttl.value }));
  type.addEventListener("input", () => keep({ contentType: type.value }));
  chooser.addEventListener("change", () => void choose().catch(tellError));
  format.addEventListener("click", () => {
    if (formsOf(field.value)[0] !== "JSON") return tell(note("warn", "This is not valid JSON."));
    const pieces = formatted(field.value).map(([, text]) => text);
    field.value = pieces.join("");
    keep({ text: field.value });
  });
  const keydown = (event: KeyboardEvent): void => {
    if (event.key !== "Enter" || !(event.ctrlKey || event.metaKey)) return;
    event.preventDefault();
    // The shortcut means Save, and never "Write mine anyway".
    if (draft.conflict === null) form.requestSubmit();
  };
  const form = h(
    "form.editor",
    { submit, keydown },
    key === null && labelled(name),
    theirs,
    upload,
    typed,
    h("div.tools", labelled(ttl), labelled(type)),
    h(
      "div.actions",
      save,
      h("button", { type: "button", click: () => void cancel() }, "Cancel"),
      format,
      h("label.button", "Use a file…", chooser),
    ),
  );
  draw();
  return form;
}

function valueOfDraft({ file, text, base }: Draft): Pick<JsonEntry, "value" | "valueBase64"> {
  if (file !== null) return { valueBase64: base64Of(file.bytes) };
  return { value: text.replaceAll(/\r?\n/g, typedLineEnd(base) ?? "\n") };
}

/** Resolves to null if the user declines a question. */
async function writeDraft(draft: Draft, signal: AbortSignal): Promise<Written | null> {
  const { key, base, conflict } = draft;
  const [value, replaced] = [valueOfDraft(draft), replacedBy(draft)];
  const contentType = contentTypeOf(draft).trim() || undefined;
  if (!["", "never"].includes(draft.ttl.trim())) expiryMs(draft.ttl.trim());
  const isNewFolder = base === null && conflict === null && key.endsWith("/");
  if (isNewFolder && !(await confirmed(folderName))) return null;
  const beginsLikeJson = base === null && !contentType && /^\s*[[{]/.test(value.value ?? "");
  const isJson =
    beginsLikeJson || [base, replaced].some((entry) => expectsJson(contentType, storedText(entry)));
  const isBroken = isJson && !isValidJson(textIn(valueIn(value)) ?? "");
  if (isBroken && !(await confirmed(notJson))) return null;
  const body = {
    if: [{ key, revision: replaced?.revision ?? 0 }],
    then: [{ op: "put", key, contentType, ttl: ttlOf(draft), ...value }],
    else: [{ op: "get", key }],
  };
  try {
    return await change(dataPath("/v1/txn"), { method: "POST", body, signal });
  } catch (error) {
    if (error instanceof RequestError) error.message = inWordsOfForm(error.message);
    throw error;
  }
}

/** The user has filled in a form, and has not written a transaction. */
const inWordsOfForm = (message: string): string =>
  message
    .replace(/^operation 1: /, "")
    .replace(/^`\w+\[0\]\.(\w+)`/, (path, name: string) => fieldNames[name] ?? path);

const fileNote = ({ name, bytes }: NonNullable<Draft["file"]>, remove: () => void): HTMLElement =>
  note(
    "info",
    h("p", `The new value is the file ${keyText(name)} (${bytesText(bytes.length)}).`),
    h("button", { type: "button", click: remove }, "Remove the file"),
  );

/** The value that was written in the meantime, to stand above the draft. `use` drops the draft. */
function conflictParts(draft: Draft, use: () => void): Child[] {
  if (draft.conflict === null) return [];
  const { theirs } = draft.conflict;
  const what =
    draft.base === null && theirs !== null
      ? "A key with this name exists."
      : "This key has changed since you opened it.";
  const deadline =
    "The key has lost its deadline or lease. Under Expires after, enter a time or never.";
  const shown =
    theirs && (storedText(theirs) ?? `(${bytesText(valueIn(theirs).length)}, not text)`);
  const choice = theirs === null ? "Leave it deleted" : "Use theirs";
  return [
    note("warn", `${what} Nothing was written.`),
    h("h2", theirs === null ? "Now: no such key" : `Now, revision ${countText(theirs.revision)}`),
    theirs !== null && h("div.quiet", `Type: ${keyText(theirs.contentType ?? "none")}`),
    theirs !== null && h("pre.frame", scrolling("The value now"), shown),
    h("div.actions", h("button", { type: "button", click: use }, choice)),
    h("h2", "Yours"),
    needsDeadline(draft) && note("warn", deadline),
  ];
}
