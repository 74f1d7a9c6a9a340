/** A Worker with one client for all requests. Each request makes calls of every kind that can wait for another call. */

import { connect, json, type Client } from "../../client/client.ts";
import { object } from "../../client/objects/object.ts";

const counter = object("counter", { value: 0 }, { add: (self) => ++self.state.value });

/** Call it outside of all requests. The returned function serves a request, and resolves to what its calls have read. */
export function workerOf(endpoint: string): (id: string) => Promise<unknown[]> {
  const kv: Client = connect(endpoint, { token: async () => "any" });
  const names = kv.keyspace("shop").typed(json<string>(), "name/");
  const [mail, visits, { series }] = [kv.jobs("mail"), kv.object(counter, "visits"), kv];
  const byOwner = kv.keyspace("shop").typed(json<{ owner: string }>(), "cart/").index(["owner"]);
  const log = kv.stream("log", json<string>());
  return async (id) => {
    const changes = kv.watch({ key: `own/${id}` });
    // Other requests begin meanwhile. This request has to keep its client, which knows of the watch.
    await kv.get("shared");
    await Promise.all([kv.get("shared"), kv.put("shared", id), kv.incr("count")]);
    const [, , own] = await Promise.all([
      kv.put(`own/${id}`, "1"),
      kv.incr(`own/${id}`),
      kv.get(`own/${id}`),
    ]);
    const { value: change } = await changes.next();
    await changes.return();
    await Promise.all([names.put("shared", id), names.put(id, id), mail.add(id), visits.add()]);
    await byOwner.create();
    // The query waits for the write only if both use the client of this request.
    const [, cart] = await Promise.all([
      kv.keyspace("shop").update(`cart/${id}`, () => JSON.stringify({ owner: id })),
      byOwner.first({ equals: [id] }),
    ]);
    if (cart?.key !== id) throw new Error(`the index lacks the cart ${id}`);
    const { offset } = await log.append("first");
    await Promise.all([log.append(id), kv.transact((tx) => tx.append(log, `${id}!`))]);
    for await (const { messages } of log.read({ after: offset })) if (messages.includes(id)) break;
    const events = await log.respond(new Request(`http://app/?offset=${offset}&live=sse`));
    const reader = events.body?.getReader();
    if ((await reader?.read())?.done !== false) throw new Error("the response has no event");
    await reader?.cancel();
    series.count("requests");
    await series.flush();
    return [own?.text(), change?.text(), (await names.get(id))?.value];
  };
}
