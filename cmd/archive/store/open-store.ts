/** Opens the store that a user has named. */

import { UsageError } from "../../../node/process/exit.ts";
import { hasArchiveKey } from "../../../node/process/private-file.ts";
import { DirectoryStore } from "./directory-store.ts";
import type { ObjectStore } from "./object-store.ts";
import { s3SettingsOf } from "./s3-settings.ts";
import { S3Store } from "./s3-store.ts";

export interface StoreOptions {
  /** For a command that reads for a long time: after its first success, it waits minutes for a store that is down, and says so. */
  readonly waitsThroughOutage?: boolean;
}

export function openStore(location: string, options: StoreOptions = {}): ObjectStore {
  if (hasArchiveKey(location))
    throw new UsageError(
      "the location is a key; name the archive there, and a file with the key in --key-file",
    );
  if (location.startsWith("s3://"))
    return new S3Store(s3SettingsOf(location, process.env), options);
  // The message does not repeat the location, because an address may contain a password.
  if (location === "" || /^(?:s3:|[\w+]+:\/\/)/i.test(location)) {
    throw new UsageError(
      "an archive is a directory or s3://BUCKET/PREFIX; name another S3 server in AWS_ENDPOINT_URL",
    );
  }
  return new DirectoryStore(location);
}
