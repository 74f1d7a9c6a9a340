/**
 * A whole application on kv alone: login, a filtered live list, orders with steps, webhooks with a limit for each customer,
 * a reply of a model that survives a reload, and deleting a customer. `shop.ts` has the data and the jobs.
 *
 *   npx bun examples/app/server.ts                         one node, with its data in app-data
 *   PORT=3001 npx bun examples/app/server.ts --nodeid 1    one of three nodes; start 2 and 3 on other ports
 *
 * It listens only on this machine. Before you put it behind a proxy, set `BETTER_AUTH_SECRET` and `BETTER_AUTH_URL`.
 */

import { betterAuth } from "better-auth";
import { Hono } from "hono";
import { csrf } from "hono/csrf";
import { HTTPException } from "hono/http-exception";
import { streamSSE } from "hono/streaming";
import { KvError } from "kv/client";
import { database } from "kv/client/better-auth";
import { serve } from "kv/service";
import { z } from "zod";
import { Filter, NewOrder, openShop, Question } from "./shop.ts";

const { PORT = "3000", BETTER_AUTH_URL = `http://127.0.0.1:${PORT}` } = process.env;

const hasFlags = process.argv.length > 2;
const { kv } = await serve([], hasFlags ? undefined : { single: true, dataDir: "app-data" });
const shop = await openShop(kv);

const auth = betterAuth({
  baseURL: BETTER_AUTH_URL,
  database: database(kv),
  emailAndPassword: { enabled: true },
  // The job comes first, so that a crash leaves no data without its user.
  user: {
    deleteUser: { enabled: true, beforeDelete: async ({ id }) => void (await shop.erase(id)) },
  },
});

const app = new Hono<{ Variables: { customer: string } }>();
app.get("/", () => new Response(Bun.file(new URL("page.html", import.meta.url))));
app.on(["GET", "POST"], "/api/auth/*", (c) => auth.handler(c.req.raw));

app.use("/my/*", csrf({ origin: BETTER_AUTH_URL }), async (c, next) => {
  const session = await auth.api.getSession({ headers: c.req.raw.headers });
  if (session === null) throw new HTTPException(401, { message: "Log in first." });
  c.set("customer", session.user.id);
  await next();
});

app.get("/my/orders", (c) => {
  const pages = shop.liveOrders(c.var.customer, Filter.parse(c.req.query()));
  return streamSSE(c, async (events) => {
    events.onAbort(() => void pages.return());
    for await (const { items } of pages) {
      const orders = items.map(({ key, value }) => ({ id: key, ...value }));
      await events.writeSSE({ data: JSON.stringify(orders) });
    }
  });
});
app.post("/my/orders", async (c) =>
  c.json(await shop.place(c.var.customer, NewOrder.parse(await c.req.json()))),
);
app.post("/my/orders/:id/approval", async (c) =>
  c.json(await shop.approve(c.var.customer, c.req.param("id"))),
);
app.post("/my/questions", async (c) =>
  c.json(await shop.ask(c.var.customer, Question.parse(await c.req.json()))),
);
app.get("/my/replies/:id", (c) =>
  shop.replyTo(c.var.customer, c.req.param("id")).respond(c.req.raw),
);

app.onError((error, c) => {
  if (error instanceof HTTPException) return c.json({ message: error.message }, error.status);
  if (error instanceof z.ZodError) return c.json({ message: z.prettifyError(error) }, 400);
  if (error instanceof SyntaxError) return c.json({ message: "The body is not JSON." }, 400);
  if (KvError.is(error, "not_found")) return c.json({ message: "No such order waits." }, 404);
  console.error(error);
  return c.json({ message: "The request has failed." }, 500);
});

// A live list may be silent for long, so idle connections stay open.
Bun.serve({ fetch: app.fetch, hostname: "127.0.0.1", port: Number(PORT), idleTimeout: 0 });
console.log(`open ${BETTER_AUTH_URL}`);
