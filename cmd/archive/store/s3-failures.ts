/** Decides what a failed request to an S3 server means: whether a retry can help, and what the user can do. */

import { exitCodes } from "../../../node/process/exit.ts";
import { StoreError, StoreRefusal } from "./object-store.ts";

/** A failure that usually ends by itself, so the request is retried. */
export class StoreOutage extends StoreError {}

interface Rejection {
  readonly location: string;
  readonly status: number;
  /** Only the code of the server's error is shown, because its text can repeat credentials. */
  readonly code: string;
  readonly isWrite: boolean;
  /** Where the credentials come from. Null for keys in variables. */
  readonly source: string | null;
}

type Rule = readonly [form: RegExp, kind: typeof StoreError, remedy: string];

const checkServer = "check the server, and its free space";

/** The first rule that fits decides. Codes come before statuses, because 400 and 403 have many causes. */
function rulesFor({ isWrite, source }: Rejection): readonly Rule[] {
  const rights =
    "the credentials need the rights to list, get, put and delete objects there" +
    (isWrite ? "; if the bucket demands encryption, set KV_S3_SSE" : "");
  const renewal = `renew the credentials of ${source}; a running archiver reads them again`;
  const restart =
    "start again with a valid AWS_SESSION_TOKEN, or with a profile or a role, whose credentials are renewed without a restart";
  return [
    [/^(?:RequestTimeout|SlowDown|InternalError|BadDigest) /, StoreOutage, checkServer],
    [/^(?:ConditionalRequestConflict|OperationAborted) |Throttl/, StoreOutage, checkServer],
    [/Skewed/, StoreError, "correct the clock of this machine"],
    source === null
      ? [/AccessKeyId|Signature/, StoreRefusal, "check AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY"]
      : [/AccessKeyId|Signature/, StoreRefusal, `check the credentials of ${source}`],
    source === null ? [/Token/, StoreRefusal, restart] : [/Token/, StoreError, renewal],
    [/Quota|Full| 507$/, StoreError, "the store is full; give it more space"],
    [/NoSuchBucket/, StoreRefusal, "create the bucket"],
    [/ 307$/, StoreOutage, "a new bucket can take hours to get its address; try again later"],
    [/AuthorizationHeader| 30\d$/, StoreRefusal, "set AWS_REGION to the region of the bucket"],
    [/ (?:408|429|500|502|503|504)$/, StoreOutage, checkServer],
    [
      /KMS|Encryption/i,
      StoreRefusal,
      "check KV_S3_SSE and KV_S3_SSE_KMS_KEY_ID, and the rights kms:GenerateDataKey and kms:Decrypt",
    ],
    [
      /NotImplemented| 501$/,
      StoreRefusal,
      "an archive needs a server that supports If-None-Match, and the encryption in KV_S3_SSE if that is set",
    ],
    [/AccessDenied| 40[13]$/, StoreRefusal, rights],
    [
      /^Invalid(?:Argument|Request|BucketName) | 405$/,
      StoreRefusal,
      "check the name and the rules of the bucket, AWS_ENDPOINT_URL and KV_S3_SSE",
    ],
  ];
}

export function errorOfRejection(rejection: Rejection): StoreError {
  const { code, location, status } = rejection;
  const rule = rulesFor(rejection).find(([form]) => form.test(`${code} ${status}`));
  const [, Kind = StoreError, remedy = checkServer] = rule ?? [];
  return new Kind(`${location}: the store responds with ${status} ${code}; ${remedy}`);
}

/** Whether other credentials could change the response. */
export const concernsCredentials = (code: string): boolean =>
  /AccessKeyId|Signature|Token|AccessDenied/.test(code);

/** `error` is the error of the runtime. */
export function errorOfSilence(location: string, host: string, error: unknown): StoreError {
  const { code, name } = error as { code?: unknown; name?: unknown };
  const reason = [code, name].find((each) => typeof each === "string") ?? "unknown error";
  const text = /CERT|UNABLE_TO_VERIFY/.test(reason)
    ? `the certificate of ${host} is not trusted (${reason}); check its names and its time, and name a private CA in AWS_CA_BUNDLE`
    : `${host} does not respond (${reason}); check the server and AWS_ENDPOINT_URL`;
  return new StoreOutage(`${location}: ${text}`, exitCodes.unreachable);
}

export const errorOfForeignResponse = (location: string): StoreError =>
  new StoreOutage(`${location}: the response is not one of S3; check AWS_ENDPOINT_URL`);
