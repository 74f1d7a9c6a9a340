/** The chunks of `respondToChat`. `test/e2e/web-ai-chat.release.test.ts` gives them to the real `useChat`. */

import { test } from "uvu";
import * as assert from "uvu/assert";
import { z } from "zod";
import { text, type Stream } from "../../../../../client/client.ts";
import type { Lab } from "../../../../../lab/simulate.ts";
import { story } from "../../jobs/lab/job-scene.ts";
import { rejection, relayedClient } from "../../../../lab/relayed-client.ts";
import { restart } from "./stream-scene.ts";

const ask = <T>(stream: Stream<T>, method: string) =>
  stream.respondToChat(new Request("http://app/chat", { method }));

/** The values of each chunk, such as `text-delta t a`. */
async function chunksIn(response: Response): Promise<string[]> {
  const lines = [...(await response.text()).matchAll(/^data: (.*)$/gm)];
  return lines.map(([, data = ""]) =>
    data === "[DONE]" ? data : Object.values(JSON.parse(data) as object).join(" "),
  );
}

/** The chunks that a page gets while the stream `s` has these attempts. */
async function followed(lab: Lab, attempts: unknown[][], end: "close" | "delete" = "close") {
  const stream = lab.kv.stream("s");
  await restart(lab);
  const chunks = chunksIn(await ask(stream, "POST"));
  for (const attempt of attempts) {
    await restart(lab, ...attempt);
    await lab.sleep("1s");
  }
  await stream[end]();
  return chunks;
}

const start = (messageId?: string) => ({ type: "start", messageId });
const step = { type: "start-step" };
const part = (data: string) => ({ type: "data-part", data });

story("a retry removes the earlier attempt, and keeps the first id", async (lab) => {
  const attempts = [
    [part("a"), start("1"), step, part("b")],
    [start("2"), step, part("c"), step, part("d")],
  ];
  assert.equal(await followed(lab, attempts), [
    ...["start 1", "start-step", "data-part a", "data-part b", "reset-step"],
    ...["start", "data-part c", "start-step", "data-part d", "[DONE]"],
  ]);
});

story("a retry that cannot remove all parts is an error", async (lab) => {
  const chunks = await followed(lab, [[start(), step, part("a"), step], [part("b")]]);
  assert.equal(chunks.slice(-2), ["start-step", "error The reply has restarted."]);
});

story("a retry before the first part leaves a continued message alone", async (lab) => {
  const attempt = [start("1"), { type: "tool-output-available" }];
  assert.not.ok((await followed(lab, [attempt, attempt])).includes("reset-step"));
});

story("strings are the text of the reply", async (lab) => {
  assert.equal(await followed(lab, [["a"], ["b", "c"]]), [
    ...["start", "start-step", "text-start text", "text-delta text a", "reset-step"],
    ...["text-start text", "text-delta text b", "text-delta text c"],
    ...["text-end text", "finish", "[DONE]"],
  ]);
  const lines = lab.kv.stream("lines", text);
  await lines.appending("a\r\n").and(lines.closing()).commit();
  assert.ok((await chunksIn(await ask(lines, "POST"))).includes("text-delta text a\r\n"));
  assert.is((await rejection(ask(lab.kv.stream("lines"), "POST"))).code, "undecodable");
});

story("a reply that fails or cannot be read never looks complete", async (lab) => {
  const chunks = await followed(lab, [["a"]], "delete");
  assert.equal(chunks.slice(-2), ["reset-step", "error The reply has failed."]);

  await restart(lab, { ...part("a"), note: "secret" }, 7);
  const schema = z.object({ type: z.string(), data: z.string() });
  assert.equal(await chunksIn(await ask(lab.kv.stream("s", schema), "GET")), [
    ...["start", "start-step", "data-part a", "error The reply cannot be read (undecodable)."],
  ]);

  const { kv } = relayedClient(lab);
  const cut = chunksIn(await ask(kv.stream("s"), "GET"));
  await lab.sleep("1s");
  await kv.close();
  assert.match((await cut).at(-1) ?? "", /^error The reply cannot be read/);
});

story("a page resumes a finished reply only if that replaces its message", async (lab) => {
  const stream = lab.kv.stream("s");
  const statuses = async () => [
    (await ask(stream, "GET")).status,
    (await ask(stream, "POST")).status,
  ];
  assert.equal(await statuses(), [204, 404]);
  await followed(lab, [[start()]]);
  assert.equal(await statuses(), [204, 200]);
  await stream.delete();
  await followed(lab, [[start("1")]]);
  assert.equal(await statuses(), [200, 200]);
});

story("a silent reply sends comments", async (lab) => {
  const stream = lab.kv.stream("s");
  await stream.create();
  const body = (await ask(stream, "POST")).text();
  await lab.sleep("12s");
  await stream.close();
  assert.match(await body, /^(?::\n\n){3,}data: \[DONE\]\n\n$/);
});

test.run();
