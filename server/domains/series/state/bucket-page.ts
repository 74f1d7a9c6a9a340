/**
 * A page has the closed buckets of one series and level, for the time of `pageBuckets` buckets. Its row has one of two
 * forms, and the content type says which:
 *
 * - *Packed*: values of `packed.ts`, whose `number` is a place in the page. New buckets are appended. After late
 *   values, a place occurs several times, and its buckets are added up in their order.
 * - *Plain*: every place up to the last bucket that has values (`buckets.ts`). Only `earlier/plain-series.ts`
 *   writes it. Such a page stays as it is until it gets another bucket, or expires.
 */

import { assert } from "../../../base/assert.ts";
import type { Bucket } from "./series-command.ts";
import type { NewRow } from "../../../state/rows/rows.ts";
import { addBucket, bucketBytes, readBucket, viewOf } from "./buckets.ts";
import { PackedReader, PackedWriter } from "./packed.ts";
import { pageBuckets } from "./series-rows.ts";

export interface PageBucket {
  /** Number of the bucket since 1970. */
  readonly number: number;
  readonly bucket: Bucket;
}

export const pageOfBucket = ({ number }: PageBucket): number => Math.floor(number / pageBuckets);

export type PageContent = Pick<NewRow, "value" | "contentType">;

const packedType = "p";
const plainBytesMax = pageBuckets * bucketBytes;

/** The content of a page after buckets are added to it. `before` is null if the page is new. */
export type PageWriter = (before: PageContent | null, added: readonly PageBucket[]) => PageContent;

export const packedPageWith: PageWriter = (before, added) => {
  if (before === null || before.contentType === packedType) {
    const appended = packedAfter(before?.value ?? new Uint8Array(), added);
    if (appended.value.byteLength <= plainBytesMax) return appended;
  }
  return packedAfter(new Uint8Array(), bucketsInPage(before, added));
};

/** The buckets that have values after `added` is added, in order. The `number` of each is its place in the page. */
export function bucketsInPage(
  before: PageContent | null,
  added: readonly PageBucket[],
): PageBucket[] {
  const { length } = placesOf(before, added);
  const buckets: PageBucket[] = [];
  for (let number = 0; number * bucketBytes < length; number++) {
    const bucket = readBucket(placesView, number * bucketBytes);
    if (bucket !== null) buckets.push({ number, bucket });
  }
  return buckets;
}

function packedAfter(packed: Uint8Array, added: readonly PageBucket[]): PageContent {
  const value = PackedWriter.pack((writer) => {
    writer.copy(packed);
    for (const { number, bucket } of added) {
      writer.value({ number: number % pageBuckets, isCount: false, bucket });
    }
  });
  return { value, contentType: packedType };
}

/** Only `placesOf` writes these bytes. Making new ones for each page would take as long as reading the page. */
const places = new Uint8Array(plainBytesMax);
const placesView = viewOf(places);

/** The page in its plain form. The next call overwrites the result. */
export function placesOf(before: PageContent | null, added: readonly PageBucket[]): Uint8Array {
  places.fill(0);
  let end = 0;
  const add = ({ number, bucket }: PageBucket): void => {
    const at = ((number % pageBuckets) | 0) * bucketBytes;
    addBucket(placesView, at, bucket);
    end = Math.max(end, at + bucketBytes);
  };
  if (before?.contentType === packedType) {
    for (const reader = new PackedReader(before.value); !reader.isAtEnd;) add(reader.value());
  } else if (before !== null) {
    end = before.value.byteLength;
    assert(end <= plainBytesMax && end % bucketBytes === 0, "a plain page has whole buckets");
    places.set(before.value);
  }
  for (const each of added) add(each);
  return places.subarray(0, end);
}
