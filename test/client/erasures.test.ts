/** An update through a schema erases no stored field silently. */

import { test } from "uvu";
import * as assert from "uvu/assert";
import { z } from "zod";
import { json, type Client, type Codec } from "../../client/client.ts";
import { kvErrorOf } from "./errors.ts";
import { withStore } from "./store.ts";

const items = z.array(z.object({ status: z.string(), id: z.string().optional() }));
const order = z.object({ items, done: items.optional() });
type Order = z.output<typeof order>;

const stored = '{"items":[{"sku":"secret","cents":500,"status":"new"}]}';
const sent = (old?: Order): Order => ({
  items: old?.items.map((item) => ({ ...item, status: "sent" })) ?? [],
});

async function erasuresOf(run: (kv: Client) => Promise<void>): Promise<string[]> {
  const warnings: string[] = [];
  await withStore(run, { warn: (text) => warnings.push(text) });
  return warnings.filter((text) => !text.includes("update keeps"));
}

const erasuresOfUpdate = (codec: Codec<Order>, change: (old: Order) => Order, value = stored) =>
  erasuresOf(async (kv) => {
    await kv.put("k", value);
    await kv.typed(codec).update("k", (old) => old && change(old));
  });

test("a warning names the key, the fields, the revision and the option, and later ones count", async () => {
  const revisions: number[] = [];
  let calls = 0;
  const warnings = await erasuresOf(async (kv) => {
    for (let at = 0; at < 20; at++) {
      revisions.push((await kv.put(`order/${at}`, stored)).revision);
      await kv.typed(json(order), "order/").update(`${at}`, (old) => {
        calls++;
        return sent(old);
      });
    }
    assert.is((await kv.get("order/0"))?.text(), '{"items":[{"status":"sent"}]}');
  });
  assert.equal([calls, warnings.length], [20, 12]);
  for (const [at, text] of warnings.slice(0, 10).entries()) {
    assert.match(text, `"order/${at}" drops the stored fields \`cents\`, \`sku\``);
    assert.match(text, `revision ${revisions[at]} `);
    assert.match(text, 'unknownFields: "keep"');
  }
  assert.match(warnings.slice(10).join(), /11 updates.*at 20.*20 updates.*at 30/);
  assert.not.match(warnings.join(), "secret");
});

test("one key that is erased often does not hide the next key", async () => {
  const warnings = await erasuresOf(async (kv) => {
    for (const key of [...Array.from({ length: 12 }, () => "a"), "b"]) {
      await kv.put(key, stored);
      await kv.typed(json(order)).update(key, sent);
    }
  });
  assert.match(warnings.at(-1) ?? "", '"b"');
});

test("only the try that is stored gives a warning", async () => {
  let revision = 0;
  const warnings = await erasuresOf(async (kv) => {
    const orders = kv.typed(json(order));
    await kv.put("k", stored);
    await kvErrorOf(orders.update("k", sent, { ttl: "soon" }));
    await orders.update("k", async (old) => {
      revision ||= (await kv.put("k", stored)).revision;
      return sent(old);
    });
  });
  assert.is(warnings.length, 1);
  assert.match(warnings.join(), `revision ${revision} `);
});

test("an element that loses its fields in another way gives the warning too, also with `keep`", async () => {
  const sorted = z.object({
    items: items.transform((all) => all.toSorted((a, b) => a.status.localeCompare(b.status))),
  });
  const unsorted = stored.replace("}]", '},{"status":"late"}]');
  for (const unknownFields of [undefined, "keep"] as const) {
    const codec = json(order, { unknownFields });
    for (const warnings of [
      await erasuresOfUpdate(codec, (old) => ({ items: [...sent(old).items, { status: "a" }] })),
      await erasuresOfUpdate(codec, (old) => ({ items: [], done: old.items })),
      await erasuresOfUpdate(json(sorted, { unknownFields }), sent, unsorted),
    ])
      assert.match(warnings.join(), "drops the stored fields `cents`, `sku`,");
  }
});

test("a value that is stored whole, because an older field hides the change, gives the warning", async () => {
  const withOlderName = (value: unknown): Order => ({
    items: (value as { lines?: Order["items"] }).lines ?? (value as Order).items,
  });
  const old = '{"lines":[{"status":"new"}],"note":1}';
  assert.match((await erasuresOfUpdate(json(withOlderName), sent, old)).join(), "`note`");
});

test("an update that keeps the fields, or drops them on request, gives no warning", async () => {
  const keeping = json(order, { unknownFields: "keep" });
  const withId = stored.replace('"sku"', '"id":"a","sku"');
  for (const warnings of [
    await erasuresOfUpdate(keeping, sent),
    await erasuresOfUpdate(keeping, () => ({ items: [{ id: "b", status: "new" }] }), withId),
    await erasuresOfUpdate(json(order, { unknownFields: "drop" }), sent),
    await erasuresOfUpdate(json(order), () => ({ items: [] })),
    await erasuresOfUpdate(json(order), (old) => ({ items: [...old.items, { status: "a" }] })),
  ])
    assert.equal(warnings, []);
});

test.run();
