/** An archive in a bucket of S3, or of a server with its interface. */

import { Buffer } from "node:buffer";
import { open, stat } from "node:fs/promises";
import { textOf } from "../../../client/values/bytes.ts";
import { assert } from "../../../server/base/assert.ts";
import { objectPartBytes, StoreError, type ObjectStore } from "./object-store.ts";
import { S3Requests } from "./s3-requests.ts";
import type { S3Settings } from "./s3-settings.ts";

/** The limit of S3 for one upload. */
const partsMax = 10_000;

export class S3Store implements ObjectStore {
  readonly location: string;
  readonly #prefix: string;
  readonly #requests: S3Requests;

  constructor(settings: S3Settings) {
    this.location = settings.location;
    this.#prefix = settings.prefix;
    this.#requests = new S3Requests(settings);
  }

  async create(name: string, body: Uint8Array): Promise<boolean> {
    const condition = { headers: { "If-None-Match": "*" }, expected: ["PreconditionFailed"] };
    return (await this.#requests.send({ method: "PUT", name, body, ...condition })).code === null;
  }

  async read(name: string): Promise<Uint8Array | null> {
    const { code, bytes } = await this.#requests.send({
      method: "GET",
      name,
      expected: ["NoSuchKey"],
    });
    return code === null ? bytes : null;
  }

  async readPart(name: string, offset: number, count: number): Promise<Uint8Array | null> {
    const headers = { Range: `bytes=${offset}-${offset + count - 1}` };
    const expected = ["NoSuchKey", "InvalidRange"];
    const { code, bytes } = await this.#requests.send({ method: "GET", name, headers, expected });
    return code === null ? bytes : code === "InvalidRange" ? new Uint8Array() : null;
  }

  async upload(name: string, path: string): Promise<void> {
    const { size } = await stat(path);
    if (size > objectPartBytes) return this.#uploadParts(name, partsOfFile(path, size));
    for await (const body of partsOfFile(path, size))
      await this.#requests.send({ method: "PUT", name, body });
  }

  async #uploadParts(name: string, parts: AsyncIterable<Uint8Array>): Promise<void> {
    const requests = this.#requests;
    const begun = await requests.send({ method: "POST", name, query: { uploads: "" } });
    const [uploadId] = xmlTexts(textOf(begun.bytes), "UploadId");
    if (uploadId === undefined) throw this.#foreign();
    try {
      const sent: string[] = [];
      for await (const body of parts) {
        const partNumber = String(sent.length + 1);
        const { headers } = await requests.send({
          method: "PUT",
          name,
          query: { partNumber, uploadId },
          body,
        });
        sent.push(
          `<Part><PartNumber>${partNumber}</PartNumber><ETag>${headers.get("etag")}</ETag></Part>`,
        );
      }
      const body = `<CompleteMultipartUpload>${sent.join("")}</CompleteMultipartUpload>`;
      await requests.send({ method: "POST", name, query: { uploadId }, body });
    } catch (error) {
      // The parts of an open upload take space.
      await requests.send({ method: "DELETE", name, query: { uploadId } }).catch(() => {});
      throw error;
    }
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
      const page = textOf((await this.#requests.send({ method: "GET", query })).bytes);
      if (!page.includes("</ListBucketResult>")) throw this.#foreign();
      for (const key of [...xmlTexts(page, "Key"), ...xmlTexts(page, "Prefix")])
        names.add(key.slice(prefix.length).replace(/\/$/, ""));
      const hasMore = xmlTexts(page, "IsTruncated")[0] === "true";
      const [next] = hasMore ? xmlTexts(page, "NextContinuationToken") : [];
      if (hasMore && (!next || next === token)) throw this.#foreign();
      token = next;
    } while (token !== undefined);
    names.delete("");
    return [...names].sort();
  }

  async remove(name: string): Promise<void> {
    await this.#requests.send({ method: "DELETE", name, expected: ["NoSuchKey"] });
  }

  #foreign(): StoreError {
    return new StoreError(
      `${this.location}: the response is not one of S3; check AWS_ENDPOINT_URL`,
    );
  }
}

/** All parts use one buffer. */
async function* partsOfFile(path: string, size: number): AsyncGenerator<Uint8Array> {
  const buffer = Buffer.allocUnsafe(
    Math.min(size, Math.max(objectPartBytes, Math.ceil(size / partsMax))),
  );
  const file = await open(path);
  try {
    for (let offset = 0; offset < size; offset += buffer.length) {
      const { bytesRead } = await file.read(buffer, 0, buffer.length, offset);
      assert(bytesRead === Math.min(buffer.length, size - offset), "a part is read whole");
      yield buffer.subarray(0, bytesRead);
    }
  } finally {
    await file.close();
  }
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
