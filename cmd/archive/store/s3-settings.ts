/** Reads an `s3://` address and its variables. No error repeats a value, because it may be a secret. */

import type { Environment } from "../../../node/config/flag.ts";
import { UsageError } from "../../../node/process/exit.ts";

export interface S3Keys {
  readonly accessKeyId: string;
  readonly secretAccessKey: string;
  readonly sessionToken?: string | undefined;
}

/** The settings that decide the address of a bucket. A profile can supply each one that the variables lack. */
export interface S3Place {
  readonly region: string | undefined;
  readonly endpoint: string | undefined;
  readonly usesFips: boolean | undefined;
  readonly usesDualStack: boolean | undefined;
}

export interface S3Settings {
  readonly location: string;
  readonly bucket: string;
  /** Empty, or with a slash at its end. */
  readonly prefix: string;
  readonly place: S3Place;
  /** Null if the user has set no number. */
  readonly attemptsMax: number | null;
  /** Null if the variables have no keys. A profile or a role supplies the credentials then. */
  readonly keys: S3Keys | null;
  /** The headers that ask the server to encrypt a new object. */
  readonly encryption: Readonly<Record<string, string>>;
  /** The file with the certificates of a private CA. */
  readonly caFile: string | undefined;
}

export const noCredentialsAdvice =
  "set AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY, name a profile in AWS_PROFILE, or give this machine or pod a role";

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
  const attempts = settingOf(environment, "AWS_MAX_ATTEMPTS", /^[1-9]\d?$/);
  return {
    location: ["s3:/", bucket, ...path].join("/"),
    bucket,
    prefix: path.map((part) => `${part}/`).join(""),
    keys: keysOf(environment),
    place: {
      region: regionOf(environment, "AWS_REGION") ?? regionOf(environment, "AWS_DEFAULT_REGION"),
      endpoint:
        endpointOf(environment, "AWS_ENDPOINT_URL_S3") ??
        endpointOf(environment, "AWS_ENDPOINT_URL"),
      usesFips: switchOf(environment, "AWS_USE_FIPS_ENDPOINT"),
      usesDualStack: switchOf(environment, "AWS_USE_DUALSTACK_ENDPOINT"),
    },
    attemptsMax: attempts === undefined ? null : Number(attempts),
    encryption: encryptionOf(environment),
    caFile: environment["AWS_CA_BUNDLE"]?.trim() || undefined,
  };
}

/** `profile` has the settings of a profile by their names in the file. */
export function placeWithProfile(place: S3Place, profile: Environment): S3Place {
  return {
    region: place.region ?? regionOf(profile, "region"),
    endpoint:
      place.endpoint ??
      endpointOf(profile, "s3.endpoint_url") ??
      endpointOf(profile, "endpoint_url"),
    usesFips: place.usesFips ?? switchOf(profile, "use_fips_endpoint"),
    usesDualStack: place.usesDualStack ?? switchOf(profile, "use_dualstack_endpoint"),
  };
}

function settingOf(values: Environment, name: string, form = /^[ -~]+$/): string | undefined {
  // A file with Windows line ends leaves a carriage return in each variable.
  const value = values[name]?.trim() || undefined;
  if (value === undefined || form.test(value)) return value;
  throw new UsageError(`${name} has a character or a value that it cannot have; correct it`);
}

const regionOf = (values: Environment, name: string) => settingOf(values, name, /^[\w-]+$/);

/** As in the tools of AWS, every value but `true` means no. */
function switchOf(values: Environment, name: string): boolean | undefined {
  const value = values[name]?.trim().toLowerCase();
  return value ? value === "true" : undefined;
}

function endpointOf(values: Environment, name: string): string | undefined {
  const endpoint = settingOf(values, name);
  if (endpoint === undefined || (/^https?:\/\/[^@?#]+$/.test(endpoint) && URL.canParse(endpoint)))
    return endpoint?.replace(/\/+$/, "");
  throw new UsageError(
    `${name} is not an address such as https://HOST:PORT, without a user and a query`,
  );
}

function keysOf(environment: Environment): S3Keys | null {
  const accessKeyId = settingOf(environment, "AWS_ACCESS_KEY_ID");
  const secretAccessKey = settingOf(environment, "AWS_SECRET_ACCESS_KEY");
  if (accessKeyId === undefined && secretAccessKey === undefined) return null;
  if (accessKeyId === undefined || secretAccessKey === undefined) {
    throw new UsageError(
      "set AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY; for a profile or a role, set neither",
    );
  }
  const sessionToken = settingOf(environment, "AWS_SESSION_TOKEN");
  return { accessKeyId, secretAccessKey, sessionToken };
}

function encryptionOf(environment: Environment): Record<string, string> {
  const key = settingOf(environment, "KV_S3_SSE_KMS_KEY_ID");
  const kind = settingOf(environment, "KV_S3_SSE") ?? (key === undefined ? undefined : "aws:kms");
  if (kind === undefined) return {};
  if (!["AES256", "aws:kms", "aws:kms:dsse"].includes(kind))
    throw new UsageError("KV_S3_SSE is no kind of encryption; use AES256, aws:kms or aws:kms:dsse");
  if (kind === "AES256" && key !== undefined)
    throw new UsageError("AES256 takes no KV_S3_SSE_KMS_KEY_ID; set KV_S3_SSE to aws:kms");
  return {
    "X-Amz-Server-Side-Encryption": kind,
    ...(key !== undefined && { "X-Amz-Server-Side-Encryption-Aws-Kms-Key-Id": key }),
  };
}
