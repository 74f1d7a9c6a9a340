/** Names the queues that a deletion of keys has left in its range. */

import { afterKey, afterPrefix } from "../../../state/commands/key-range.ts";
import type { NamedData } from "../../../api/operations/left-in-range.ts";
import { jobOfKey, originOfFailed } from "../state/job-rows.ts";
import { isAddress, queueOfAddress } from "../state/part-addresses.ts";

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
    return [...names];
  },
};
