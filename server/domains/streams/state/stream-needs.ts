/** The rows that work on streams will read and change (`server/state/port/prefetch.ts`). */

import { prefixRange } from "../../../state/commands/key-range.ts";
import type { StreamOperation } from "./stream.ts";
import type { PlainNeed, StagesNeed } from "../../../state/port/prefetch.ts";
import { expiredPerEntry } from "../../../state/rows/deadlines.ts";
import { firstKeysIn } from "../../../state/rows/rows.ts";
import {
  headKey,
  headOf,
  messageBound,
  outputTermsKey,
  producerKey,
  rowsBefore,
} from "./stream-rows.ts";
import {
  leftOf,
  nextNames,
  sliceStreams,
  sweepKey,
  sweptKey,
  sweptPrefix,
} from "./stream-sweep.ts";

/** The rows that the close, the deletion or the restart of a stream changes. */
export const needsOfEnd = (name: string): PlainNeed[] =>
  [headKey(name), outputTermsKey(name), sweptKey(name), sweepKey].map((key) => ({
    kind: "key",
    key,
    use: { valueBytes: 200 },
  }));

/** The rows of an operation besides its head, which is the first stage. */
export const needOfStream = ({
  key: name,
  action,
  value,
  producer,
}: StreamOperation): StagesNeed => ({
  kind: "stages",
  rowCount: 3,
  isEarly: true,
  *stages(rows) {
    const small = { valueBytes: 20 };
    const last: PlainNeed = {
      kind: "range",
      range: rowsBefore(name),
      limit: 1,
      reverse: true,
      use: "keys",
    };
    const terms = action === "restart" ? needsOfEnd(name) : [];
    yield [{ kind: "key", key: headKey(name), use: "read" }, ...terms];
    const head = headOf(rows.get(headKey(name)));
    if (head === null) return yield [last];
    const key = messageBound(name, head.id, head.tail.at);
    const needs: PlainNeed[] =
      value.length > 0
        ? [{ kind: "key", key, use: { valueBytes: value.length } }]
        : [sweptKey(name), sweepKey].map((each) => ({ kind: "key", key: each, use: small }));
    if (producer !== null)
      needs.push({ kind: "key", key: producerKey(name, head.id, producer.id), use: small });
    yield needs;
  },
});

/** The rows of the next slice. Most `expire` commands have none, so they must not lose their sampling. */
export const needOfSweep: StagesNeed = {
  kind: "stages",
  rowCount: 1,
  isEarly: false,
  *stages(rows) {
    yield [{ kind: "key", key: sweepKey, use: "read" }];
    if (rows.revisions(sweepKey) === null) return;
    yield [{ kind: "range", range: prefixRange(sweptPrefix), limit: sliceStreams, use: "delete" }];
    const names = nextNames(rows, sliceStreams);
    yield names.map((name) => ({ kind: "key", key: headKey(name), use: "read" }));
    let limit = expiredPerEntry;
    for (const name of names) {
      const range = leftOf(rows, name);
      yield [{ kind: "range", range, limit, use: "delete" }];
      limit -= firstKeysIn(rows, range, limit).length;
      if (limit === 0) return;
    }
  },
};
