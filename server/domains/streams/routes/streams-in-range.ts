/** Names the streams that a deletion of keys has left in its range. */

import { sendOperation } from "../../../api/operations/sending.ts";
import { compareKeys } from "../../../state/commands/key-range.ts";
import type { NamedData } from "../../../api/operations/left-in-range.ts";
import { rangeOf } from "../../../store/options.ts";
import { listStreams } from "./listing.ts";

export const streamsInRange: NamedData = {
  plural: "streams",
  async namesIn(store, selection) {
    const { start, end } = rangeOf(selection);
    const sent = await sendOperation(store, listStreams, { prefix: selection.prefix ?? "" });
    const names = sent.ok ? sent.answer.streams.map(({ name }) => name) : [];
    return names.filter((name) => compareKeys(name, start) >= 0 && compareKeys(name, end) < 0);
  },
};
