/**
 * Decodes the bytes of a terminal in raw mode into keys and text. A chunk may end anywhere: inside a
 * character, an escape sequence or a paste.
 */

export type Key =
  | "enter"
  | "complete"
  | "interrupt"
  | "suspend"
  | "endOfInput"
  | "left"
  | "right"
  | "wordLeft"
  | "wordRight"
  | "home"
  | "end"
  | "previous"
  | "next"
  | "backspace"
  | "delete"
  | "killToStart"
  | "killToEnd"
  | "killWord"
  | "killWordAfter"
  | "yank"
  | "clearScreen"
  | "search"
  | "cancel";

/** `text` was typed or pasted. Only pasted text contains control characters. */
export type KeyEvent =
  | { readonly type: "text"; readonly text: string }
  | { readonly type: "key"; readonly key: Key };

/** Bracketed paste: the terminal marks pasted text, so that a pasted tab is not the Tab key. */
export const bracketedPasteOn = "\x1b[?2004h";
export const bracketedPasteOff = "\x1b[?2004l";

const pasteStart = "\x1b[200~";
const pasteEnd = "\x1b[201~";

/** Maximum length of a valid escape sequence. */
const sequenceLengthMax = 32;

const controlKeys: ReadonlyMap<string, Key> = new Map([
  ["\x01", "home"],
  ["\x02", "left"],
  ["\x03", "interrupt"],
  ["\x04", "endOfInput"],
  ["\x05", "end"],
  ["\x06", "right"],
  ["\x07", "cancel"],
  ["\x08", "backspace"],
  ["\t", "complete"],
  ["\n", "enter"],
  ["\x0b", "killToEnd"],
  ["\x0c", "clearScreen"],
  ["\r", "enter"],
  ["\x0e", "next"],
  ["\x10", "previous"],
  ["\x12", "search"],
  ["\x15", "killToStart"],
  ["\x17", "killWord"],
  ["\x19", "yank"],
  ["\x1a", "suspend"],
  ["\x7f", "backspace"],
]);

/** Keys by the characters after ESC [ or ESC O, as sent by xterm and VT220. */
const sequenceKeys: ReadonlyMap<string, Key> = new Map([
  ["A", "previous"],
  ["B", "next"],
  ["C", "right"],
  ["D", "left"],
  ["H", "home"],
  ["F", "end"],
  ["1~", "home"],
  ["7~", "home"],
  ["4~", "end"],
  ["8~", "end"],
  ["3~", "delete"],
  ["1;5C", "wordRight"],
  ["1;3C", "wordRight"],
  ["1;5D", "wordLeft"],
  ["1;3D", "wordLeft"],
]);

const altKeys: ReadonlyMap<string, Key> = new Map([
  ["b", "wordLeft"],
  ["f", "wordRight"],
  ["d", "killWordAfter"],
  ["\x7f", "killWord"],
]);

export class KeyDecoder {
  readonly #decoder = new TextDecoder("utf-8", { ignoreBOM: true });
  /** Input that is not decoded yet, because its end is missing. */
  #rest = "";
  #inPaste = false;
  #afterReturn = false;

  push(chunk: Uint8Array): KeyEvent[] {
    this.#rest += this.#decoder.decode(chunk, { stream: true });
    const events: KeyEvent[] = [];
    while (this.#rest !== "" && (this.#inPaste ? this.#paste(events) : this.#typed(events)));
    return events;
  }

  /** Decodes one key or text from `#rest`. Returns false if more bytes are needed. */
  #typed(events: KeyEvent[]): boolean {
    // oxlint-disable-next-line no-control-regex
    const stop = this.#rest.search(/[\x00-\x1f\x7f]/);
    if (stop !== 0) {
      this.#text(this.#take(stop === -1 ? this.#rest.length : stop), events);
      return true;
    }
    if (this.#rest.startsWith("\x1b")) return this.#sequence(events);
    this.#control(this.#take(1), events);
    return true;
  }

  #control(character: string, events: KeyEvent[]): void {
    const key = controlKeys.get(character);
    // CR LF is one end of a line.
    const isSecondHalf = character === "\n" && this.#afterReturn;
    this.#afterReturn = character === "\r";
    if (key !== undefined && !isSecondHalf) events.push({ type: "key", key });
  }

  #sequence(events: KeyEvent[]): boolean {
    // oxlint-disable-next-line no-control-regex
    const match = /^\x1b(?:[[O]([0-9;:<=>?]*[ -/]*[@-~])|([^[O]))/su.exec(this.#rest);
    if (match === null) {
      if (this.#rest.length <= sequenceLengthMax && !/^.[^]*[\r\n\x03]/.test(this.#rest)) {
        return false;
      }
      this.#take(1);
      return true;
    }
    const [whole, code, character] = match;
    const key = code === undefined ? altKeys.get(character ?? "") : sequenceKeys.get(code);
    // The Escape key may have been pressed alone, before another key.
    const isAlone = key === undefined && character !== undefined;
    this.#take(isAlone ? 1 : whole.length);
    if (whole === pasteStart) this.#inPaste = true;
    else if (key !== undefined) events.push({ type: "key", key });
    return true;
  }

  /** Pasted input is text, except for line ends. Ctrl-C ends the paste in case the closing bracket was lost. */
  #paste(events: KeyEvent[]): boolean {
    const stop = this.#rest.search(/[\r\n\x03]|\x1b\[201~/);
    if (stop > 0) {
      this.#text(this.#take(stop), events);
      return true;
    }
    if (stop === -1) return this.#pasteTail(events);
    if (this.#rest.startsWith(pasteEnd)) {
      this.#take(pasteEnd.length);
      this.#inPaste = false;
      return true;
    }
    const character = this.#take(1);
    if (character === "\x03") this.#inPaste = false;
    this.#control(character, events);
    return true;
  }

  /** Emits everything as text, except a possible beginning of the closing bracket. */
  #pasteTail(events: KeyEvent[]): boolean {
    const escape = this.#rest.lastIndexOf("\x1b");
    const mayBePasteEnd = escape !== -1 && pasteEnd.startsWith(this.#rest.slice(escape));
    const length = mayBePasteEnd ? escape : this.#rest.length;
    if (length > 0) this.#text(this.#take(length), events);
    return false;
  }

  #text(text: string, events: KeyEvent[]): void {
    this.#afterReturn = false;
    events.push({ type: "text", text });
  }

  #take(length: number): string {
    const taken = this.#rest.slice(0, length);
    this.#rest = this.#rest.slice(length);
    return taken;
  }
}
