/**
 * Signs, sends and retries the requests to an S3 server.
 *
 * kv needs seven kinds of request and the text of a few XML elements. The client of AWS is larger, and starts more slowly.
 */

import { Buffer } from "node:buffer";
import { createHash, getFips } from "node:crypto";
import { setTimeout as sleep } from "node:timers/promises";
import { AwsV4Signer } from "aws4fetch";
import { textOf } from "../../../client/values/bytes.ts";
import { printStderr } from "../../../node/process/output.ts";
import { accessOf, type S3Access } from "./s3-access.ts";
import {
  concernsCredentials,
  errorOfForeignResponse,
  errorOfRejection,
  errorOfSilence,
  StoreOutage,
} from "./s3-failures.ts";
import { exchange, type HttpResponse } from "./s3-http.ts";
import type { S3Keys, S3Settings } from "./s3-settings.ts";

export interface S3Request {
  readonly method: "GET" | "PUT" | "POST" | "DELETE";
  /** The name of an object below the prefix. Default: the request concerns the bucket. */
  readonly name?: string;
  readonly query?: Readonly<Record<string, string>>;
  readonly headers?: Readonly<Record<string, string>>;
  readonly body?: Uint8Array | string;
  /** Error codes that are results. */
  readonly expected?: readonly string[];
  /** A success without the end of this XML element is truncated, or comes from another kind of server. */
  readonly element?: string;
  /** How long the server may send nothing. */
  readonly silenceMs?: number;
}

export interface S3Response extends HttpResponse {
  /** The code of an error, such as `NoSuchKey`. Null after a success. */
  readonly code: string | null;
}

export interface S3Options {
  /** After the first success, a request is retried for `outageMsMax`, unless the user has set a number of attempts. */
  readonly waitsThroughOutage?: boolean;
  /** Gets the lines for the user. Default: standard error. */
  readonly say?: (text: string) => void;
  readonly clock?: { nowMs(): number; sleep(ms: number): Promise<void> };
}

const attemptsByDefault = 5;
const silenceMsByDefault = 15_000;
const outageMsMax = 10 * 60_000;
const [backoffMsFirst, backoffMsMax] = [200, 20_000];

export class S3Requests {
  readonly #settings: S3Settings;
  readonly #options: Required<S3Options>;
  readonly #signingKeys = new Map<string, ArrayBuffer>();
  #access: Promise<S3Access> | null = null;
  #hasSucceeded = false;
  /** The requests that wait for the end of an outage. The user gets one line for all. */
  readonly #waiting = new Set<S3Request>();

