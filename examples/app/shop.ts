/** The data and the jobs of the application. Each customer has a prefix, and a group in each queue. */

import { skip, type Client, type Tx } from "kv/client";
import { z } from "zod";
import { charge, deliver, model, refund } from "./outside.ts";

export const NewOrder = z.object({ item: z.string().min(1).max(100), cents: z.int().positive() });
const Status = z.enum(["new", "paid", "shipped", "refunded"]);
const Order = NewOrder.extend({ status: Status, placedAt: z.number() });
export const Filter = z.object({ status: Status.optional() });
export const Question = z.object({ text: z.string().min(1).max(1_000) });

const OrderOf = z.object({ customer: z.string(), order: z.string() });

export async function openShop(kv: Client) {
  const fulfilments = kv.jobs("fulfilments", OrderOf.extend({ cents: z.int() }));
  const webhooks = kv.jobs("webhooks", OrderOf.extend({ status: Status }));
  const questions = kv.jobs("questions", Question.extend({ customer: z.string() }));
  const erasures = kv.jobs("erasures", z.string());
  await webhooks.groupLimit({ max: 5, per: "1s" });

  const prefixOf = (customer: string) => `customer/${customer}/`;
  const ordersOf = (customer: string) => kv.typed(Order, `${prefixOf(customer)}order/`);
  const replyTo = (customer: string, id: string) =>
    kv.stream(`${prefixOf(customer)}reply/${id}`, z.string(), { ttl: "1d" });

  // ------------------------------------------------------------------ orders

  const liveOrders = (customer: string, { status }: z.infer<typeof Filter>) =>
    ordersOf(customer).live({
      where: { status: status ?? skip },
      orderBy: { placedAt: "desc" },
      limit: 20,
    });

  async function place(customer: string, given: z.infer<typeof NewOrder>) {
    const order = crypto.randomUUID();
    await kv.transact((tx) => {
      tx.put(ordersOf(customer), order, { ...given, status: "new", placedAt: Date.now() });
      const value = { customer, order, cents: given.cents };
      tx.add(fulfilments, value, { id: `${customer}:${order}`, group: customer });
    });
    return order;
  }

  /** The id of the job has the customer, so no customer can approve the order of another one. */
  const approve = (customer: string, order: string) =>
    fulfilments.signal(`${customer}:${order}`, "approval");

  void fulfilments.work(
    async (job) => {
      const { customer, order, cents } = job.value;
      const orders = ordersOf(customer);
      /** The status and its webhook share a commit. */
      async function mark(tx: Tx, status: z.infer<typeof Status>) {
        const stored = await tx.get(orders, order);
        if (stored === undefined) throw new Error(`the order ${order} is missing`);
        tx.put(orders, order, { ...stored, status });
        tx.add(webhooks, { customer, order, status }, { group: customer, groupMax: 1 });
      }

      const receipt = await job.step("charge", () => charge(cents, job.id));
      await job.step("paid", (tx) => mark(tx, "paid"));
      if (await job.waitFor("approval", { timeout: "3d" })) {
        await job.step("shipped", (tx) => mark(tx, "shipped"));
      } else {
        await job.step("refund", () => refund(receipt));
        await job.step("refunded", (tx) => mark(tx, "refunded"));
      }
    },
    { concurrency: 20, ttl: "5s" },
  );

  void webhooks.work((job) => deliver(job.value, job.id, job.signal), {
    concurrency: 20,
    ttl: "5s",
    timeout: "10s",
  });

  // ------------------------------------------------------------------ replies of a model

  async function ask(customer: string, { text }: z.infer<typeof Question>) {
    const id = crypto.randomUUID();
    await questions.add({ customer, text }, { id, group: customer, output: replyTo(customer, id) });
    return id;
  }

  void questions.work(
    (job) =>
      job.step("answer", async () => {
        const reply = await job.output(replyTo(job.value.customer, job.id));
        for await (const words of model(job.value.text, job.signal)) reply.write(words);
      }),
    { concurrency: 20, ttl: "5s" },
  );

  // ------------------------------------------------------------------ deleting a customer

  // A deleted group rejects new jobs. Each new order and question has a job, so nothing comes back.
  void erasures.work(async ({ value: customer }) => {
    for (const queue of [fulfilments, webhooks, questions]) await queue.group(customer).delete();
    await kv.streams({ prefix: prefixOf(customer) }).delete();
    await ordersOf(customer).updateMany({ all: true }, () => null);
  });
  const erase = (customer: string) => erasures.add(customer);

  return { liveOrders, place, approve, ask, replyTo, erase };
}
