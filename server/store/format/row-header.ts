/**
 * The prompt of a node prints more of a row than the public headers have: whether the row has a content type at all, and the
 * revision and the expiry of a row that `getdel` has deleted. So the prompt sends this header, and the response has the row
 * without key and value in it. The header also passes the relay.
 */

import type { Row } from "../../state/commands/row.ts";
import { keyJson } from "./json-row.ts";

type HeaderSource = Pick<Headers, "get">;
export type RowMetadata = Omit<Row, "key" | "value">;

export const rowHeader = "kv-prompt-row";

/** Adds the header to a response if its request has the header. */
export function addRowHeader(
  response: Record<string, string>,
  row: Row,
  request: HeaderSource,
): void {
  if (request.get(rowHeader) === null) return;
  const { contentType, revision, createRevision, ttlMs, expiresMs, lease } = row;
  // A content type may have characters that a header cannot have.
  response[rowHeader] = encodeURI(
    JSON.stringify({ contentType, revision, createRevision, ttlMs, expiresMs, lease }),
  );
}

/** A row of a listing with `keys`, if the request has the header. */
export const expiringKeyJson = (row: Row): object => ({ ...keyJson(row), ttlMs: row.ttlMs });

/** Null if the response lacks the header. */
export function rowMetadataIn(response: HeaderSource): RowMetadata | null {
  const text = response.get(rowHeader);
  return text === null ? null : (JSON.parse(decodeURI(text)) as RowMetadata);
}
