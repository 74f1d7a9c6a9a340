/** Writes one key with the request of that call. */

import type { Written } from "./batch.ts";
import { isDotKey, writeDotKey } from "./dot-keys.ts";
import type {
  DeleteOptions,
  IncrementOptions,
  PutOptions,
  WriteCallOptions,
} from "../requests/options.ts";
import { jsonOf, revisionOf } from "../requests/reply.ts";
import {
  headerText,
  keyPath,
  matchHeaders,
  queryText,
  ttlText,
} from "../requests/request-parts.ts";
import { putTtlText } from "./lifetime.ts";
import type { UpdatePort } from "./update.ts";
import { integerOf, type Integer } from "../values/integer.ts";
import type { Entry } from "../values/entry.ts";
import { entryOf } from "./read-key.ts";
import type { RequestPort } from "../requests/port.ts";

/** The parts of the client that writes use. */
export interface WritePort extends Pick<RequestPort, "request"> {
  /** For requests whose answers have no value. */
  readonly keyed: Pick<RequestPort, "request">;
  readonly updates: UpdatePort;
}

interface KeyValue {
  readonly key: string;
  readonly value: Uint8Array;
}

export async function putKey(
  { keyed, updates }: WritePort,
  { key, value: body }: KeyValue,
  options: PutOptions,
): Promise<Written> {
  const { contentType, ttl, expiresAt, lease } = options;
  if (isDotKey(key)) {
    const described = contentType === undefined ? {} : { contentType };
    const lives = ttl === undefined ? { expiresAt } : { ttl };
    const leased = lease === undefined ? {} : { lease };
    const put = { op: "put", key, value: body, ...described, ...lives, ...leased } as const;
    const { revision } = await writeDotKey(updates.txn(), [put], options);
    return { revision, deleted: false };
  }
  const type = contentType === undefined ? null : headerText(contentType, "contentType");
  const headers = {
    ...matchHeaders(options),
    ...(type === null ? {} : { "Content-Type": type }),
  };
  const path = keyPath(key, "not_applied");
  const query = queryText({
    ttl: putTtlText(ttl),
    expiresAt: expiresAt?.toString(),
    lease: lease?.toString(),
  });
  const reply = await keyed.request({ method: "PUT", path: path + query, headers, body }, options);
  return { revision: revisionOf(reply, "unknown"), deleted: false };
}

export async function deleteKey(
  { keyed, updates }: WritePort,
  key: string,
  options: DeleteOptions,
): Promise<Written> {
  if (isDotKey(key)) {
    const operation = { op: "delete", key } as const;
    const { results, revision } = await writeDotKey(updates.txn(), [operation], options);
    return { revision, deleted: results[0]?.op === "delete" && results[0].deleted === 1 };
  }
  const path = keyPath(key, "not_applied");
  const reply = await keyed.request(
    { method: "DELETE", path, headers: matchHeaders(options) },
    options,
  );
  return { revision: revisionOf(reply, "unknown"), deleted: jsonOf(reply)["deleted"] === 1 };
}

export async function incrementKey(
  { keyed, updates }: WritePort,
  { key, by }: { readonly key: string; readonly by: Integer },
  options: IncrementOptions,
): Promise<{ readonly value: Integer; readonly revision: number }> {
  const { min, max, ttl } = options;
  if (isDotKey(key)) {
    const bounds = {
      ...(min === undefined ? {} : { min }),
      ...(max === undefined ? {} : { max }),
      ...(ttl === undefined ? {} : { ttl }),
    };
    const operation = { op: "incr", key, by, ...bounds } as const;
    const { results, revision } = await writeDotKey(updates.txn(), [operation], options);
    return { value: results[0]?.op === "incr" ? results[0].value : 0, revision };
  }
  const query = queryText({
    op: "incr",
    by: by.toString(),
    min: min?.toString(),
    max: max?.toString(),
    ttl: ttlText(ttl),
  });
  const path = keyPath(key, "not_applied") + query;
  const reply = await keyed.request({ method: "POST", path }, options);
  return { value: integerOf(jsonOf(reply)["value"]), revision: revisionOf(reply, "unknown") };
}

/** Resolves to the last entry of the key. Undefined if the key did not exist. */
export async function getAndDeleteKey(
  { request, updates }: WritePort,
  key: string,
  options: WriteCallOptions,
): Promise<Entry | undefined> {
  if (isDotKey(key)) {
    const operations = [{ op: "get", key } as const, { op: "delete", key } as const];
    const [found] = (await writeDotKey(updates.txn(), operations, options)).results;
    return found?.op === "get" ? found.entry : undefined;
  }
  const path = `${keyPath(key, "not_applied")}?op=getdel`;
  const reply = await request({ method: "POST", path, also: [404] }, options);
  if (reply.status === 404) return undefined;
  return entryOf(key, reply, { revision: revisionOf(reply, "unknown") });
}
