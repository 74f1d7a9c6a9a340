/** A key of `age`, through the package of its authors. Only commands with a key load this file. */

import { createHash } from "node:crypto";
import { Decrypter, Encrypter, generateX25519Identity, identityToRecipient } from "age-encryption";
import { StartError } from "../../../node/process/exit.ts";
import type { Parts } from "../store/object-store.ts";
import { hasAgeHeader, Undecryptable, type ArchiveKey } from "./archive-key.ts";

/** Every version of the program `age` reads this kind of key. */
export const newIdentity = (): Promise<string> => generateX25519Identity();

/** Null if `identity` is no key. The errors of the package are dropped, because they may quote it. */
export async function ageKeyOf(identity: string): Promise<ArchiveKey | null> {
  const [encrypter, decrypter] = [new Encrypter(), new Decrypter()];
  try {
    decrypter.addIdentity(identity);
    encrypter.addRecipient(await identityToRecipient(identity));
  } catch {
    return null;
  }
  return {
    fingerprint: createHash("sha256")
      .update(`kv-archive key ${identity}`)
      .digest("hex")
      .slice(0, 32),
    async encrypt({ bytes, parts }) {
      const stream = await encrypter.encrypt(streamOf(parts));
      return { bytes: stream.size(bytes), parts: stream };
    },
    async decrypt(parts) {
      const stream = await decrypter
        .decrypt(streamOf(withHeader(parts)))
        .catch((error: unknown) => {
          if (error instanceof StartError) throw error;
          return null;
        });
      return stream && checked(stream);
    },
  };
}

/** The package would keep a whole file in memory while it looks for the end of a header. */
async function* withHeader(parts: Parts): AsyncGenerator<Uint8Array> {
  let isFirst = true;
  for await (const part of parts) {
    if (isFirst && !hasAgeHeader(part)) throw new Undecryptable();
    isFirst = false;
    yield part;
  }
}

async function* checked(parts: Parts): AsyncGenerator<Uint8Array> {
  try {
    yield* parts;
  } catch (error) {
    throw error instanceof StartError ? error : new Undecryptable();
  }
}

/** Each stream of the package may hold one piece and its results, so small pieces keep the memory low. */
const pieceBytes = 1 << 18;

function streamOf(parts: Parts): ReadableStream<Uint8Array> {
  const pieces = (async function* () {
    for await (const part of parts) {
      for (let at = 0; at < part.length; at += pieceBytes) yield part.subarray(at, at + pieceBytes);
    }
  })();
  return new ReadableStream({
    async pull(controller) {
      const next = await pieces.next();
      if (next.done === true) controller.close();
      else controller.enqueue(next.value);
    },
  });
}
