/** The works with keys: single calls, transactions, queries and watches. */

import { json, text } from "../../../client/client.ts";
import { delivery, type Task, type Way, type Work } from "./task.ts";

const prefixOf = ({ name }: Task): string => `${name}/`;
const keyOf = (task: Task, at: number | string = "one"): string => prefixOf(task) + at;
const putOne = (task: Task) => task.kv.put(keyOf(task), task.value);
const putAll = (task: Task, at = 0) =>
  task.atOnce((item) => task.kv.put(keyOf(task, `${at}-${item}`), task.value));

/** Replaces a key if it exists. */
const transactionOf = (task: Task): object => ({
  if: [{ key: keyOf(task), exists: true }],
  then: [{ op: "put", key: keyOf(task), value: task.value }],
});

interface Row {
  readonly id: number;
  readonly status: string;
  readonly value: string;
}

const rowsOf = (task: Task) => task.kv.typed(json<Row>(), prefixOf(task));
const rowOf = ({ value }: Task, id: number): Row => ({ id, status: `s${id % 5}`, value });

async function storeRows(task: Task): Promise<void> {
  await rowsOf(task).index(["status"]).create();
  await task.atOnce((item) => rowsOf(task).put(String(item), rowOf(task, item)));
}

/** `body` is the query of `library` in the form of the HTTP API. */
const query = (body: object, library: Way): Work => ({
  kind: "bulk",
  setUp: storeRows,
  library,
  HTTP: (task) => task.ask("POST", `query?prefix=${prefixOf(task)}`, body),
  words: (task) => ["find", prefixOf(task), JSON.stringify(body)],
});

const revisionOf = async (task: Task): Promise<number> => (await putOne(task)).revision;

export const keyWorks: Record<string, Work> = {
  put: {
    library: (task, at) => task.kv.put(keyOf(task, at), task.value),
    HTTP: (task, at) => task.ask("PUT", `kv/${keyOf(task, at)}`, task.value),
    words: (task, at) => ["put", keyOf(task, at), task.value],
  },
  get: {
    setUp: putOne,
    library: async (task) => (await task.kv.get(keyOf(task)))?.text(),
    HTTP: (task) => task.ask("GET", `kv/${keyOf(task)}`),
    words: (task) => ["get", keyOf(task)],
  },
  "put-unique": {
    setUp: (task) => rowsOf(task).index(["id"], { unique: true }).create(),
    library: (task, at) => rowsOf(task).put(String(at), rowOf(task, at)),
    HTTP: (task, at) => task.ask("PUT", `kv/${keyOf(task, at)}`, rowOf(task, at)),
    words: (task, at) => ["put", keyOf(task, at), JSON.stringify(rowOf(task, at))],
  },
  "load-keys": {
    kind: "bulk",
    library: putAll,
    HTTP: (task, at) =>
      task.atOnce((item) => task.ask("PUT", `kv/${keyOf(task, `${at}-${item}`)}`, task.value)),
    commands(task, at) {
      const lineOf = (_: unknown, item: number): string =>
        `${JSON.stringify({ key: keyOf(task, `${at}-${item}`), value: task.value })}\n`;
      return task.run(["import", "-"], Array.from({ length: task.count }, lineOf).join(""));
    },
  },
  "list-keys": {
    kind: "bulk",
    setUp: putAll,
    library: (task) => Array.fromAsync(task.kv.list({ prefix: prefixOf(task) })),
    HTTP: (task) => task.readPages(`kv?prefix=${prefixOf(task)}&limit=1000`, "cursor", "cursor"),
    words: (task) => ["list", prefixOf(task)],
  },
  txn: {
    setUp: putOne,
    library(task) {
      const [key, { kv, value }] = [keyOf(task), task];
      return kv.txn().when({ key, exists: true }).do({ op: "put", key, value }).commit();
    },
    HTTP: (task) => task.ask("POST", "txn", transactionOf(task)),
    words: (task) => ["txn", JSON.stringify(transactionOf(task))],
  },
  transact: {
    setUp: putOne,
    library: (task) =>
      task.kv.transact(async (tx) => {
        const keys = task.kv.typed(text, prefixOf(task));
        if (await tx.get(keys, "one")) tx.put(keys, "one", task.value);
      }),
    async HTTP(task) {
      await task.ask("GET", `kv/${keyOf(task)}`);
      await task.ask("POST", "txn", transactionOf(task));
    },
  },
  "query-index": query({ where: { status: "s1" }, limit: 20 }, (task) =>
    rowsOf(task).findMany({ where: { status: "s1" }, limit: 20 }),
  ),
  "query-sort": query({ orderBy: [{ field: "id", sort: "desc" }], limit: 5 }, (task) =>
    rowsOf(task).findMany({ orderBy: { id: "desc" }, limit: 5 }),
  ),
  "query-totals": query({ totals: { by: "status", sum: "id" } }, (task) =>
    rowsOf(task).totals({ by: "status", sum: "id" }),
  ),
  "query-live": {
    library: delivery(
      (task, at) => rowsOf(task).put("one", rowOf(task, at)),
      async (task) => {
        const pages = rowsOf(task).live({ limit: 5 })[Symbol.asyncIterator]();
        await pages.next();
        return { [Symbol.asyncIterator]: () => pages };
      },
    ),
  },
  watch: {
    library: delivery(putOne, async (task) =>
      task.kv.watch({ prefix: prefixOf(task), since: await revisionOf(task) }),
    ),
    HTTP: delivery(putOne, async (task) =>
      task.deliveries(`watch?prefix=${prefixOf(task)}&since=${await revisionOf(task)}`),
    ),
    commands: delivery(putOne, async (task) =>
      task.deliveries(["watch", prefixOf(task), "--since", String(await revisionOf(task))]),
    ),
  },
};
