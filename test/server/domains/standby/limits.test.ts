/** Settings of a standby that its source would reject, and work that must end with the files of the source. */

import { test } from "uvu";
import * as assert from "uvu/assert";
import { parseRate } from "../../../../node/config/follow-settings.ts";
import type { SnapshotStore } from "../../../../server/ports.ts";
import { index } from "../../../../server/raft/entry.ts";
import type { FeedSource } from "../../../../server/domains/standby/feed.ts";
import { Followers } from "../../../../server/domains/standby/followers.ts";
import { answerAdmitted } from "../../../../server/api/operations/dispatcher.ts";
import type { Admitted } from "../../../../server/api/operations/operation.ts";
import { routes } from "../../../../server/app/app.ts";
import { notStandby, type SourcePort, type StandbyPort } from "../../../../server/store/standby.ts";
import { TestTime } from "../../../test-time.ts";

const answerOf = (operations: object, method: string, target: string, body: unknown = "") =>
  answerAdmitted(routes.resourceOf(target), {
    ...{ head: new Request(`http://kv${target}`, { method }), target },
    ...{ port: { operations }, requester: {} },
    body: new TextEncoder().encode(JSON.stringify(body)),
  } as unknown as Admitted);

test("each rate that a standby accepts is accepted by its source", async () => {
  const asked: (number | null)[] = [];
  const standby = {
    changeStandby: async (change: { readonly rateBytes?: number | null }) => {
      asked.push(change.rateBytes ?? null);
      return notStandby;
    },
  } as unknown as StandbyPort;
  for (const bytes of [65_535, 65_536, 1.5e5 + 0.5, 1e12, 1e12 + 1, Number.MAX_SAFE_INTEGER, "1"])
    await answerOf(standby, "PUT", "/v1/standby/rate", { bytes });
  assert.equal(asked, [65_536, 1e12]);
  asked.push(parseRate({ text: "1000GB", from: "the rate" }));
  for (const text of ["1001GB", "999999999999GB", "10", "10M", "-1MB", ""])
    assert.throws(
      () => parseRate({ text, from: "the rate" }),
      /is not a rate from 65536 bytes/,
      text,
    );

  const source = { follow: async () => notStandby } as unknown as SourcePort;
  for (const rate of asked) {
    const answer = await answerOf(source, "GET", `/v1/log/copy?rate=${rate}`);
    assert.is(answer.status, 409, "the request has reached the source");
  }
});

test("a source that closes its files does not continue a copy of them", () => {
  const time = new TestTime();
  let [isMaking, made] = [false, 0];
  const copies: Partial<SnapshotStore> = {
    newest: null,
    get makingIndex() {
      return isMaking ? index(9) : null;
    },
    make: () => {
      isMaking = true;
      made++;
      return null;
    },
    work: () => {
      time.nowMs += 5;
      return "more";
    },
    discard: () => void (isMaking = false),
  };
  const files = { copies, log: { firstIndex: index(9) } } as unknown;
  const source = files as FeedSource & { readonly copies: SnapshotStore };
  const followers = new Followers({ clock: time.clock(), source: () => source });
  const opened = followers.copy(null, { name: "far", address: null, rateBytes: null });
  assert.ok(opened.ok);
  if (!opened.ok) return;
  opened.stream.next(() => {});
  time.run(100);
  followers.endAll("the node stops");
  copies.discard?.();
  time.run(100);
  assert.equal([isMaking, made], [false, 1]);
});

test.run();
