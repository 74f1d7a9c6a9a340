/** Finds the address of a bucket and the credentials for it. The packages of AWS are loaded only if they are needed. */

import type { Agent } from "node:http";
import { UsageError } from "../../../node/process/exit.ts";
import { agentFor } from "./s3-http.ts";
import { placeWithProfile, type S3Keys, type S3Place, type S3Settings } from "./s3-settings.ts";

export interface S3Credentials {
  /** Where the credentials come from, such as "the profile backup". Null for keys in variables, which never change. */
  readonly source: string | null;
  /** Rejects with a `StoreError`, or with a `UsageError` if no source has ever had credentials. */
  current(): Promise<S3Keys>;
  /** Reads the source again, because the store has rejected these keys. Resolves to whether there are other keys now. */
  renew(rejected: S3Keys): Promise<boolean>;
}

export interface S3Access {
  /** The address of the bucket, without a slash at its end. */
  readonly bucketUrl: string;
  readonly region: string;
  readonly agent: () => Agent;
  readonly credentials: S3Credentials;
}

const defaultRegion = "us-east-1";

export async function accessOf(
  settings: S3Settings,
  warn: (text: string) => void,
): Promise<S3Access> {
  const { bucket, caFile, keys, location } = settings;
  const reach = async (place: S3Place) => {
    const bucketUrl = await bucketUrlOf(bucket, place);
    const agent = await agentFor(bucketUrl, caFile, warn);
    return { bucketUrl, agent, region: place.region ?? defaultRegion };
  };
  // With keys in the variables, no file is read: a profile for other work must not change the region or the server.
  if (keys !== null) {
    const credentials = {
      source: null,
      current: () => Promise.resolve(keys),
      renew: () => Promise.resolve(false),
    };
    return { ...(await reach(settings.place)), credentials };
  }
  const { ProvidedCredentials, readProfile } = await import("./s3-credentials.ts");
  const profile = await readProfile();
  const reached = await reach(placeWithProfile(settings.place, profile.settings));
  const httpsAgent = reached.bucketUrl.startsWith("https:")
    ? reached.agent
    : await agentFor("https:", caFile, warn);
  const { region } = reached;
  return {
    ...reached,
    credentials: new ProvidedCredentials({ location, profile, region, httpsAgent, warn }),
  };
}

export async function bucketUrlOf(bucket: string, place: S3Place): Promise<string> {
  const { endpoint, region = defaultRegion, usesDualStack, usesFips } = place;
  if (endpoint !== undefined) return `${endpoint}/${bucket}`;
  const { dnsSuffix, name } = (await import("@aws-sdk/core/client")).partition(region);
  if (usesFips && name === "aws-cn")
    throw new UsageError(`S3 has no FIPS endpoint in ${region}; unset AWS_USE_FIPS_ENDPOINT`);
  const host = `s3${usesFips ? "-fips" : ""}${usesDualStack ? ".dualstack" : ""}.${region}.${dnsSuffix}`;
  // Amazon's certificates do not cover the name of a bucket with a dot.
  return /^[a-z0-9-]+$/.test(bucket) ? `https://${bucket}.${host}` : `https://${host}/${bucket}`;
}
