/** How a client without an edition writes through a codec. With a schema, it stores the input (`schema-input.ts`). */

import { bytesOf, strictTextOf } from "../values/bytes.ts";
import { jsonArgumentsOf, jsonCodec, jsonOptionsAdvice, type CodecRules } from "../values/codec.ts";
import { warnOnce, warnOnConsole, type Warn } from "../values/warning.ts";
import { warnOfErasure } from "./erasures.ts";
import { inputOfPut, inputOfUpdate, storedValue, type SchemaWrite } from "./schema-input.ts";

type Schema = Pick<SchemaWrite, "check" | "unknownFields">;

/** The schemas by the `encode` of their codecs. A codec of another copy of the library counts as a codec of the program. */
const schemas = new WeakMap<object, Schema>();

const schemaIn = (codec: { readonly encode: object }): Schema | undefined =>
  jsonArgumentsOf(codec) && schemas.get(codec.encode);

const writeOf = (schema: Schema, warn: Warn): SchemaWrite => ({
  ...schema,
  warn: (message, topic) => warnOnce(warn, message, topic),
});

/** The `encode` of `json(schema)`, for a program that calls it. Such a call has no client, and so no edition. */
export function encodeWithoutClient(schema: Schema): (value: unknown) => Uint8Array {
  const encode = (value: unknown): Uint8Array =>
    bytesOf(inputOfPut(writeOf(schema, warnOnConsole), value));
  schemas.set(encode, schema);
  return encode;
}

export const lenientCodecs = (warn: Warn): CodecRules => ({
  checkOptions(codec) {
    const name = jsonArgumentsOf(codec)?.unknownOption;
    if (name !== undefined) warnOnce(warn, `kv: json ignores \`${name}\`; ${jsonOptionsAdvice}`);
  },
  ofPut(codec) {
    const schema = schemaIn(codec);
    if (schema === undefined) return codec;
    return { encode: (value) => bytesOf(inputOfPut(writeOf(schema, warn), value)) };
  },
  ofUpdate(codec, entry, given) {
    const schema = schemaIn(codec);
    if (schema === undefined) return { encoder: codec };
    let names: readonly string[] = [];
    const onErased = (erased: readonly string[]): void => {
      names = [...new Set(erased)];
    };
    const write = { ...writeOf(schema, warn), onErased };
    const old = entry && storedValue(write, strictTextOf(entry.value), given);
    return {
      encoder: { encode: (value) => bytesOf(inputOfUpdate(write, old, value)) },
      onStored() {
        if (entry !== undefined && names.length > 0)
          warnOfErasure({ key: entry.key, revision: entry.revision, names }, warn);
      },
    };
  },
  ofCondition: (codec) => (schemaIn(codec) === undefined ? codec : jsonCodec()),
});
