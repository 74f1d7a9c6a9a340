/** The versions of a key. The client fetches them in pages. */

import { itemListing, type ItemListing } from "../requests/item-listing.ts";
import { checkListLimit, pageLength } from "./listing.ts";
import { ClusterPin } from "../requests/cluster-pin.ts";
import type { HistoryOptions } from "../requests/options.ts";
import type { RequestPort } from "../requests/port.ts";
import { jsonOf, notOfNode } from "../requests/reply.ts";
import { queryText, readParameters, wellFormed } from "../requests/request-parts.ts";
import { entryOfJson, isJsonRow, type Entry, type JsonEntry } from "../values/entry.ts";
import { badArgument } from "../values/error.ts";

/** One change of a key. `entry` is the key after it. */
export type EntryVersion<E = Entry> = { readonly revision: number } & (
  | { readonly type: "put"; readonly entry: E }
  | { readonly type: "delete" | "expire"; readonly entry: undefined }
);

export interface EntryVersions<E = Entry> extends ItemListing<EntryVersion<E>> {
  /**
   * The node with the longest history has every change after this revision. Known as soon as the loop has begun, and throws
   * `bad_request` before that.
   */
  readonly oldestRevision: number;
}

/** `awaitEarlier` resolves when the first page may be fetched. */
export function fetchVersions(
  key: string,
  options: HistoryOptions,
  {
    read,
    awaitEarlier,
  }: Pick<RequestPort, "read"> & { readonly awaitEarlier: () => Promise<void> },
): EntryVersions {
  let oldest: number | null = null;
  async function* items(): AsyncGenerator<EntryVersion, void> {
    let { revision, limit: left = Infinity } = options;
    checkListLimit(left);
    await awaitEarlier();
    const pin = ClusterPin.ofRevision(revision);
    while (left > 0) {
      const query = queryText({
        // A parameter without a value would be left out.
        key: wellFormed(key, "key"),
        ...readParameters({ ...options, revision }),
        limit: String(pageLength(left)),
      });
      const page = jsonOf(await read({ path: `/v1/history${query}`, pin }, options));
      const { versions, more, oldestRevision } = page;
      if (!Array.isArray(versions) || !versions.every(isJsonRow)) throw notOfNode();
      if (typeof oldestRevision !== "number") throw notOfNode();
      oldest = oldestRevision;
      for (const json of versions) yield versionOf(json as VersionJson);
      const last = versions.at(-1);
      if (more !== true || last === undefined) return;
      left -= versions.length;
      revision = last.revision - 1;
    }
  }
  return withOldest(items(), () => {
    if (oldest !== null) return oldest;
    const detail = "`oldestRevision` is known after the first version was read";
    throw badArgument(detail, "oldestRevision");
  });
}

type VersionJson = JsonEntry & Pick<EntryVersion, "type">;

function versionOf(json: VersionJson): EntryVersion {
  const { type, revision } = json;
  return type === "put"
    ? { type, revision, entry: entryOfJson(json) }
    : { type, revision, entry: undefined };
}

/** The versions with other entries. */
export function versionsWith<E>(
  source: EntryVersions,
  entryOf: (entry: Entry) => E,
): EntryVersions<E> {
  async function* items(): AsyncGenerator<EntryVersion<E>, void> {
    for await (const version of source) {
      yield version.type === "put" ? { ...version, entry: entryOf(version.entry) } : version;
    }
  }
  return withOldest(items(), () => source.oldestRevision);
}

const withOldest = <E>(
  items: AsyncGenerator<EntryVersion<E>, void>,
  get: () => number,
): EntryVersions<E> =>
  Object.defineProperty(itemListing(items), "oldestRevision", { get }) as EntryVersions<E>;
