/** The messages of a stream as bytes. JSON messages travel as an array. Text and bytes have no borders between their appends. */

import { joined, strictTextOf, textOf, bytesOf, type Value } from "../values/bytes.ts";
import { jsonArgumentsOf, readsJoined, type Codec } from "../values/codec.ts";
import { badArgument, decoded } from "../values/error.ts";
import { encoding, formOf, jsonType } from "../values/forms.ts";
import { JsonForm, type Form } from "../values/json-form.ts";
import { parseExactJson, stringifyJson } from "../wire/users-json.ts";

interface PageBody {
  readonly contentType: string;
  readonly bytes: Uint8Array;
}

export interface MessageEncoder<T> {
  /** Holds back the first half of a surrogate pair until the next message. Throws `bad_request`. */
  encode(message: T): Uint8Array;
  /** Throws `bad_request` if a half is left. */
  end(): void;
}

export const isJsonType = (type: string): boolean => /^application\/json\s*(?:;|$)/i.test(type);

export class MessageForm<T> {
  readonly contentType: string;
  readonly isJson: boolean;
  /** Whether a schema, or a codec of the program, decides what a reader sees of a message. */
  readonly hasSchema: boolean;
  readonly #form: Form<T>;

  constructor(codec: Codec<T>) {
    this.#form = formOf(codec);
    this.isJson = this.#form instanceof JsonForm;
    const made = jsonArgumentsOf(codec);
    this.hasSchema = this.isJson && (made === undefined || made.schema !== undefined);
    this.contentType = this.isJson ? jsonType : codec.contentType;
    if (this.isJson || readsJoined(codec)) return;
    const detail =
      "only JSON keeps the messages of a stream apart; use a schema, a codec of JSON, `text` or `bytes`";
    throw badArgument(detail, "codec");
  }

  /** The message as it is now. Throws `bad_request`. */
  encode(message: T): Uint8Array {
    const encoded = encoding(() => this.#form.draft(message)());
    return this.isJson ? encoded : new Uint8Array(encoded);
  }

  /** An `encode` for the messages of one writer, whose text may split a character between two messages. */
  encoder(): MessageEncoder<T> {
    let half = "";
    return {
      encode: (message) => {
        if (this.isJson || typeof message !== "string") return this.encode(message);
        const text = half + message;
        half = /[\ud800-\udbff]/.test(text.slice(-1)) ? text.slice(-1) : "";
        return this.encode(text.slice(0, text.length - half.length) as T);
      },
      end: () => void (half === "" || this.encode(half as T)),
    };
  }

  /** The value of one append with these results of `encode`. */
  valueOf(messages: readonly Uint8Array[]): Value {
    return this.isJson ? `[${messages.map(textOf).join(",")}]` : joined(messages);
  }

  /** Throws `undecodable` unless this form can read the stream `name`. A stream without a schema reads any JSON. */
  checkType(name: string, contentType: string): void {
    decoded(name, () => {
      if (isJsonType(contentType) === this.isJson) return;
      throw new TypeError(`the stream has the type ${contentType}; use a codec of that type`);
    });
  }

  /** The stored messages in a page of the stream `name`. Throws `undecodable`. */
  split(name: string, { contentType, bytes }: PageBody): Uint8Array[] {
    if (bytes.length === 0) return [];
    this.checkType(name, contentType);
    if (!this.isJson) return [bytes];
    return decoded(name, () => {
      const messages = parseExactJson(strictTextOf(bytes)) as unknown[];
      return messages.map((each) => bytesOf(stringifyJson(each)));
    });
  }

  /** Takes a result of `split`. Throws if it breaks the schema. */
  decode(stored: Uint8Array): T {
    return this.#form.read(stored).value;
  }

  /** The JSON of the result of `decode`, so it lacks the parts that the schema hides. */
  shown(stored: Uint8Array): string {
    const { value, shownText = stringifyJson(value) } = this.#form.read(stored);
    if (shownText !== "null" || value === null) return shownText;
    throw new TypeError("JSON cannot carry the output of the schema");
  }

  /** A page of JSON with the results of `shown`. Throws `undecodable`. */
  shownPage(name: string, page: PageBody): string {
    const messages = this.split(name, page).map((each) => decoded(name, () => this.shown(each)));
    return `[${messages.join(",")}]`;
  }
}
