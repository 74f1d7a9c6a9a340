/** The messages of a stream as bytes. JSON messages travel as an array. Text and bytes have no borders between their appends. */

import { joined, strictTextOf, textOf, bytesOf, type Value } from "../values/bytes.ts";
import { readsJoined, type Codec } from "../values/codec.ts";
import { badArgument, decoded } from "../values/error.ts";
import { encoding, formOf, jsonType } from "../values/forms.ts";
import { JsonForm, type Form } from "../values/json-form.ts";
import { parseExactJson, stringifyJson } from "../wire/users-json.ts";

export class MessageForm<T> {
  readonly contentType: string;
  readonly #form: Form<T>;
  readonly #isJson: boolean;

  constructor(codec: Codec<T>) {
    this.#form = formOf(codec);
    this.#isJson = this.#form instanceof JsonForm;
    this.contentType = this.#isJson ? jsonType : codec.contentType;
    if (this.#isJson || readsJoined(codec)) return;
    const detail =
      "only JSON keeps the messages of a stream apart; use a schema, a codec of JSON, `text` or `bytes`";
    throw badArgument(detail, "codec");
  }

  /** The message as it is now. Throws `bad_request`. */
  encode(message: T): Uint8Array {
    const encoded = encoding(() => this.#form.draft(message)());
    return this.#isJson ? encoded : new Uint8Array(encoded);
  }

  /** The value of one append with these results of `encode`. */
  valueOf(messages: readonly Uint8Array[]): Value {
    return this.#isJson ? `[${messages.map(textOf).join(",")}]` : joined(messages);
  }

  /** The messages in a page of the stream `name`. Throws `undecodable`; a stream without a schema reads any JSON. */
  decode(name: string, page: { readonly contentType: string; readonly bytes: Uint8Array }): T[] {
    if (page.bytes.length === 0) return [];
    return decoded(name, () => {
      if (/^application\/json\s*(?:;|$)/i.test(page.contentType) !== this.#isJson)
        throw new TypeError(
          `the stream has the type ${page.contentType}; use a codec of that type`,
        );
      if (!this.#isJson) return [this.#form.read(page.bytes).value];
      const messages = parseExactJson(strictTextOf(page.bytes)) as unknown[];
      return messages.map((each) => this.#form.read(bytesOf(stringifyJson(each))).value);
    });
  }
}
