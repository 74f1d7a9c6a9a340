/** Parsers for the flags of a standby. */

import { keyspaceNameForm } from "../../server/state/catalog/catalog.ts";
import { rateBytesMax, rateBytesMin } from "../../server/store/standby.ts";
import { UsageError } from "../process/exit.ts";
import { parseBytes } from "../../server/store/format/byte-size.ts";
import type { Setting } from "./flag.ts";

/** Reads the id of a cluster, 32 hex digits. */
export function parseClusterId({ text, from }: Setting): string {
  if (/^[0-9a-f]{32}$/.test(text)) return text;
  throw new UsageError(`${from}: "${text}" is not the id of a cluster, which has 32 hex digits`);
}

/** Reads names that are separated by commas. `names` is null for `*`, which means all keyspaces. */
export function parseFollowedKeyspaces({ text, from }: Setting) {
  const names = text === "*" ? null : text.split(",").map((name) => name.trim());
  const wrong = names?.find((name) => !keyspaceNameForm.test(name));
  if (wrong === undefined) return { from, names };
  throw new UsageError(
    `${from}: "${wrong}" is not the name of a keyspace; use names such as mail,shop, or '*' for all`,
  );
}

/** Reads a number of bytes such as `10MB`. */
export function parseRate({ text, from }: Setting): number {
  const bytes = parseBytes(text) ?? 0;
  if (bytes >= rateBytesMin && bytes <= rateBytesMax) return bytes;
  throw new UsageError(`${from}: "${text}" is not a rate from 65536 bytes to 1000GB, such as 10MB`);
}
