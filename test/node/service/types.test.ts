/** The compiler knows the methods of an object, their arguments and their results. The check of types is the test. */

import { test } from "uvu";
import * as assert from "uvu/assert";
import type { Client } from "../../../client/client.ts";
import { object, Refusal, type Kind, type Service } from "../../../node/service/service.ts";

const cart = object(
  "cart",
  { cents: 0, isPaid: false },
  {
    add: ({ state }, article: string, cents: number, count: number = 1) =>
      (state.cents += article === "" ? 0 : cents * count),
    pay: ({ state }) => (state.isPaid = true),
    list: ({ rows }) => rows.list<{ readonly count: number }>(),
  },
);

async function calls(service: Service): Promise<void> {
  const ada = service.get(cart, "ada");
  const cents: number = await ada.add("plum", 30);
  const isPaid: boolean = await ada.pay();
  const count: number | undefined = (await ada.list())[0]?.[1].count;
  void [cents, isPaid, count];

  // @ts-expect-error An article is a text.
  await ada.add(7, 30);
  // @ts-expect-error The price is missing.
  await ada.add("plum");
  // @ts-expect-error There are too many arguments.
  await ada.add("plum", 30, 2, 1);
  // @ts-expect-error There is no such method.
  await ada.remove("plum");
  // @ts-expect-error The result is a number.
  const text: string = await ada.add("plum", 30);
  void text;
  const withoutNode = (service.kv satisfies Client).object(cart, "ada");
  const total: number = await withoutNode.add("plum", 30);
  // @ts-expect-error An article is a text.
  await withoutNode.add(total, 30);
  for await (const { state } of service.changes(cart)) {
    const changed: number = state.cents;
    // @ts-expect-error The state has no such field.
    void [changed, state.euros];
  }
}

const wrong = object(
  "wrong",
  { value: 0 },
  {
    // @ts-expect-error The value is a number.
    set: (self, text: string) => (self.state.value = text),
    // @ts-expect-error It has to return at once.
    later: async (self) => self.state.value,
    any: (): any => 1, // oxlint-disable-line typescript/no-explicit-any
    never() {
      throw new Refusal("never");
    },
  },
);

test("a stub has the methods of its kind", () => {
  const kinds: readonly Kind[] = [cart, wrong];
  assert.equal(
    kinds.map(({ name }) => name),
    ["cart", "wrong"],
  );
  assert.is(typeof calls, "function");
});

test.run();
