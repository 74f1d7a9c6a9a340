/** An archive in a bucket of S3, or of a server with its interface. */

import { Buffer } from "node:buffer";
import { textOf } from "../../../client/values/bytes.ts";
import { assert } from "../../../server/base/assert.ts";
import {
  ColdObject,
  objectPartBytes,
  StoreError,
  type ObjectContent,
  type ObjectStore,
} from "./object-store.ts";
import { errorOfForeignResponse } from "./s3-failures.ts";
import { S3Requests, type S3Options, type S3Request } from "./s3-requests.ts";
import type { S3Settings } from "./s3-settings.ts";

/** The limit of S3 for one upload. */
const partsMax = 10_000;

/** A server may first fetch an object from slow disks, and may send nothing while it joins the parts of an upload. */
const [readSilenceMs, completionSilenceMs] = [60_000, 5 * 60_000];

const ifAbsent = { "If-None-Match": "*" };

export class S3Store implements ObjectStore {
  readonly location: string;
  readonly #prefix: string;
  readonly #encryption: S3Settings["encryption"];
  readonly #requests: S3Requests;

  constructor(settings: S3Settings, options?: S3Options) {
    this.location = settings.location;
    this.#prefix = settings.prefix;
    this.#encryption = settings.encryption;
    this.#requests = new S3Requests(settings, options);
  }

