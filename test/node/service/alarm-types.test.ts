/** The compiler knows the methods that an alarm can call. The check of types is the test. */

import { test } from "uvu";
import * as assert from "uvu/assert";
import { z } from "zod";
import { object } from "../../../client/objects/object.ts";
import type { Self, Kind, ObjectAlarms, ObjectMethods } from "../../../client/objects/object.ts";

const soon = { delay: 1 };

const door = object(
  "door",
  { count: 0 },
  {
    open: ({ alarms }) => alarms.set("x", soon, "close", 1),
    check({ alarms }) {
      alarms.set<typeof door>("x", soon, "open");
      alarms.set<typeof door>("x", soon, "close", 1);
      alarms.set<typeof door>("x", soon, "close", 1, "note");
      alarms.set<typeof door>("x", soon, "until", "2030-01-01T00:00:00Z");
      // @ts-expect-error There is no such method.
      alarms.set<typeof door>("x", soon, "clos", 1);
      // @ts-expect-error The argument is a number.
      alarms.set<typeof door>("x", soon, "close", "text");
      // @ts-expect-error The argument is missing.
      alarms.set<typeof door>("x", soon, "close");
      // @ts-expect-error The method has no arguments.
      alarms.set<typeof door>("x", soon, "open", 1);
      // @ts-expect-error The method would get text.
      alarms.set<typeof door>("x", soon, "since", new Date());
    },
    checkAndReturn: ({ alarms }): number => alarms.set<typeof door>("x", soon, "close", 1),
    close: ({ state }, by: number, _note?: string) => (state.count += by),
    since: (_self, at: Date) => at,
    until: (_self, at: Date) => at,
  },
  { args: { until: [z.iso.datetime().transform((at) => new Date(at))] } },
);

type Count = { count: number };
const read = (self: Self<Count>): number => self.state.count;
const ring = (self: Self<Count>): number => self.alarms.set("x", soon, "read");
const ringWith = (alarms: ObjectAlarms): number => alarms.set("x", soon, "read");
const shared: ObjectMethods<Count> = { hidden: read };

function closeSoon({ alarms }: Self<Count>): void {
  alarms.set<typeof door>("x", soon, "close", 1);
  // @ts-expect-error The argument is a number.
  alarms.set<typeof door>("x", soon, "close", "text");
}

/** Without a type argument, the programs of earlier releases compile. */
const bell = object(
  "bell",
  { count: 0 },
  {
    ...door.methods,
    ...shared,
    read,
    ring,
    closeSoon,
    help: (self) => read(self) + ring(self) + ringWith(self.alarms),
    inherited: ({ alarms }) => alarms.set("x", soon, "hidden"),
    text: ({ alarms }, method: string, ...args: unknown[]) =>
      alarms.set("x", soon, method, ...args),
    spread: ({ alarms }, ...all: Parameters<ObjectAlarms["set"]>) => alarms.set(...all),
    replace(self, alarms: ObjectAlarms) {
      const own: typeof self = { ...self, alarms };
      return ring(own);
    },
  },
);

test("the compiler checks the method and the arguments of an alarm", () => {
  const kinds: readonly Kind[] = [door, bell];
  assert.equal(
    kinds.map(({ name }) => name),
    ["door", "bell"],
  );
});

test.run();