  constructor(settings: S3Settings, options: S3Options = {}) {
    this.#settings = settings;
    this.#options = {
      waitsThroughOutage: false,
      say: (text) => printStderr(`kv: ${text}`),
      clock: { nowMs: () => performance.now(), sleep },
      ...options,
    };
  }

  /** Rejects with a `StoreError`, or with a `UsageError` if the credentials are missing or a profile is wrong. */
  async send(request: S3Request): Promise<S3Response> {
    const { clock, say } = this.#options;
    const beganMs = clock.nowMs();
    try {
      for (let attempt = 1; ; attempt++) {
        try {
          const response = await this.#attempt(request);
          this.#hasSucceeded = true;
          if (this.#waiting.has(request) && this.#waiting.size === 1) say("the store works again");
          return response;
        } catch (error) {
          if (!(error instanceof StoreOutage)) throw error;
          if (attempt >= (this.#settings.attemptsMax ?? attemptsByDefault)) {
            if (!this.#mayWait || clock.nowMs() - beganMs >= outageMsMax) throw error;
            if (this.#waiting.size === 0)
              say(`waiting up to ${outageMsMax / 60_000} minutes for the store: ${error.message}`);
            this.#waiting.add(request);
          }
        }
        const backoffMs = Math.min(backoffMsMax, backoffMsFirst * 2 ** (attempt - 1));
        await clock.sleep(Math.random() * backoffMs);
      }
    } finally {
      this.#waiting.delete(request);
    }
  }

  /** A store that has never responded is more likely a wrong setting than an outage. */
  get #mayWait(): boolean {
    const { attemptsMax } = this.#settings;
    return this.#options.waitsThroughOutage && this.#hasSucceeded && attemptsMax === null;
  }

  async #attempt(request: S3Request): Promise<S3Response> {
    const { location } = this.#settings;
    this.#access ??= accessOf(this.#settings, (text) => this.#options.say(`warning: ${text}`));
    const access = await this.#access;
    const { credentials } = access;
    const keys = await credentials.current();
    let response = await this.#sendSigned(request, access, keys);
    if (concernsCredentials(response.code ?? "") && (await credentials.renew(keys)))
      response = await this.#sendSigned(request, access, await credentials.current());
    const { bytes, code, status } = response;
    if (code === null) {
      if (request.element === undefined || textOf(bytes).includes(`</${request.element}>`))
        return response;
      throw errorOfForeignResponse(location);
    }
    if (request.expected?.includes(code) === true) return response;
    const isWrite = request.method === "PUT" || request.method === "POST";
    throw errorOfRejection({ location, status, code, isWrite, source: credentials.source });
  }

  async #sendSigned(request: S3Request, access: S3Access, keys: S3Keys): Promise<S3Response> {
    const { method, name, query = {}, body: given = "", silenceMs = silenceMsByDefault } = request;
    const { agent, bucketUrl, region } = access;
    const { location, prefix } = this.#settings;
    const path = name === undefined ? "" : (prefix + name).split("/").map(escaped).join("/");
    const search = Object.entries(query).map(([key, value]) => `${key}=${escaped(value)}`);
    const url = `${bucketUrl}/${path}${search.length === 0 ? "" : "?"}${search.join("&")}`;
    const body = typeof given === "string" ? Buffer.from(given) : given;
    const signer = new AwsV4Signer({
      accessKeyId: keys.accessKeyId,
      secretAccessKey: keys.secretAccessKey,
      sessionToken: keys.sessionToken ?? "",
      region,
      method,
      url,
      headers: { ...request.headers, ...checksumsOf(method, body), "User-Agent": "kv" },
      service: "s3",
      cache: this.#signingKeys,
    });
    const headers = Object.fromEntries((await signer.sign()).headers);
    // The cache gets an entry for each day and each secret key.
    if (this.#signingKeys.size > 8) this.#signingKeys.clear();
    const response = await exchange({
      method,
      url,
      headers,
      body,
      agent: agent(),
      silenceMs,
    }).catch((error: unknown) => {
      throw errorOfSilence(location, new URL(bucketUrl).host, error);
    });
    const { bytes, status } = response;
    // The completion of an upload can fail after it has sent the status 200.
    const hasFailed = status >= 300 || (method === "POST" && textOf(bytes).includes("<Error"));
    const code = hasFailed
      ? (/<Code>([A-Za-z0-9.]{1,64})</.exec(textOf(bytes))?.[1] ?? "Error")
      : null;
    return { ...response, code };
  }
}

/** A bucket with Object Lock demands `Content-MD5`. A runtime in FIPS mode has no MD5. */
function checksumsOf(method: string, body: Uint8Array): Record<string, string> {
  const hash = (algorithm: string) => createHash(algorithm).update(body);
  return {
    "X-Amz-Content-Sha256": hash("sha256").digest("hex"),
    ...(method === "PUT" && !getFips() && { "Content-MD5": hash("md5").digest("base64") }),
  };
}

/** The encoding that signatures use (RFC 3986). */
const escaped = (text: string): string =>
  encodeURIComponent(text).replaceAll(
    /[!'()*]/g,
    (each) => `%${each.charCodeAt(0).toString(16).toUpperCase()}`,
  );
