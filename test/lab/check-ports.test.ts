/** The checks for own logs and networks accept those of kv, and name what is wrong with others. */

import { test } from "uvu";
import * as assert from "uvu/assert";
import { checkLogStore, checkNetwork, type LogStore, type Network } from "../../lab/simulate.ts";
import { index } from "../../server/raft/entry.ts";
import type { RaftLog } from "../../storage/log/raft-log.ts";
import { identityOf } from "../server/peer-identities.ts";
import { closeStations, pair } from "../server/station.ts";
import { logs } from "./checked-logs.ts";

test.after.each(closeStations);

/** `log` with some methods replaced. */
const withOther = (log: RaftLog, other: Partial<LogStore>): LogStore =>
  new Proxy(log, {
    get: (_, name) => {
      const value: unknown = Reflect.get(name in other ? other : log, name, log);
      return typeof value === "function" ? value.bind(log) : value;
    },
  });

test("the log of kv keeps the rules", () => checkLogStore(logs((log) => log)));

test("a broken rule of a log is named", async () => {
  const messageOf = async (change: (log: RaftLog) => Partial<LogStore>): Promise<string> => {
    const make = logs((log) => withOther(log, change(log)));
    return String(await checkLogStore(make).catch((error: unknown) => error));
  };
  assert.match(
    await messageOf((log) => ({
      entries: (from, through) => log.entries(from, through, Infinity),
    })),
    /returns \d+ bytes/,
  );
  assert.match(await messageOf(() => ({ term: () => null })), /`term\(\d+\)` is null/);
  assert.match(
    await messageOf((log) => ({ compact: (through) => log.compact(index(through + 1)) })),
    /the log store breaks a rule/,
  );
  assert.match(await messageOf(() => ({ append: () => "written" })), /`lastIndex` is 0/);
});

test("the network of kv keeps the rules", () =>
  checkNetwork(async (deliver) => {
    const [one, two] = await pair();
    const take = (): void => {
      for (const station of [one, two]) {
        const from = station === one ? two.id : one.id;
        for (const message of station.messages.splice(0)) deliver(station.id, from, message);
      }
    };
    const timer = setInterval(take, 1);
    return { one: one.transport, two: two.transport, close: () => clearInterval(timer) };
  }));

test("a broken rule of a network is named", async () => {
  const messageOf = async (change: Partial<Network>): Promise<string> => {
    const checked = checkNetwork((deliver) => {
      const network = (from: number, to: number): Network => ({
        send(peer, message) {
          if (peer === to) deliver(to, from, message);
          return peer === to;
        },
        flush: () => {},
        isConnected: (peer) => peer === to,
        identityOf: (peer) => (peer === to ? identityOf(to) : null),
        ...change,
      });
      return { one: network(1, 2), two: network(2, 1) };
    });
    return String(await checked.then(() => "kept").catch((error: unknown) => error));
  };
  assert.is(await messageOf({}), "kept");
  assert.match(await messageOf({ send: () => true }), "returns true for a node without");
  assert.match(await messageOf({ identityOf: () => identityOf(3) }), "is that of 3");
  const throwing = (): boolean => {
    throw new Error("no connection");
  };
  assert.match(await messageOf({ send: throwing }), "`send` throws: Error: no connection");
});

test.run();
