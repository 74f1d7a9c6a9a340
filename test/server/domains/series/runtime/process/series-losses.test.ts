/** The client sends the last values of series, and says so if it has lost any. */

import { execFile } from "node:child_process";
import { createServer } from "node:http";
import type { AddressInfo } from "node:net";
import { text } from "node:stream/consumers";
import { promisify } from "node:util";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { simulate, type Story } from "../../../../../../lab/simulate.ts";
import { refusal, rejection, relayedClient } from "../../../../../lab/relayed-client.ts";

const story = (name: string, run: Story): void =>
  test(name, () => simulate({ nodes: 1, seeds: 1 }, run));

story("the values before `close` are sent, and those after it get a warning", async (lab) => {
  const { kv, warnings } = relayedClient(lab);
  kv.series.count("a");
  const flushed = kv.series.flush();
  kv.series.count("a", 2);
  kv.close();
  await flushed;
  const { series } = await lab.kv.series.get("a");
  assert.equal([series["a"]?.reduce((all, { sum }) => all + sum, 0), warnings], [3, []]);
  kv.series.count("a");
  assert.equal(warnings, ["kv: values for series were dropped: the client is closed"]);
  assert.is((await rejection(kv.series.flush())).code, "aborted");
});

story("a closed client that reaches no node gives up soon, with a warning", async (lab) => {
  const { kv, warnings } = relayedClient(lab, () => refusal(503, "no_leader"));
  kv.series.count("a");
  kv.close();
  assert.match((await rejection(kv.series.flush())).message, "were dropped");
  assert.ok(lab.now < 3_000, `${lab.now} ms`);
  assert.equal(warnings, ["kv: values for series were dropped: no node has taken them"]);
});

story("`flush` rejects once for values that were refused, also before it", async (lab) => {
  let isRefused = true;
  const { kv } = relayedClient(lab, (_request, send) =>
    isRefused ? refusal(400, "bad_request") : send(),
  );
  kv.series.count("a");
  const errors = await Promise.all([kv.series.flush(), kv.series.flush()].map(rejection));
  for (const { message } of errors) assert.match(message, "values for series were refused");
  kv.series.count("a");
  await lab.sleep("2s");
  isRefused = false;
  assert.is((await rejection(kv.series.flush())).code, "bad_request");
  kv.series.count("a");
  await kv.series.flush();
});

story("values count in their own bucket, whenever the client began its sum", async (lab) => {
  await lab.sleep(19_900 - (Date.now() % 10_000));
  lab.kv.series.count("a");
  await lab.sleep(200);
  lab.kv.series.count("a");
  await lab.kv.series.flush();
  const { series } = await lab.kv.series.get("a", { from: "-5s" });
  assert.equal(
    series["a"]?.map(({ sum }) => sum),
    [1, 1],
  );
});

test("a program that ends sends its values, and `process.exit` prints a warning", async () => {
  const bodies: string[] = [];
  const server = createServer((request, response) => {
    void text(request).then((body) => response.end(String(bodies.push(body))));
  });
  await new Promise<void>((resolve) => server.listen(0, "127.0.0.1", resolve));
  const { port } = server.address() as AddressInfo;
  const run = async (end: string): Promise<string> => {
    const program = `import { connect } from "${import.meta.resolve("../../../../../../client/client.ts")}";
      connect("127.0.0.1:${port}", { discover: false }).series.count("visits"); ${end}`;
    const flag = "Deno" in globalThis ? "eval" : "-e";
    return (await promisify(execFile)(process.execPath, [flag, program])).stderr;
  };
  try {
    assert.is(await run(""), "");
    assert.match(bodies.join(), '"name":"visits"');
    assert.match(
      await run("process.exit(0)"),
      "the program ends before values for series were sent",
    );
  } finally {
    server.close();
  }
});

test.run();
