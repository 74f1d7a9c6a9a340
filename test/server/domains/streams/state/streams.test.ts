/** Streams in the state machine: offsets, producers, restarts and the sweep. */

import { test } from "uvu";
import * as assert from "uvu/assert";
import "../../../../../server/app/domains.ts";
import { MapRequests } from "../../../../../lab/state/map-requests.ts";
import { MapRows } from "../../../../../lab/state/map-rows.ts";
import { index } from "../../../../../server/raft/entry.ts";
import {
  decodeCommand,
  encodeCommand,
} from "../../../../../server/state/commands/command-codec.ts";
import type { Command, CommandResult } from "../../../../../server/state/commands/command.ts";
import { decodeResult, encodeResult } from "../../../../../server/state/commands/result-codec.ts";
import type { Row } from "../../../../../server/state/commands/row.ts";
import {
  streamOperation,
  type StreamOperation,
} from "../../../../../server/domains/streams/state/stream.ts";
import { execute } from "../../../../../server/state/keys/execute.ts";
import { newestRules } from "../../../../../server/state/keys/newest-rules.ts";
import {
  headKey,
  headOf,
  spanOf,
} from "../../../../../server/domains/streams/state/stream-rows.ts";

type Asked = Omit<Partial<StreamOperation>, "value"> & { readonly value?: string };

class Scene {
  readonly all = new Map<string, Row>();
  timeMs = 0;
  #revision = 100;
  readonly #rows = new MapRows(this.all);
  readonly #requests = new MapRequests();

  #run(given: Command): CommandResult {
    const command = decodeCommand(encodeCommand(given)) as Command;
    const entry = { index: index(++this.#revision), timeMs: ++this.timeMs };
    return execute(this.#rows, this.#requests, { command, entry, rules: newestRules() });
  }

  /** Returns the result of the last operation, or the reason of the failure. */
  do(...asked: Asked[]) {
    const then = asked.map(({ action = "write", value = "", ...more }) => ({
      ...{ ...streamOperation("s", action), ...more },
      value: new TextEncoder().encode(value),
    }));
    const result = this.#run({ op: "transaction", conditions: [], then, otherwise: [] });
    assert.equal(decodeResult(encodeResult(result)), result);
    if (result.op === "failed") return "reason" in result.why ? result.why.reason : "";
    const last = result.op === "transaction" ? result.results.at(-1) : undefined;
    return last?.op === "stream" ? last : "";
  }

  get head() {
    return headOf(this.all.get(headKey("s")) ?? null);
  }

  /** The messages, which must form a chain up to the last offset. */
  get text(): string {
    let [text, at] = ["", 0];
    for (const key of [...this.all.keys()].sort()) {
      const span = spanOf("s", this.head?.id ?? 0, key);
      if (span === null) continue;
      assert.is(span.from, at);
      [text, at] = [text + new TextDecoder().decode(this.all.get(key)?.value), span.to];
    }
    assert.is(at, this.head?.tail.at ?? 0);
    return text;
  }

  /** Returns the number of entries that it takes. */
  sweep(): number {
    for (let entries = 0; ; entries++) {
      const result = this.#run({ op: "expire" });
      if (result.op === "expired" && result.keys.length === 0) return entries;
    }
  }
}

test("appends form a chain, also within one entry, and `after` demands the last offset", () => {
  const scene = new Scene();
  assert.is(scene.do({ action: "append", value: "a" }), "streamUnknown");
  scene.do({ value: "a" }, { value: "b" }, { value: "c" });
  const after = scene.head?.tail ?? null;
  scene.do({ value: "d", after });
  assert.is(scene.do({ value: "e" }, { value: "f", after }), "streamMoved");
  assert.is(scene.do({ value: "e", contentType: "text/plain" }), "streamType");
  scene.do({ closes: true });
  assert.equal([scene.do({ value: "e" }), scene.text], ["streamClosed", "abcd"]);
});

test("a producer's append is stored once, in its order, and not after a later epoch", () => {
  const scene = new Scene();
  const send = (epoch: number, seq: number) => {
    const done = scene.do({ value: `${epoch}${seq} `, producer: { id: "p", epoch, seq } });
    return typeof done === "string" ? done : done.repeatedThrough;
  };
  assert.equal(
    [
      send(0, 1),
      send(0, 0),
      send(0, 1),
      send(0, 0),
      send(0, 3),
      send(1, 1),
      send(1, 0),
      send(0, 2),
    ],
    ["producerGap", null, null, 1, "producerGap", "epochUnstarted", null, "producerFenced"],
  );
  assert.is(scene.text, "00 01 10 ");
});

test("a restart empties only the stream of its owner, and an empty stream keeps its offset", () => {
  const scene = new Scene();
  scene.do({ action: "create" });
  const empty = scene.head?.tail;
  scene.do({ action: "restart", owner: "a" });
  assert.equal(scene.head?.tail, empty);
  scene.do({ value: "first", closes: true, after: empty ?? null });
  assert.is(scene.do({ action: "restart", owner: "b" }), "streamOwned");
  scene.do({ action: "restart", owner: "a" }, { value: "second" });
  assert.ok((scene.head?.tail.start ?? 0) > (empty?.start ?? Infinity));
  scene.sweep();
  assert.equal([scene.text, scene.all.size], ["second", 2]);
  scene.do({ closes: true });
  assert.is(scene.do({ action: "restart", owner: "a" }), "streamOwned");
});

test("a deletion and an expiry leave no rows, and a stream that is created meanwhile stays whole", () => {
  const scene = new Scene();
  for (let nth = 0; nth < 1_000; nth++) scene.do({ value: "x" });
  scene.do(
    { action: "delete" },
    { value: "old" },
    { action: "delete" },
    { value: "new", idleMs: 100 },
  );
  assert.is(scene.sweep(), 3);
  assert.equal([scene.text, scene.all.size], ["new", 2]);
  scene.timeMs += 100;
  scene.do({ action: "renew" });
  scene.timeMs += 100;
  assert.is(scene.sweep(), 0);
  scene.timeMs += 20;
  scene.sweep();
  assert.equal([...scene.all.keys()], []);
});

test("an import chooses the offsets, and later ones grow with the revision, which a restore lets jump", () => {
  const scene = new Scene();
  const start = 5_000;
  scene.do(
    { action: "create", offset: { start, at: 0 } },
    { value: "a", offset: { start, at: 7_000 } },
  );
  assert.is(scene.do({ value: "a", offset: { start, at: 7_000 } }), "streamMoved");
  scene.do({ value: "b" });
  assert.equal([scene.head?.tail, scene.text], [{ start, at: 7_002 }, "ab"]);
});

test.run();
