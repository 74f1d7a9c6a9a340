/** Names the queues that a deletion of keys has left in its range. */

import { sendOperation } from "../../../api/operations/sending.ts";
import type { CommandStore } from "../../../store/command-store.ts";
import { rangeOf, type RowSelection } from "../../../store/options.ts";
import { afterKey, afterPrefix } from "../../../state/commands/key-range.ts";
import type { NamedData } from "../../../api/operations/left-in-range.ts";
import { jobOfKey, originOfFailed } from "../state/job-rows.ts";
import { isAddress, queueOfAddress } from "../state/part-addresses.ts";
import { namesBefore } from "../state/recap-ranges.ts";
import { coversQueue } from "../state/recaps.ts";
import { listQueues } from "./queues-by-prefix.ts";
import { listRecords } from "./record-operations.ts";

/** A queue has at most eight folders, with those of its failed jobs. */
const listsPerQueue = 8;

export const queuesInRange: NamedData = {
  plural: "queues",
  async namesIn(store, selection, countMax) {
    const names = new Set<string>();
    let asked = selection;
    for (let lists = 0; lists < listsPerQueue * countMax && names.size < countMax; lists++) {
      const page = await store.list({ ...asked, limit: 1, keysOnly: true, withAddresses: true });
      const key = page.ok ? page.rows[0]?.key : undefined;
      if (key === undefined) break;
      const queue = jobOfKey(key)?.queue ?? (isAddress(key) ? queueOfAddress(key) : null);
      if (queue !== null) names.add(originOfFailed(queue) ?? queue);
      const folder = /^.*\/(?:due|job|progress|imported)\//s.exec(key)?.[0];
      asked = { ...selection, start: folder ? afterPrefix(folder) : afterKey(key) };
    }
    for (const queue of await queuesWithoutKeys(store, selection, countMax))
      names.add(originOfFailed(queue) ?? queue);
    return [...names];
  },
};

/** Records have no address, so a list of the range misses a queue that has only records. The result may have other queues too. */
async function queuesWithoutKeys(store: CommandStore, selection: RowSelection, limit: number) {
  const [range, { prefix = "" }] = [rangeOf(selection), selection];
  const cursor = range.start.startsWith(prefix) && selection.start ? range.start : undefined;
  const listed = await sendOperation(store, listQueues, { prefix, cursor, limit });
  const names = listed.ok ? listed.answer.queues.map(({ name }) => name) : [];
  // That list begins after its cursor.
  for (const queue of [...namesBefore(range), cursor ?? ""].filter(Boolean)) {
    const page = await sendOperation(store, listRecords, { queue, limit: 1 });
    if (page.ok && page.answer.jobs.length > 0) names.push(queue);
  }
  return names.filter((queue) => coversQueue(range, queue));
}
