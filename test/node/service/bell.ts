/** A kind whose alarms note when they ran. As a program, it is a service with the flags of a node. */

import { object, Refusal, serve } from "../../../node/service/service.ts";

export interface Rung {
  readonly count: number;
  /** `self.now` at the last run. */
  readonly at: number;
}

export const bell = object(
  "bell",
  { rings: 0, calls: 0, isBroken: false },
  {
    /** Returns the time of the alarm. */
    set: ({ alarms }, name: string, delay: number, method: string = "ring") =>
      alarms.set(name, { delay }, method, name),
    setAt: ({ alarms }, name: string, at: number) => alarms.set(name, { at }, "ring", name),
    /** With a count of 0, it only changes the state. */
    setMany({ alarms, state }, count: number, delay: number) {
      const call = state.calls++;
      for (let number = 0; number < count; number++) {
        const name = `${call}-${number}`;
        alarms.set(name, { delay }, "ring", name);
      }
    },
    /** Writes as many keys as `count` alarms with a delay have. */
    setRows({ rows }, count: number) {
      for (let row = 0; row < 3 * count; row++) rows.set(`row ${row}`, "x".repeat(50));
    },
    /** Sends `count` messages that ring another bell. */
    tell({ send }, id: string, count: number): void {
      for (let sent = 0; sent < count; sent++) send(bell, id).ring("told");
    },
    cancel: ({ alarms }, name: string) => alarms.delete(name),
    setBroken: ({ state }, isBroken: boolean) => void (state.isBroken = isBroken),
    ring({ now, rows, state }, name: string) {
      if (state.isBroken) throw new Error("the bell is broken\nand stays so");
      state.rings++;
      rows.set(name, { count: (rows.get<Rung>(name)?.count ?? 0) + 1, at: now });
    },
    /** Rings without a pause, until it has rung `count` times. */
    peal({ alarms, state }, count: number) {
      if (++state.rings < count) alarms.set("peal", { delay: 0 }, "peal", count);
    },
    refuse() {
      throw new Refusal("not today");
    },
    rung: ({ rows }, name: string) => rows.get<Rung>(name) ?? null,
    rings: ({ state }) => state.rings,
  },
);

if (import.meta.main) await serve([bell]);
