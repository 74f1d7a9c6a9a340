/** An order and its mail. A method cannot wait for a mail server, so it adds a job in the same commit, and any node does it. */

import { object, serve } from "kv/service";

const order = object(
  "order",
  { status: "new" },
  {
    place({ id, state, addJob }, address: string) {
      if (state.status !== "new") return state.status;
      addJob("mail", { order: id, to: address, text: `Order ${id} is on its way.` });
      return (state.status = "placed");
    },
  },
  { sendsTo: ["mail"] },
);

const service = await serve([order]);
await service.kv.jobs("mail").work((job) => {
  // Here is a `fetch` to the mail provider. A job may be done twice, so the order is its idempotency key.
  console.log(`node ${service.id} sends ${job.text()}`);
});