  async create(name: string, body: Uint8Array): Promise<boolean> {
    const headers = { ...ifAbsent, ...this.#encryption };
    const expected = ["PreconditionFailed"];
    const { code } = await this.#requests.send({ method: "PUT", name, body, headers, expected });
    return code === null;
  }

  read(name: string): Promise<Uint8Array | null> {
    return this.#get(name, {});
  }

  readPart(name: string, offset: number, count: number): Promise<Uint8Array | null> {
    return this.#get(name, { Range: `bytes=${offset}-${offset + count - 1}` });
  }

  async #get(name: string, headers: Record<string, string>): Promise<Uint8Array | null> {
    const { code, bytes } = await this.#requests.send({
      method: "GET",
      name,
      headers,
      expected: ["NoSuchKey", "InvalidRange", "InvalidObjectState"],
      silenceMs: readSilenceMs,
    });
    if (code === "InvalidObjectState") {
      const storageClass = /<StorageClass>(\w{1,64})</.exec(textOf(bytes))?.[1];
      throw new ColdObject(`${this.location}/${name}`, storageClass ?? "GLACIER or a similar one");
    }
    return code === null ? bytes : code === "InvalidRange" ? new Uint8Array() : null;
  }

  /** An object that exists stays as it is. The name of a base has the hash of its content. */
  async upload(name: string, content: ObjectContent): Promise<void> {
    if (content.bytes > objectPartBytes) return this.#uploadParts(name, content);
    for await (const body of evenParts(content)) await this.create(name, body);
  }

  async #uploadParts(name: string, content: ObjectContent): Promise<void> {
    const requests = this.#requests;
    const begun = await requests.send({
      method: "POST",
      name,
      query: { uploads: "" },
      headers: this.#encryption,
      element: "UploadId",
    });
    const [uploadId] = xmlTexts(textOf(begun.bytes), "UploadId");
    if (uploadId === undefined) throw errorOfForeignResponse(this.location);
    let isCompleted = false;
    try {
      const sent: string[] = [];
      for await (const body of evenParts(content)) {
        const partNumber = String(sent.length + 1);
        const query = { partNumber, uploadId };
        const { headers } = await requests.send({ method: "PUT", name, query, body });
        sent.push(
          `<Part><PartNumber>${partNumber}</PartNumber><ETag>${headers.etag}</ETag></Part>`,
        );
      }
      const body = `<CompleteMultipartUpload>${sent.join("")}</CompleteMultipartUpload>`;
      isCompleted = await this.#complete({ method: "POST", name, query: { uploadId }, body }).catch(
        async (error: unknown) => {
          // An attempt may have succeeded without a response. The next attempt then finds no upload.
          if (error instanceof StoreError && (await this.#hasSize(name, content.bytes)))
            return false;
          throw error;
        },
      );
    } finally {
      // The parts of an open upload take space.
      if (!isCompleted)
        await requests.send({ method: "DELETE", name, query: { uploadId } }).catch(() => {});
    }
  }

  /** Resolves to false if the object exists already. */
  async #complete(completion: S3Request): Promise<boolean> {
    const request = {
      ...completion,
      element: "CompleteMultipartUploadResult",
      silenceMs: completionSilenceMs,
    };
    const expected = ["PreconditionFailed", "NotImplemented"];
    const { code } = await this.#requests.send({ ...request, headers: ifAbsent, expected });
    // Some servers take the condition only in a PUT. A base needs it only for the policy of a bucket.
    if (code === "NotImplemented") await this.#requests.send(request);
    return code !== "PreconditionFailed";
  }

  async #hasSize(name: string, size: number): Promise<boolean> {
    return (await this.readPart(name, size - 1, 2).catch(() => null))?.length === 1;
  }

  async list(folder: string): Promise<string[]> {
    const prefix = `${this.#prefix}${folder}/`;
    const names = new Set<string>();
    let token: string | undefined;
    do {
      const query = {
        "list-type": "2",
        prefix,
        delimiter: "/",
        ...(token && { "continuation-token": token }),
      };
      const element = "ListBucketResult";
      const page = textOf((await this.#requests.send({ method: "GET", query, element })).bytes);
      for (const key of [...xmlTexts(page, "Key"), ...xmlTexts(page, "Prefix")])
        names.add(key.slice(prefix.length).replace(/\/$/, ""));
      const hasMore = xmlTexts(page, "IsTruncated")[0] === "true";
      const [next] = hasMore ? xmlTexts(page, "NextContinuationToken") : [];
      if (hasMore && (!next || next === token)) throw errorOfForeignResponse(this.location);
      token = next;
    } while (token !== undefined);
    names.delete("");
    return [...names].sort();
  }

  async remove(name: string): Promise<void> {
    await this.#requests.send({ method: "DELETE", name, expected: ["NoSuchKey"] });
  }
}

/** Parts of the size that S3 needs. All of them use one buffer. */
async function* evenParts({ bytes, parts }: ObjectContent): AsyncGenerator<Uint8Array> {
  const buffer = Buffer.allocUnsafe(
    Math.min(bytes, Math.max(objectPartBytes, Math.ceil(bytes / partsMax))),
  );
  let [filled, total] = [0, 0];
  for await (let part of parts) {
    total += part.length;
    assert(total <= bytes, "the content has at most its size");
    while (filled + part.length > buffer.length) {
      const room = buffer.length - filled;
      buffer.set(part.subarray(0, room), filled);
      yield buffer;
      [filled, part] = [0, part.subarray(room)];
    }
    buffer.set(part, filled);
    filled += part.length;
  }
  assert(total === bytes, "the content is read whole");
  yield buffer.subarray(0, filled);
}

const entities: Readonly<Record<string, string>> = {
  amp: "&",
  lt: "<",
  gt: ">",
  quot: '"',
  apos: "'",
};
const entityForm = /&(?:(amp|lt|gt|quot|apos)|#(\d{1,6}|x[\da-fA-F]{1,5}));/g;

/** The text of each element with this name. The responses of S3 have no comments and no CDATA. */
export const xmlTexts = (xml: string, name: string): string[] =>
  Array.from(xml.matchAll(new RegExp(`<${name}>([^<]*)</${name}>`, "g")), ([, text = ""]) =>
    text.replaceAll(
      entityForm,
      (_, named: string | undefined, number: string) =>
        entities[named ?? ""] ?? String.fromCodePoint(Number(`0${number}`)),
    ),
  );
