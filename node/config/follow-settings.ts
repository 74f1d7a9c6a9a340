/** The flags of a standby. */

import { rateBytesMax, rateBytesMin } from "../../server/store/standby.ts";
import { UsageError } from "../process/exit.ts";
import type { Setting } from "./node-config.ts";

export const followFlags = {
  follow: {
    usage: "--follow <LIST>",
    help: "Follow another cluster as a standby: HTTP addresses of its nodes, separated by commas",
  },
  "follow-rate": {
    usage: "--follow-rate <BYTES>",
    help: "Maximum bytes per second from the followed cluster, such as 10MB (default: no limit)",
  },
  discard: {
    usage: "--discard <CLUSTER>",
    help: "With --follow: delete the data that this node has of the cluster with this id",
  },
} as const;

/**
 * Returns the id of the cluster whose data is deleted. Without `--follow`, the node would serve that data instead of
 * deleting it, so this is an error.
 */
export function discardedCluster(discard: Setting | null, follow: Setting | null): string | null {
  if (discard === null) return null;
  if (follow === null) throw new UsageError(`${discard.from} needs --follow too`);
  return parseClusterId(discard);
}

/** Reads the id of a cluster, 32 hex digits. */
function parseClusterId({ text, from }: Setting): string {
  if (/^[0-9a-f]{32}$/.test(text)) return text;
  throw new UsageError(`${from}: "${text}" is not the id of a cluster, which has 32 hex digits`);
}

const units = { "": 1, kb: 1e3, mb: 1e6, gb: 1e9 } as const;

/** Reads a number of bytes such as `10MB`. */
export function parseRate({ text, from }: Setting): number {
  const [, digits = "", unit = ""] = /^(\d{1,12})\s*([kmg]?b?)$/i.exec(text) ?? [];
  const factor = units[unit.toLowerCase() as keyof typeof units] ?? 0;
  const bytes = Number(digits) * factor;
  if (digits !== "" && bytes >= rateBytesMin && bytes <= rateBytesMax) return bytes;
  throw new UsageError(`${from}: "${text}" is not a rate from 64 KiB to 1000 GB, such as 10MB`);
}
