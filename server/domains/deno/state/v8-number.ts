/**
 * Reads and writes numbers in the format in which V8 serializes them. `node:v8` is not used, because Bun's has another
 * format, and every node must write the same bytes.
 */

const versionTag = 0xff;
/** Every version reads the numbers of this one. */
const version = 0x0f;
/** Deno 2.9 writes this version. The form of numbers has not changed since version 13. */
const versionMax = 0x10;
const doubleTag = 0x4e;
const bigintTag = 0x5a;
const int32Tag = 0x49;
const uint32Tag = 0x55;

/** Maximum bytes of a bigint. Longer ones would take much time, on every node. */
const bigintBytesMax = 1_024;

/** Null if the value is not a number, or is too long. */
export function readV8Number(data: Uint8Array): number | bigint | null {
  if (data[0] !== versionTag || (data[1] ?? 0xff) > versionMax) return null;
  const tag = data[2];
  if (tag === doubleTag) {
    if (data.byteLength !== 11) return null;
    return new DataView(data.buffer, data.byteOffset, data.byteLength).getFloat64(3, true);
  }
  const first = readVarint(data, 3);
  if (first === null) return null;
  const { value, end } = first;
  if (tag === bigintTag) return readBigint(data.subarray(end), value);
  if (end !== data.byteLength) return null;
  if (tag === uint32Tag) return value;
  // The sign is in the lowest bit.
  return tag === int32Tag ? (value >>> 1) ^ -(value & 1) : null;
}

function readVarint(data: Uint8Array, start: number): { value: number; end: number } | null {
  let value = 0;
  for (let at = start; at < start + 5; at++) {
    const byte = data[at];
    if (byte === undefined) return null;
    value += (byte & 0x7f) * 2 ** (7 * (at - start));
    if (byte < 0x80) return { value: value >>> 0, end: at + 1 };
  }
  return null;
}

/** The lowest bit of `field` is the sign, and the others are the length. */
function readBigint(digits: Uint8Array, field: number): bigint | null {
  const length = field >>> 1;
  if (length !== digits.byteLength || length > bigintBytesMax) return null;
  let value = 0n;
  for (let at = length - 1; at >= 0; at--) value = (value << 8n) | BigInt(digits[at] ?? 0);
  return (field & 1) === 1 ? -value : value;
}

export function writeV8Number(value: number | bigint): Uint8Array {
  return typeof value === "bigint" ? writeBigint(value) : writeDouble(value);
}

function writeDouble(value: number): Uint8Array {
  const data = new Uint8Array(11);
  data.set([versionTag, version, doubleTag]);
  const view = new DataView(data.buffer);
  // The other bits of NaN differ between runtimes.
  if (Number.isNaN(value)) view.setBigUint64(3, 0x7ff8_0000_0000_0000n, true);
  else view.setFloat64(3, value, true);
  return data;
}

function writeBigint(value: bigint): Uint8Array {
  const digits: number[] = [];
  for (let left = value < 0n ? -value : value; left > 0n; left >>= 64n) {
    for (let shift = 0n; shift < 64n; shift += 8n) digits.push(Number((left >> shift) & 0xffn));
  }
  const field: number[] = [];
  let left = digits.length * 2 + (value < 0n ? 1 : 0);
  for (; left >= 0x80; left >>>= 7) field.push((left & 0x7f) | 0x80);
  return Uint8Array.from([versionTag, version, bigintTag, ...field, left, ...digits]);
}
