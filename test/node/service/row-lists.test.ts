/** `rows.list` returns all rows that were asked for, or fails. The node is simulated. */

import { test } from "uvu";
import * as assert from "uvu/assert";
import type { RowsOptions } from "../../../client/objects/kind.ts";
import { simulate } from "../../../lab/simulate.ts";
import { object } from "../../../client/objects/object.ts";
import { kvErrorOf } from "../../client/errors.ts";

const book = object(
  "book",
  {},
  {
    write({ rows }, keys: string[]) {
      for (const key of keys) rows.set(key, 1);
    },
    count: ({ rows }, options: RowsOptions) => rows.list(options).length,
    /** Lists with changes that are not stored yet. */
    keys({ rows }, options: RowsOptions) {
      rows.delete("c");
      rows.set("d", 1);
      return rows.list(options).map(([key]) => key);
    },
  },
);

test("a list of more than 10,000 rows fails, and `after` reads the rest", () =>
  simulate({ nodes: 1, objects: [book], seeds: 1 }, async (lab) => {
    const keys = Array.from({ length: 10_001 }, (_, at) => String(at).padStart(5, "0"));
    const one = lab.get(book, "one");
    for (let at = 0; at < keys.length; at += 100) await one.write(keys.slice(at, at + 100));
    for (const options of [{}, { limit: 20_000 }]) {
      const { code, message } = await kvErrorOf(one.count(options));
      assert.is(code, "too_large");
      assert.match(message, "more than 10000 rows begin with book/one/; read them in pages");
    }
    assert.is((await kvErrorOf(lab.kv.object(book, "one").count({}))).code, "too_large");
    assert.is(await one.count({ limit: 10_000 }), 10_000);
    assert.is(await one.count({ after: "00000", limit: 20_000 }), 10_000);
    assert.is(await one.count({ after: "09999" }), 1);
  }));

const lists: readonly [RowsOptions, string][] = [
  [{}, "a b bb d e"],
  [{ start: "b", end: "e" }, "b bb d"],
  [{ after: "b", limit: 2 }, "bb d"],
  [{ after: "d" }, "e"],
  [{ after: "d", reverse: true, limit: 2 }, "bb b"],
  [{ after: "a", start: "bb" }, "bb d e"],
  [{ after: "e", end: "bb", reverse: true }, "b a"],
  [{ prefix: "b", after: "b" }, "bb"],
  [{ prefix: "b", start: "d" }, ""],
  [{ start: "e", end: "a" }, ""],
  [{ limit: 0 }, ""],
  [{ after: null as never, limit: 1 }, "a"],
  [{ start: "d", end: null as never }, "d e"],
];

test("a node and a client list the same ranges", () =>
  simulate({ nodes: 1, objects: [book], seeds: 1 }, async (lab) => {
    for (const [at, [options, keys]] of lists.entries()) {
      const stubs = [lab.get(book, `node-${at}`), lab.kv.object(book, `client-${at}`)];
      for (const stub of stubs) {
        await stub.write(["a", "b", "bb", "c", "e"]);
        assert.is((await stub.keys(options)).join(" "), keys, JSON.stringify(options));
      }
    }
    const one = lab.get(book, "one");
    assert.match((await kvErrorOf(one.count({ limit: -1 }))).message, "`limit` of rows.list is -1");
    assert.match(
      (await kvErrorOf(one.count({ offset: 1 } as never))).message,
      "no option `offset`",
    );
  }));

test.run();
