/** Every node hears what was said on any of them. */

import { object, serve } from "kv/service";

const echo = object(
  "echo",
  { said: "" },
  {
    say: (self, text: string) => (self.state.said = text),
  },
);

const node = await serve([echo]);
for await (const { id, state } of node.changes(echo)) {
  console.log(`node ${node.id} heard ${id} say: ${state.said}`);
}
