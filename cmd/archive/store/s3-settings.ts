/** Reads an `s3://` address and the variables `AWS_…`. No error repeats a value, because it may be a secret. */

import type { Environment } from "../../../node/config/flag.ts";
import { UsageError } from "../../../node/process/exit.ts";

export interface S3Settings {
  readonly location: string;
  /** The address of the bucket, without a slash at its end. */
  readonly bucketUrl: string;
  /** Empty, or with a slash at its end. */
  readonly prefix: string;
  readonly attemptsMax: number;
  readonly signing: {
    readonly region: string;
    readonly accessKeyId: string;
    readonly secretAccessKey: string;
    readonly sessionToken?: string;
  };
}

export function s3SettingsOf(location: string, environment: Environment): S3Settings {
  const [bucket = "", ...path] = location.slice("s3://".length).replace(/\/+$/, "").split("/");
  if (
    !/^[a-z0-9][\w.-]{1,254}$/i.test(bucket) ||
    path.some((part) => /^\.{0,2}$|[?@\p{C}]/u.test(part))
  ) {
    throw new UsageError(
      "the archive is not s3://BUCKET/PREFIX; it has no user, port, query or empty segment, and its settings are the variables AWS_…",
    );
  }
  // A file with Windows line ends leaves a carriage return in each variable.
  const variable = (name: string, form = /^[ -~]+$/): string | undefined => {
    const value = environment[name]?.trim() || undefined;
    if (value === undefined || form.test(value)) return value;
    throw new UsageError(`${name} has a character or a value that it cannot have; correct it`);
  };
  const accessKeyId = variable("AWS_ACCESS_KEY_ID");
  const secretAccessKey = variable("AWS_SECRET_ACCESS_KEY");
  if (accessKeyId === undefined || secretAccessKey === undefined) {
    throw new UsageError(
      "set AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY; for a profile or a role, aws configure export-credentials --format env prints them",
    );
  }
  const sessionToken = variable("AWS_SESSION_TOKEN");
  const region =
    variable("AWS_REGION", /^[\w-]+$/) ?? variable("AWS_DEFAULT_REGION", /^[\w-]+$/) ?? "us-east-1";
  const endpoint = variable("AWS_ENDPOINT_URL_S3") ?? variable("AWS_ENDPOINT_URL");
  return {
    location: ["s3:/", bucket, ...path].join("/"),
    bucketUrl: endpoint === undefined ? urlAtAmazon(bucket, region) : urlAt(endpoint, bucket),
    prefix: path.map((part) => `${part}/`).join(""),
    attemptsMax: Number(variable("AWS_MAX_ATTEMPTS", /^[1-9]\d?$/) ?? 5),
    signing: {
      region,
      accessKeyId,
      secretAccessKey,
      ...(sessionToken !== undefined && { sessionToken }),
    },
  };
}

/** Amazon's certificates do not cover the name of a bucket with a dot. */
function urlAtAmazon(bucket: string, region: string): string {
  const host = `s3.${region}.amazonaws.com${region.startsWith("cn-") ? ".cn" : ""}`;
  return /^[a-z0-9-]+$/.test(bucket) ? `https://${bucket}.${host}` : `https://${host}/${bucket}`;
}

function urlAt(endpoint: string, bucket: string): string {
  if (/^https?:\/\/[^@?#]+$/.test(endpoint) && URL.canParse(endpoint))
    return `${endpoint.replace(/\/+$/, "")}/${bucket}`;
  throw new UsageError(
    "AWS_ENDPOINT_URL is not an address such as https://HOST:PORT, without a user and a query",
  );
}
