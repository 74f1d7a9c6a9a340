/** A counter that survives the loss of a machine. */

import { object, serve } from "kv/service";

export const counter = object(
  "counter",
  { value: 0 },
  {
    add: (self, by: number = 1) => (self.state.value += by),
    get: (self) => self.state.value,
  },
);

if (import.meta.main) await serve([counter]);
