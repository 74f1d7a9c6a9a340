/** Streams for the tests of copies: one to continue, a closed one, the output of a job, and a deleted one whose sweep takes many entries. */

import * as assert from "uvu/assert";
import type { Client } from "../../../../../../client/client.ts";

const decoded = ({ bytes }: { readonly bytes: Uint8Array }) => new TextDecoder().decode(bytes);

/** Returns the offset after the last operation. Each is an `appendStream` of text, unless it says otherwise. */
export async function onStream(
  kv: Client,
  stream: string,
  ...operations: object[]
): Promise<string> {
  const then = operations.map((each) =>
    "op" in each
      ? { stream, ...each }
      : { op: "appendStream", stream, contentType: "text/plain", ...each },
  );
  const headers = { "Content-Type": "application/json" };
  const body = JSON.stringify({ then });
  const reply = await kv.request({ method: "POST", path: "/v1/txn", headers, body });
  return JSON.parse(decoded(reply)).results.at(-1).offset;
}

/** The first page after the offset, or the status of the failure. */
export async function textAfter(
  kv: Client,
  stream: string,
  offset = "-1",
): Promise<string | number> {
  const path = `/v1/stream/${encodeURIComponent(stream)}?offset=${offset}`;
  return kv
    .request({ method: "GET", path })
    .then(decoded, (error) => error.status ?? Promise.reject(error));
}

export async function streamsIn(kv: Client, query = ""): Promise<Record<string, unknown>[]> {
  return JSON.parse(decoded(await kv.request({ method: "GET", path: `/v1/streams?${query}` })))
    .streams;
}

/** Returns the check of a copy, which appends to it. The copy must not have the offsets `undone`. */
export async function fillSampleStreams(source: Client) {
  const saved = await onStream(source, "chats/1", { value: "a", keep: "30d" });
  await onStream(source, "chats/1", { value: "b" });
  await onStream(source, "replies/1", { value: "done", close: true, ttl: "1h" });
  const many = Array.from({ length: 128 }, () => ({ value: "old" }));
  for (let nth = 0; nth < 30; nth++) await onStream(source, "again/1", ...many);
  const old = await onStream(source, "again/1", { value: "old" });
  await onStream(source, "again/1", { op: "deleteStream" }, { value: "new" });
  await source.jobs("{ai}/asks").add("", { id: "j", output: source.stream("{ai}/reply") });
  const settingsIn = async (kv: Client) =>
    (await streamsIn(kv)).map((each) => ({ ...each, expiresInMs: 0 }));
  const expected = await settingsIn(source);
  return async (copy: Client, ...undone: string[]): Promise<void> => {
    assert.equal(await settingsIn(copy), expected);
    await onStream(copy, "chats/1", { value: "c" });
    assert.is(await textAfter(copy, "chats/1", saved), "bc");
    for (const offset of undone) assert.is(await textAfter(copy, "chats/1", offset), 410);
    assert.is(await textAfter(copy, "replies/1"), "done");
    assert.ok(await copy.jobs("{ai}/asks").cancel("j"));
    assert.is(await textAfter(copy, "{ai}/reply"), 404);
    assert.equal(
      [await textAfter(copy, "again/1"), await textAfter(copy, "again/1", old)],
      ["new", 410],
    );
  };
}
