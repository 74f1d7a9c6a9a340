/** One of the nodes is the master. If it ends, another one takes over. */

import { serve } from "kv/service";

const node = await serve([]);
for (;;) {
  const mastership = await node.kv.campaign("master", `node ${node.id}`, { ttl: "3s" });
  console.log(`node ${node.id} is master, version ${mastership.token}`);
  // Here is the work that only one node may do. Writes with a condition on the token fail after the mastership.
  await new Promise((over) => mastership.signal.addEventListener("abort", over));
}
