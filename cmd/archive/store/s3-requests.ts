/** Signs, sends and retries the requests to an S3 server. */

import { createHash } from "node:crypto";
import { setTimeout as sleep } from "node:timers/promises";
import { AwsV4Signer } from "aws4fetch";
import { textOf } from "../../../client/values/bytes.ts";
import { exitCodes } from "../../../node/process/exit.ts";
import { objectPartBytes, StoreError, StoreRefusal } from "./object-store.ts";
import type { S3Settings } from "./s3-settings.ts";

export interface S3Request {
  readonly method: "GET" | "PUT" | "POST" | "DELETE";
  /** The name of an object below the prefix. Default: the request concerns the bucket. */
  readonly name?: string;
  readonly query?: Readonly<Record<string, string>>;
  readonly headers?: Readonly<Record<string, string>>;
  readonly body?: Uint8Array | string;
  /** Error codes that are results. */
  readonly expected?: readonly string[];
}

export interface S3Response {
  readonly status: number;
  /** The code of an error, such as `NoSuchKey`. Null after a success. */
  readonly code: string | null;
  readonly headers: Headers;
  readonly bytes: Uint8Array;
}

/** A request may take this time, and the time of its bytes at the slowest rate. */
const requestMs = 15_000;
const bytesPerMsMin = 50;
const [backoffMsFirst, backoffMsMax] = [200, 20_000];

const passingCodes = ["RequestTimeout", "SlowDown", "InternalError", "ConditionalRequestConflict"];
const passingStatuses = [408, 429, 500, 502, 503, 504];

const advice: readonly (readonly [codes: RegExp, remedy: string])[] = [
  [/AccessKeyId|Signature/, "check AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY"],
  [/Token/, "start again with a valid AWS_SESSION_TOKEN"],
  [
    /AccessDenied|403/,
    "the credentials need the rights to list, get, put and delete objects there",
  ],
  [/NoSuchBucket/, "create the bucket"],
  [/Redirect|AuthorizationHeader|30\d/, "set AWS_REGION to the region of the bucket"],
  [/Skewed/, "correct the clock of this machine"],
  [/Quota|Full|507/, "the store is full; give it more space"],
  [/NotImplemented|501/, "an archive needs a server that supports If-None-Match"],
];

export class S3Requests {
  readonly #settings: S3Settings;
  readonly #signingKeys = new Map<string, ArrayBuffer>();

  constructor(settings: S3Settings) {
    this.#settings = settings;
  }

  /** Rejects with a `StoreError`. It has only the code of the server's error, because its text can repeat credentials. */
  async send(request: S3Request): Promise<S3Response> {
    const { attemptsMax, bucketUrl, location } = this.#settings;
    for (let attempt = 1; ; attempt++) {
      const response = await this.#sendOnce(request).catch(reasonOfSilence);
      const isLast = attempt === attemptsMax;
      if (typeof response === "string") {
        const text = `${location}: ${new URL(bucketUrl).host} does not respond (${response}); check the server and AWS_ENDPOINT_URL`;
        if (isLast) throw new StoreError(text, exitCodes.unreachable);
      } else {
        const { code, status } = response;
        if (code === null || request.expected?.includes(code) === true) return response;
        const remedy =
          advice.find(([codes]) => codes.test(`${code} ${status}`))?.[1] ??
          "check the server, and its free space";
        const text = `${location}: the store responds with ${status} ${code}; ${remedy}`;
        if (code === "AccessDenied") throw new StoreRefusal(text);
        if (isLast || !(passingCodes.includes(code) || passingStatuses.includes(status)))
          throw new StoreError(text);
      }
      await sleep(Math.random() * Math.min(backoffMsMax, backoffMsFirst * 2 ** (attempt - 1)));
    }
  }

  async #sendOnce({ method, name, query = {}, headers, body }: S3Request): Promise<S3Response> {
    const { bucketUrl, prefix, signing } = this.#settings;
    const path = name === undefined ? "" : (prefix + name).split("/").map(escaped).join("/");
    const search = Object.entries(query).map(([key, value]) => `${key}=${escaped(value)}`);
    const url = `${bucketUrl}/${path}${search.length === 0 ? "" : "?"}${search.join("&")}`;
    const hash = createHash("sha256")
      .update(body ?? "")
      .digest("hex");
    const unsigned = { method, url, headers: { ...headers, "X-Amz-Content-Sha256": hash } };
    const signer = new AwsV4Signer({
      ...signing,
      ...unsigned,
      service: "s3",
      cache: this.#signingKeys,
    });
    // The completion of an upload may take as long as a part.
    const bytesMax = method === "PUT" || name === undefined ? (body?.length ?? 0) : objectPartBytes;
    const response = await fetch(url, {
      method,
      headers: (await signer.sign()).headers,
      ...(body !== undefined && { body: body as Uint8Array<ArrayBuffer> | string }),
      redirect: "manual",
      signal: AbortSignal.timeout(requestMs + Math.ceil(bytesMax / bytesPerMsMin)),
    });
    const bytes = new Uint8Array(await response.arrayBuffer());
    // The completion of an upload can fail after it has sent the status 200.
    const hasFailed = !response.ok || (method === "POST" && textOf(bytes).includes("<Error"));
    const code = hasFailed
      ? (/<Code>([A-Za-z0-9.]{1,64})</.exec(textOf(bytes))?.[1] ?? "Error")
      : null;
    return { status: response.status, code, headers: response.headers, bytes };
  }
}

/** The encoding that signatures use (RFC 3986). */
const escaped = (text: string): string =>
  encodeURIComponent(text).replaceAll(
    /[!'()*]/g,
    (each) => `%${each.charCodeAt(0).toString(16).toUpperCase()}`,
  );

function reasonOfSilence(error: unknown): string {
  const { code, cause, name } = error as {
    code?: unknown;
    cause?: { code?: unknown };
    name?: unknown;
  };
  return [code, cause?.code, name].find((each) => typeof each === "string") ?? "unknown error";
}
