/**
 * What `5eab9d2.tgz` holds: the data directories of three nodes and a backup, made by the released
 * version 5eab9d2. `5eab9d2.json` has the values; this file adds the rows' other fields.
 */

import stored from "./5eab9d2.json" with { type: "json" };

export { stored };

/** One row of `GET /v1/kv`. */
export interface ListedRow {
  readonly key: string;
  readonly value?: string;
  readonly valueBase64?: string;
  readonly contentType?: string;
  readonly revision: number;
  readonly createRevision: number;
  readonly lease?: number;
  readonly ttlMs?: number;
}

/** The log index that the backup holds all writes up to. */
export const backupRevision = 313;

/** The content type that curl gives to a body that was typed on the command line. */
const typed = { contentType: "application/x-www-form-urlencoded" };

/** Of the rows that are not `user/001` to `user/299`. */
const fields: Record<string, Pick<ListedRow, "revision" | "contentType" | "lease">> = {
  "unicode/é漢 %": { revision: 302, contentType: "application/json" },
  large: { revision: 303, ...typed },
  binary: { revision: 304, ...typed },
  empty: { revision: 305, ...typed },
  visits: { revision: 306 },
  once: { revision: 307 },
  years: { revision: 308, ...typed },
  "worker/7": { revision: 310, lease: stored.lease, ...typed },
  "only-in-the-log": { revision: 332, ...typed },
  "after-node-2": { revision: 336, ...typed },
};

function fieldsOf(key: string): Pick<ListedRow, "revision" | "contentType" | "lease"> {
  const found = fields[key];
  if (found !== undefined) return found;
  const [, number] = /^user\/(\d{3})$/.exec(key) ?? [];
  if (number === undefined) throw new Error(`nothing is known of the stored key ${key}`);
  return { revision: Number(number) + 1, contentType: "text/plain" };
}

/** All stored rows by key, without their `ttlMs`, which shrinks. */
export function storedRows(): Map<string, ListedRow> {
  const texts = Object.entries(stored.rows).map(([key, value]) => ({ key, value }));
  const large = { key: "large", value: "x".repeat(stored.bytes.large) };
  const binary = Object.entries(stored.binaryHex).map(([key, hex]) => ({
    key,
    valueBase64: Buffer.from(hex, "hex").toString("base64"),
  }));
  const rows = [...texts, large, ...binary].map((row) => {
    const more = fieldsOf(row.key);
    return [row.key, { ...row, ...more, createRevision: more.revision }] as const;
  });
  return new Map(rows);
}
