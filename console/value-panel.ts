/** A value in one of its forms, with buttons to choose another form, to copy it and to download it. */

import { textOf } from "../client/values/bytes.ts";
import { h, replace, scrolling, type Child } from "./dom.ts";
import { bytesText } from "./format.ts";
import { tell } from "./open-view.ts";
import { dump, formatted, formsOf, textIn, type Form, type Piece } from "./value.ts";
import { note } from "./view.ts";

/** More is shown on request, because a browser is slow with very long texts. */
const shownBytes = 64 << 10;

/** Each piece with a colour is an element, and an argument of a call. */
const colouredPiecesMax = 20_000;

function coloured(pieces: readonly Piece[]): Child[] {
  if (pieces.length > colouredPiecesMax) return [pieces.map(([, text]) => text).join("")];
  return pieces.map(([kind, text]) => (kind === "" ? text : h("span", { class: kind }, text)));
}

/** The form that the person has chosen last. */
let chosen: Form | null = null;

/** `key` names the file of a download. */
export function valuePanel(key: string, value: Uint8Array, label = "Value"): HTMLElement {
  const text = textIn(value);
  const forms = formsOf(text);
  const pre = h("pre", scrolling(label));
  const rest = h("button", { click: () => show(Infinity) }, `Show all ${bytesText(value.length)}`);
  const buttons = forms.map((form) => {
    const choose = (): void => {
      chosen = form;
      show(form === "JSON" ? Infinity : shownBytes);
    };
    return h("button", { click: choose }, form);
  });

  const show = (bytesMax: number): void => {
    const isWhole = value.length <= bytesMax;
    const wanted = forms.find((form) => form === chosen) ?? forms[0] ?? "Bytes";
    // A part of a JSON value cannot be formatted.
    const form = wanted === "JSON" && !isWhole ? "Text" : wanted;
    const part = value.subarray(0, bytesMax);
    for (const [at, button] of buttons.entries()) button.ariaPressed = String(forms[at] === form);
    rest.hidden = isWhole;
    pre.className = form;
    if (value.length === 0) replace(pre, h("span.quiet", "The value is empty."));
    else if (form !== "JSON") replace(pre, form === "Text" ? textOf(part) : dump(part));
    else replace(pre, ...coloured(formatted(text ?? "")));
  };
  show(shownBytes);

  const copy = (): void => tell(copied(text ?? dump(value)));
  return h(
    "section.frame",
    h(
      "div.bar",
      h("div", { role: "group", "aria-label": "Form" }, ...buttons),
      h("button", { click: copy }, "Copy"),
      h("button", { click: () => download(key, value) }, "Download"),
    ),
    pre,
    rest,
  );
}

/** A page that came over plain HTTP from another machine has no `navigator.clipboard`. */
export function copied(text: string): HTMLElement {
  const field = h("textarea.away");
  field.value = text;
  document.body.append(field);
  field.select();
  const isCopied = document.execCommand("copy");
  field.remove();
  return isCopied ? note("good", "Copied.") : note("bad", "The browser did not allow it.");
}

function download(key: string, value: Uint8Array): void {
  const href = URL.createObjectURL(new Blob([value as BlobPart]));
  h("a", { href, download: key.split("/").at(-1) || "value" }).click();
  setTimeout(() => URL.revokeObjectURL(href), 10_000);
}
