/** The tags and numbers that the reader and the writer of V8's format share. */

/** The version that is written. Every runtime reads it. */
export const v8Version = 15;
/** The version that Deno 2.9 stores. It differs only for buffers of 4 GiB and more. */
export const v8VersionMax = 16;
export const versionTag = 0xff;

/** The classes of views on a buffer, by their tags. They are named, because browsers of 2024 have no `Float16Array`. */
export const viewsByTag: Readonly<Record<string, string>> = {
  b: "Int8Array",
  B: "Uint8Array",
  C: "Uint8ClampedArray",
  w: "Int16Array",
  W: "Uint16Array",
  d: "Int32Array",
  D: "Uint32Array",
  h: "Float16Array",
  f: "Float32Array",
  F: "Float64Array",
  q: "BigInt64Array",
  Q: "BigUint64Array",
  "?": "DataView",
};

/** The tags of the views in the order of `v8.serialize` in Node.js. Number 10 is a `Buffer`. */
export const hostViewTags = "bBCwWdDfF?BqQh";

/** The flags of a regular expression, each with its bit. */
export const regExpFlags: Readonly<Record<string, number>> = {
  g: 1,
  i: 2,
  m: 4,
  y: 8,
  u: 16,
  s: 32,
  d: 128,
  v: 256,
};

/** The classes of errors, by their tags. Other errors have none. */
export const errorsByTag = {
  E: EvalError,
  R: RangeError,
  F: ReferenceError,
  S: SyntaxError,
  T: TypeError,
  U: URIError,
} as const;
