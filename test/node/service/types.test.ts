/** The compiler knows the methods of an object, their arguments and their results. The check of types is the test. */

import { test } from "uvu";
import * as assert from "uvu/assert";
import * as v from "valibot";
import { z } from "zod";
import type { JsonArguments, JsonOf } from "../../../client/values/json-types.ts";
import type { Client } from "../../../client/client.ts";
import {
  object,
  Refusal,
  type Kind,
  type Service,
  type Stub,
} from "../../../node/service/service.ts";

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

type IsEqual<A, B> =
  (<T>(probe: T) => T extends A ? 1 : 2) extends <T>(probe: T) => T extends B ? 1 : 2
    ? true
    : false;
type IsKept<T> = IsEqual<JsonOf<T>, T>;
type All<Checks extends readonly true[]> = Checks;

interface Tree {
  readonly name?: string;
  readonly children: readonly Tree[];
}
interface Visit {
  at: Date;
  later: Visit[];
}
type Nested = string | Nested[] | { [name: string]: Nested };
type Chain = [Tree, Chain | null];
declare const brand: unique symbol;

export type JsonChecks = All<
  [
    IsKept<unknown>,
    IsKept<any>, // oxlint-disable-line typescript/no-explicit-any
    IsKept<void>,
    IsKept<never>,
    IsKept<object>,
    IsKept<unknown[]>,
    IsKept<Record<string, unknown>>,
    IsKept<Tree | undefined>,
    IsKept<Nested>,
    IsKept<Chain>,
    IsKept<[key: string, value: Tree, more?: number][]>,
    IsKept<[Tree, ...number[]]>,
    IsKept<string & { readonly [brand]: true }>,
    IsKept<Tree & { readonly [brand]: symbol }>,
    IsKept<{ readonly note: string | undefined; readonly any: unknown }>,
    IsEqual<JsonOf<Date | null>, string | null>,
    IsEqual<JsonOf<Visit>["later"][number]["at"], string>,
    IsEqual<JsonOf<[Date, number]>, [string, number]>,
    IsEqual<JsonOf<(Tree | undefined)[]>[number] & (null | undefined), null>,
    IsEqual<JsonOf<Map<string, number>>, never>,
    IsEqual<JsonOf<{ count: bigint }>["count"], never>,
    IsEqual<JsonArguments<[Tree, (Date | string)?]>[1], string | undefined>,
  ]
>;

/** A function that defines a kind for any type compiled before results had the types of JSON. */
async function generic<T>(
  service: Service,
  first: T,
  other: Stub<{ get(self: never): T }>,
): Promise<[T, T[], { value: T }]> {
  const register = object(
    "register",
    { value: first },
    {
      all: ({ state }) => [state.value],
      swap: ({ state }, value: T) => ({ value: (state.value = value) }),
    },
  );
  const stub = service.get(register, "one");
  return [await other.get(), await stub.all(), await stub.swap(first)];
}

const diary = object(
  "diary",
  { count: 0 },
  {
    note: (_self, at: Date, text: string, count: number = 1) => ({ at, text, count }),
    rate: (_self, stars: number) => stars,
    since: (_self, at: Date) => at,
    find: ({ rows }) => rows.get<number>("stars"),
  },
  {
    args: {
      note: [
        z.iso.datetime().transform((at) => new Date(at)),
        v.picklist(["a", "b"]),
        z.int().optional(),
      ],
      rate: [z.coerce.number()],
    },
  },
);

async function checkedCalls(service: Service): Promise<void> {
  const ada = service.get(diary, "ada");
  const at: string = (await ada.note("2030-01-01T00:00:00Z", "a")).at;
  // @ts-expect-error The schema takes text.
  await ada.note(new Date(at), "a");
  // @ts-expect-error The schema takes two words.
  await ada.note(at, "c");
  // @ts-expect-error The parameter is a number.
  await ada.rate("5");
  // @ts-expect-error JSON has made text of the date.
  void (await ada.since(new Date())).getTime;
}

async function remoteCalls(kv: Client): Promise<void> {
  const ada = kv.remote<typeof cart>("cart", "ada");
  const cents: number = await ada.add("plum", 30);
  // @ts-expect-error The price is missing.
  await ada.add("plum");
  // @ts-expect-error There is no such method.
  await ada.remove("plum");
  const at: string = (await kv.remote(diary, "ada").note("2030-01-01T00:00:00Z", "a", cents)).at;
  // @ts-expect-error The method would get text.
  await kv.remote(diary, "ada").since(new Date(at));
  const found: number | null = await kv.remote(diary, "ada").find();
  await kv.remote("cart", "ada")["any"]?.(found);
}

const add = (_self: unknown, by: number, note?: string): string => `${by}${note}`;
const wrongSchemas = (): unknown => [
  // @ts-expect-error The output of the schema is not a number.
  object("wrong", {}, { add }, { args: { add: [z.string(), z.string()] } }),
  // @ts-expect-error The second schema is missing.
  object("wrong", {}, { add }, { args: { add: [z.number()] } }),
  // @ts-expect-error There is no such method.
  object("wrong", {}, { add }, { args: { sum: [z.number()] } }),
];

test("a stub has the methods of its kind", () => {
  const kinds: readonly Kind[] = [cart, wrong];
  assert.equal(
    kinds.map(({ name }) => name),
    ["cart", "wrong"],
  );
  for (const each of [calls, generic, checkedCalls, remoteCalls, wrongSchemas])
    assert.type(each, "function");
});

test.run();
