/** Values that no well-behaved client sends, for each place of a request. */

import { Buffer } from "node:buffer";
import type { Random } from "../../../raft/random.ts";

const long = "x".repeat(5_000);
const textNames = ["__proto__", "constructor", "toString"];
const numbers = ["-1", "0", "1.5", "9007199254740993", "9".repeat(400), "1e999", "NaN", "Infinity"];

/** For paths and queries, as bytes in Latin-1. A browser and most clients would escape some of them. */
export const oddInUrl: readonly string[] = [
  ...["", long, "%00", "%0A", "%0D%0A", "%ED%A0%80", "%ED%B0%80", "%", "%4", "%zz", "%FF", "%C3"],
  ...["..", "%2e%2e%2f", "%2F", "//", "+", "\xff", "\xed\xa0\x80", "\0", "[", "{}", "%25FF", ":"],
  ...textNames,
  ...numbers,
];

/** A line break ends the header, and what follows it is another one. */
export const oddInHeader: readonly string[] = [
  ...[
    "",
    long,
    "\0",
    "a\nb",
    "a\r\nX-Odd: b",
    "a\r\n b",
    "\xed\xa0\x80",
    "%",
    "%FF",
    "\xff",
    "\x7f",
  ],
  ...['"', '"1', 'W/"', "*, *", ",,,", ";", "/", "=;=", "bytes=0-", "chunked"],
  ...textNames,
  ...numbers,
];

const deep = (depth: number): string => "[".repeat(depth) + "]".repeat(depth);

/** JSON texts for one place in a body. Not all of them are valid. */
const oddInJson: readonly string[] = [
  ...["null", "true", '""', "[]", "{}", "[null]", `"${long}"`, deep(100), deep(200_000)],
  ...['"\\u0000"', '"a\\nb"', '"\\r\\n"', '"\\ud800"', '"\\udc00x"', '"%FF"', '"NaN"'],
  ...['{"toString":1,"valueOf":1}', '{"__proto__":{"a":1}}', '{"toJSON":1,"length":-1}'],
  ...[
    "-0",
    "-1",
    "0",
    "0.1",
    "9007199254740993",
    "1e400",
    "NaN",
    '"1e999"',
    `"${"9".repeat(400)}"`,
  ],
  ...textNames.map((text) => JSON.stringify(text)),
];

/** Bodies that are odd as a whole. */
export const oddBodies: readonly string[] = [
  ...oddInJson,
  ...[
    "",
    "\0",
    "\xff\xfe",
    "\xed\xa0\x80",
    "{",
    '{"a"',
    '{"a":',
    '{"a":1,}',
    '["a',
    "[1,",
    '"',
    "\n",
  ],
  ...['{"__proto__":null}', '{"":""}', "\xef\xbb\xbf{}", `${'{"a":'.repeat(10_000)}1`],
];

export interface Schema {
  readonly $ref?: string;
  readonly oneOf?: readonly Schema[];
  readonly properties?: Readonly<Record<string, Schema>>;
  readonly required?: readonly string[];
  readonly items?: Schema;
  readonly enum?: readonly unknown[];
  readonly const?: unknown;
  readonly type?: string | readonly string[];
  readonly examples?: readonly unknown[];
  readonly minimum?: number;
  readonly contentEncoding?: string;
}

/** Draws JSON texts that fit a schema, apart from odd places. */
export class JsonSource {
  readonly #random: Random;
  /** Resolves a `$ref`. */
  readonly #find: (ref: string) => Schema;
  readonly #texts: readonly string[];

  constructor(
    random: Random,
    find: (ref: string) => Schema,
    texts: readonly string[] = ["app/k", "1"],
  ) {
    this.#random = random;
    this.#find = find;
    this.#texts = texts;
  }

  /** A text with some fields, in which each place is odd with the probability `odds`. */
  draw(schema: Schema, odds: number): string {
    const random = this.#random;
    const { properties, items, required = [] } = this.#resolved(schema);
    if (random.float() < odds) return random.pick(oddInJson);
    if (properties !== undefined) {
      const drawn = Object.keys(properties).filter(
        // Most forms need a key, though one in Base64 could take its place.
        (name) => name === "key" || required.includes(name) || random.below(2) === 0,
      );
      // A text and its Base64 exclude each other.
      const fields = drawn.filter((name) => !drawn.includes(`${name}Base64`));
      return objectOf(fields.map((name) => [name, this.draw(properties[name] ?? {}, odds)]));
    }
    if (items !== undefined) {
      const count = 1 + random.below(2);
      return `[${Array.from({ length: count }, () => this.draw(items, odds)).join()}]`;
    }
    return JSON.stringify(this.#valid(this.#resolved(schema)));
  }

  /** All odd values for all fields, each in a text whose other fields are valid. */
  withOddField(schema: Schema): string[] {
    const { properties = {} } = this.#resolved(schema);
    // These exclude others.
    const names = Object.keys(properties).filter((name) => !/Base64$|^lease$/.test(name));
    const valid = names.map((name) => [name, this.draw(properties[name] ?? {}, 0)] as const);
    return Object.entries(properties).flatMap(([name, { items }]) => {
      const others = valid.filter(([other]) => other !== name);
      const values =
        items === undefined ? oddInJson : oddInJson.flatMap((odd) => [odd, `[${odd}]`]);
      return values.map((odd) => objectOf([...others, [name, odd]]));
    });
  }

  #resolved(schema: Schema): Schema {
    if (schema.$ref !== undefined) return this.#resolved(this.#find(schema.$ref));
    return schema.oneOf === undefined ? schema : this.#resolved(this.#random.pick(schema.oneOf));
  }

  #valid(schema: Schema): unknown {
    const { const: only, enum: named, examples, type, minimum = 0, contentEncoding } = schema;
    const random = this.#random;
    if (only !== undefined) return only;
    if (named !== undefined || examples !== undefined) return random.pick(named ?? examples ?? []);
    if (type === "integer" || type === "number") return minimum + random.below(3);
    if (type === "boolean") return random.below(2) === 0;
    const text = random.pick(this.#texts);
    return contentEncoding === undefined ? text : Buffer.from(text).toString("base64");
  }
}

const objectOf = (fields: readonly (readonly [name: string, json: string])[]): string =>
  `{${fields.map(([name, json]) => `${JSON.stringify(name)}:${json}`).join()}}`;
