/** Counters that are spread over the nodes. Make their keyspace once: `kv keyspace create counters --shards 6`. */

import { object, serve } from "kv/service";

export const counter = object(
  "counter",
  { value: 0 },
  {
    add: (self, by: number = 1) => (self.state.value += by),
    get: (self) => self.state.value,
  },
);

if (import.meta.main) await serve([counter], { keyspace: "counters" });
