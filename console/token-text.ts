/**
 * Makes the text of a token, in the form of `server/api/access/token-text.ts`. The node gets only its hash. So the page knows the
 * token even if the response is lost, which would otherwise lock out the owner of a first token.
 */

import { base64Of } from "../client/values/bytes.ts";

export interface TokenText {
  readonly id: string;
  readonly text: string;
  readonly sha256: string;
}

const randomBytes = (count: number): Uint8Array => crypto.getRandomValues(new Uint8Array(count));

const hexText = (numbers: Iterable<number>, digits: number): string =>
  Array.from(numbers, (number) => number.toString(16).padStart(digits, "0")).join("");

export function newToken(): TokenText {
  const id = hexText(randomBytes(6), 2);
  const secret = base64Of(randomBytes(32)).replaceAll("+", "-").replaceAll("/", "_");
  const text = `kv_${id}_${secret.replace("=", "")}`;
  return { id, text, sha256: sha256Hex(new TextEncoder().encode(text)) };
}

const primes = Array.from({ length: 310 }, (_, at) => at + 2).filter((number, _, all) =>
  all.every((factor) => factor >= number || number % factor !== 0),
);
const fractionBits = (root: number): number => Math.floor((root % 1) * 2 ** 32);
const rotated = (word: number, bits: number): number => (word >>> bits) | (word << (32 - bits));

/** FIPS 180-4, section 6.2. A page that came over plain HTTP from another machine has no `crypto.subtle`. */
export function sha256Hex(bytes: Uint8Array): string {
  const padded = new Uint8Array(64 * Math.ceil((bytes.length + 9) / 64));
  const message = new DataView(padded.buffer);
  padded.set([...bytes, 0x80]);
  message.setUint32(padded.length - 4, 8 * bytes.length);
  let hash = Uint32Array.from(primes.slice(0, 8), (prime) => fractionBits(Math.sqrt(prime)));
  for (let block = 0; block < padded.length; block += 64) {
    const schedule: number[] = [];
    const back = (count: number): number => schedule.at(-count) ?? 0;
    let state = hash;
    for (const [at, prime] of primes.entries()) {
      const [x, y] = [back(15), back(2)];
      const mixedX = rotated(x, 7) ^ rotated(x, 18) ^ (x >>> 3);
      const mixedY = rotated(y, 17) ^ rotated(y, 19) ^ (y >>> 10);
      const word =
        at < 16 ? message.getInt32(block + 4 * at) : (back(16) + mixedX + back(7) + mixedY) | 0;
      schedule.push(word);
      const [a = 0, b = 0, c = 0, d = 0, e = 0, f = 0, g = 0, h = 0] = state;
      const sumE = rotated(e, 6) ^ rotated(e, 11) ^ rotated(e, 25);
      const sumA = rotated(a, 2) ^ rotated(a, 13) ^ rotated(a, 22);
      const first = h + sumE + ((e & f) ^ (~e & g)) + fractionBits(Math.cbrt(prime)) + word;
      const second = sumA + ((a & b) ^ (a & c) ^ (b & c));
      state = Uint32Array.of(first + second, a, b, c, d + first, e, f, g);
    }
    hash = hash.map((word, at) => word + (state[at] ?? 0));
  }
  return hexText(hash, 8);
}
