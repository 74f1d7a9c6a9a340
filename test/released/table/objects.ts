/** The programs of the table that call the objects of a service. */

import { until } from "../../e2e/wait.ts";
import { storedPairs, type TableProgram, type TableStage } from "./stage.ts";

/** It starts with every package that has `kv/service`. */
export const tableService = `
import { object, Refusal, serve } from "kv/service";
const counter = object("counter", { n: 0 }, {
  add: ({ state }) => ++state.n,
  note: ({ rows }) => void rows.set("note", [1]),
  refuse({ state }) { state.n++; throw new Refusal("no"); },
  fail({ state }) { state.n++; throw new Error("no"); },
  setInvalidDate: ({ state }) => void (state.d = new Date("x")),
  plan({ alarms, send }) { alarms.set("soon", { delay: 1 }, "add"); send("counter", "b").add(); },
  sendToDot: ({ send }) => void send("counter", ".", { delay: "1h" }).add(),
});
const shop = object("shop", { coupons: { A: { used: 0 }, B: { used: 0 } } }, {
  revoke({ state }) { delete state.coupons.A; delete state.coupons.B; },
  redeem: ({ state }) => ++state.coupons.A.used,
});
await serve([counter, shop]);
`;

const deliveryMs = 10_000;

async function statusOfCall({ node }: TableStage, path: string): Promise<number> {
  const request = { headers: { "Content-Type": "application/json" }, body: "[]" };
  return (await node.ask("POST", `/v1/objects/${path}`, request)).status;
}

/** The result has the status of each call, and the keys after the last call. */
function calling(
  kind: string,
  methods: readonly string[],
  results: TableProgram["results"],
): TableProgram {
  return {
    name: `${kind}: ${methods.join(", ")}`,
    async run(stage) {
      const statuses: number[] = [];
      for (const method of methods) statuses.push(await statusOfCall(stage, `${kind}/a/${method}`));
      return [...statuses, ...(await storedPairs(stage.kv))];
    },
    results,
  };
}

export const objectPrograms: readonly TableProgram[] = [
  calling("counter", ["add", "add", "note"], {
    "2b670db5": [200, 200, 200, 'counter/a={"n":2}', "counter/a/note=[1]"],
  }),
  calling("counter", ["add", "refuse", "fail", "missing"], {
    "2b670db5": [200, 409, 500, 404, 'counter/a={"n":1}'],
  }),
  calling("counter", ["setInvalidDate"], { "2b670db5": [200, 'counter/a={"n":0,"d":null}'] }),
  calling("shop", ["revoke", "redeem"], {
    "2b670db5": [200, 500, 'shop/a={"coupons":{}}'],
    "4ab1c1f5": [200, 200, 'shop/a={"coupons":{"A":{"used":1},"B":{"used":0}}}'],
    "6755b4cf": [
      200,
      500,
      'shop/a={"coupons":{}}',
      'shop/a{shop/a}/deleted=[["coupons","A"],["coupons","A","used"],["coupons","B"],["coupons","B","used"]]',
    ],
  }),
  {
    name: "an alarm and a message run once",
    async run(stage) {
      await statusOfCall(stage, "counter/a/plan");
      await until("no call is pending", deliveryMs, async () => {
        return (await stage.kv.count({ prefix: "counter///" })) === 0;
      });
      return (await stage.kv.getMany(["counter/a", "counter/b"])).map((entry) => entry?.text());
    },
    results: { "1cac0c90": ['{"n":1}', '{"n":1}'] },
  },
  {
    name: "a method sends a message to the id of one dot",
    run: (stage) => statusOfCall(stage, "counter/a/sendToDot"),
    results: { "1cac0c90": 200, "4ab1c1f5": 400, "6755b4cf": 200 },
  },
];
