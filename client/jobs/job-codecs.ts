/** The form in which a queue shows the values and the results of its jobs. */

import { isBytes } from "../wire/realms.ts";
import { base64Of, strictTextOf, type Value } from "../values/bytes.ts";
import { json } from "../values/json.ts";
import { bytes, jsonArgumentsOf, text, type Codec } from "../values/codec.ts";
import { encoding, storable, type GivenValue } from "../values/forms.ts";
import { checkOf } from "../values/schema.ts";
import { bytesOfJson, type JsonEntry } from "../values/entry.ts";
import { decoded, errorWith, KvError } from "../values/error.ts";
import { attempt } from "../values/attempt.ts";
import { valueBytesOf } from "../values/value-bytes.ts";

/** A value or a result in a response. */
export type StoredJson = Partial<Pick<JsonEntry, "value" | "valueBase64" | "contentType">>;

/** The limit of the nodes. If they got a much larger request, they might close its connection, and its outcome would be unknown. */
const resultBytesMax = 1 << 20;

interface GivenCodecs {
  readonly values?: Codec<unknown> | undefined;
  readonly results?: Codec<unknown> | undefined;
}

/**
 * Without a codec, a value is read as bytes. A result without a codec is stored as text, as bytes or else as JSON, and its content
 * type tells a reader which of them it is.
 */
export class JobCodecs {
  readonly #values: Codec<unknown> | undefined;
  readonly #results: Codec<unknown> | undefined;

  constructor({ values, results }: GivenCodecs) {
    this.#values = values;
    this.#results = results;
  }

  /** Whether `undefined` is a valid result. Of the codecs, only a schema can tell, because no bytes are stored. */
  get allowsNoResult(): boolean {
    if (this.#results === undefined) return true;
    const schema = jsonArgumentsOf(this.#results)?.schema;
    return (
      schema !== undefined &&
      attempt(() => checkOf(schema)(undefined) === undefined)?.value === true
    );
  }

  /** Whether every reader of the queue can read its values. A codec of the program may encrypt them. */
  get storesPlainValues(): boolean {
    return this.#values === undefined || jsonArgumentsOf(this.#values) !== undefined;
  }

  /** Throws the error of the codec. */
  decodedValue(stored: StoredJson): unknown {
    const value = bytesOfJson(stored);
    return this.#values === undefined ? value : this.#values.decode(value);
  }

  /** The value for a new job, and its options with the content type of the codec. */
  encoded<O extends { readonly contentType?: string }>(value: unknown, options: O): [Value, O] {
    const codec = this.#values;
    if (codec === undefined) return storable(value as GivenValue, options);
    const { contentType = codec.contentType } = options;
    return [encodedBy(codec, value), { ...options, contentType }];
  }

  /** Sets `value` of `target`. If the codec cannot decode it, only reading `value` throws, so that one job ends no loop. */
  setValue(target: { value?: unknown }, stored: Uint8Array, nameOf: () => string): void {
    const codec = this.#values;
    if (codec === undefined) target.value = stored;
    else setDecoded(target, "value", () => decoded(nameOf(), () => codec.decode(stored)));
  }

  /** The fields of the operation `finishJob`. Throws `bad_request` or `too_large` if the result cannot be stored. */
  resultJson(result: unknown): object {
    const codec = this.#results ?? codecFor(result);
    try {
      const encoded = encodedBy(codec, result);
      if (encoded.length > resultBytesMax) {
        const detail = `it has ${encoded.length} bytes; the maximum is ${resultBytesMax}`;
        throw new KvError("too_large", detail, { outcome: "not_applied" });
      }
      return { resultBase64: base64Of(encoded), contentType: codec.contentType };
    } catch (error) {
      throw KvError.is(error) ? asErrorOfResult(error) : error;
    }
  }

  /** Throws `undecodable` if the codec cannot decode the result. */
  resultOf(stored: StoredJson, id: string): unknown {
    const value = bytesOfJson(stored);
    return decoded(id, () => {
      if (this.#results !== undefined) return this.#results.decode(value);
      if (/^application\/json\b/i.test(stored.contentType ?? "")) return anyJson.decode(value);
      if (stored.contentType === bytes.contentType) return value;
      return attempt(() => strictTextOf(value))?.value ?? value;
    });
  }
}

/** Whether a finish was rejected because of its result, so that another attempt would be rejected too. */
export const isOfResult = (error: unknown): error is KvError =>
  KvError.is(error, "bad_request", "too_large", "duplicate");

/** The error of a codec or a node names a value or an operation, but the program has given a result. */
export function asErrorOfResult(error: KvError): KvError {
  if (error.field === "result") return error;
  const message = `the result of the job cannot be stored: ${error.message}`;
  return errorWith(error, { message, field: "result" });
}

const encodedBy = (codec: Codec<unknown>, value: unknown): Uint8Array =>
  valueBytesOf(encoding(() => codec.encode(value)));

const anyJson = json<unknown>();

function codecFor(result: unknown): Codec<unknown> {
  if (typeof result === "string") return text;
  return isBytes(result) ? bytes : anyJson;
}

/** If `decode` throws, reading the member throws that error. The member is then not enumerable, so `target` can be logged. */
export function setDecoded(target: object, name: string, decode: () => unknown): void {
  try {
    Object.assign(target, { [name]: decode() });
  } catch (error) {
    const get = (): never => {
      throw error;
    };
    Object.defineProperty(target, name, { get, enumerable: false });
  }
}
