/** The relay on real connections, with the streams of each runtime. */

import { test } from "uvu";
import * as assert from "uvu/assert";
import { systemClock, systemRandom } from "../../../node/process/system.ts";
import { must } from "../../../server/base/assert.ts";
import {
  Relay,
  type RelayedAnswer,
  type RelayedRequest,
} from "../../../server/replica/relay/relay.ts";
import { relayedRequest } from "../../server/relay-pair.ts";
import { closeStations, pair, secretOf } from "../../server/station.ts";
import { untilHolds } from "../../server/until-holds.ts";

test.after.each(closeStations);

type Body = RelayedAnswer["body"];

/** Returns a function that relays a request from node 1 to node 2, which answers with the body from `answer`. */
async function relaying(answer: (request: RelayedRequest) => Body) {
  const [one, two] = await pair({ secrets: secretOf("shared") });
  for (const end of [one, two]) {
    end.relay = new Relay({
      clock: systemClock,
      random: systemRandom,
      network: end.transport,
      // The machine of a test may be slow.
      limits: { brokenTicks: 100, silentTicks: 100, stalledTicks: 100 },
      onBug: (error) => end.bugs.push(error),
      execute: (request) => Promise.resolve({ status: 200, headers: {}, body: answer(request) }),
    });
  }
  return async (changes: Partial<RelayedRequest>): Promise<Body> => {
    const { signal } = new AbortController();
    const result = await must(one.relay, "a relay").send(two.id, relayedRequest(changes), signal);
    assert.ok(result.kind === "answered", result.kind);
    return result.answer.body;
  };
}

const isEqual = (body: Body, expected: Uint8Array): boolean =>
  body instanceof Uint8Array && Buffer.compare(body, expected) === 0;

test("thousands of small requests, and more large ones than the outbox holds, get their own answers", async () => {
  const send = await relaying(({ body }) => body);
  const large = systemRandom.bytes(400_000);
  const bodies = [
    systemRandom.bytes(9 << 20),
    ...Array.from({ length: 80 }, (_, i) => large.subarray(i)),
    ...Array.from({ length: 5_000 }, (_, i) => large.subarray(i, i + 20)),
  ];
  const equal = await Promise.all(bodies.map(async (body) => isEqual(await send({ body }), body)));
  assert.ok(equal.every(Boolean));
});

test("a stream of small and large chunks arrives in order, and stops when it is cancelled", async () => {
  const whole = systemRandom.bytes(4 << 20);
  let [offset, isCancelled] = [0, false];
  const source = new ReadableStream<Uint8Array>({
    pull(controller) {
      const end = offset + (offset % 2 === 0 ? 100_001 : 11);
      if (offset < whole.byteLength) controller.enqueue(whole.subarray(offset, end));
      offset = end;
    },
    cancel: () => void (isCancelled = true),
  });
  const send = await relaying(() => source);
  const chunks: Uint8Array[] = [];
  let bytes = 0;
  for await (const chunk of (await send({})) as ReadableStream<Uint8Array>) {
    chunks.push(chunk);
    bytes += chunk.byteLength;
    if (bytes >= whole.byteLength) break;
  }
  assert.ok(isEqual(Buffer.concat(chunks), whole));
  await untilHolds("the source is cancelled", () => isCancelled);
});

test.run();
