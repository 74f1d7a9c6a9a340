/** The life cycle of a request is the same in HTTP/1.1 and HTTP/2, and an exception ends only its request. */

import { routes } from "../../../server/app/app.ts";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { systemClock } from "../../../node/process/system.ts";
import { admissionLimits } from "../../../server/api/http/admission-limit.ts";
import { Admission } from "../../../server/api/http/admission.ts";
import { http1Limits } from "../../../server/api/http/http-limits.ts";
import { listen, type ListenOptions } from "../../../server/api/http/server.ts";
import { CutOff } from "../../../server/store/failure.ts";
import { TestStore } from "../../server/test-store.ts";
import { listenOptions } from "../../server/raw-http.ts";
import { untilHolds } from "../../server/until-holds.ts";
import { leavings, protocols, wireRequest } from "./wire-request.ts";
import type { Http2Request, Protocol, WireHead, WireRequest } from "./wire-request.ts";

const cleanUps: (() => Promise<void>)[] = [];

test.after.each(async () => {
  for (const cleanUp of cleanUps.splice(0)) await cleanUp();
});

/** A server whose time limits pass only when the test calls `sweep`. */
async function start(protocol: Protocol, more: Partial<ListenOptions> = {}) {
  const store = new TestStore();
  const admission = new Admission(admissionLimits, 0, routes);
  const bugs: unknown[] = [];
  const opened: WireRequest[] = [];
  let sweepOnce = (): void => {};
  const every = (_ms: number, run: () => void) => {
    sweepOnce = run;
    return { cancel() {} };
  };
  const listener = await listen({
    ...listenOptions(store, { admission }),
    clock: { ...systemClock, every },
    onBug: (error) => void bugs.push(error),
    ...more,
  });
  cleanUps.push(async () => {
    for (const request of opened) request.close();
    await listener.close(0);
  });
  const open = (head: WireHead): WireRequest => {
    const request = wireRequest(protocol, listener.port, head);
    opened.push(request);
    return request;
  };
  const { read, write } = admission.classLimits;
  const held = (): number =>
    listener.openRequests + listener.bodyBytes + read.inFlight + write.inFlight;
  return {
    ...{ store, bugs, listener, open },
    sweep: (count: number): void => {
      for (let done = 0; done < count; done++) sweepOnce();
    },
    begun: (count: number) =>
      untilHolds("the requests began", () => listener.openRequests === count),
    settled: () => untilHolds("no request holds anything", () => held() === 0),
  };
}

const put = { method: "PUT", target: "/v1/kv/a" };
const get = { method: "GET", target: "/v1/kv/a" };
const bug = new Error("planted");
const fails = (): never => {
  throw bug;
};

/** Routes that answer with the stream of `source`. */
const streaming = (source: UnderlyingDefaultSource<Uint8Array>): Partial<ListenOptions> => ({
  direct: () => new Response(new ReadableStream(source, { highWaterMark: 0 })) as never,
});

for (const protocol of protocols) {
  test(`${protocol}: a body that stalls gets 408`, async () => {
    const { open, sweep, begun, settled, bugs } = await start(protocol);
    const requests = ([500_000, 9, "none"] as const).map((length) =>
      open({ ...put, length }).send("x"),
    );
    await begun(3);
    sweep(http1Limits.bodySweeps + 1);
    for (const request of requests) {
      const { status, json } = await request.ended();
      assert.equal([status, json["outcome"]], [408, "not_applied"]);
    }
    await settled();
    assert.equal(bugs, []);
  });

  test(`${protocol}: a body that is cut is not stored`, async () => {
    const { open, begun, settled, store, bugs } = await start(protocol);
    for (const length of [500_000, "none"] as const) {
      for (const way of leavings) {
        const request = open({ ...put, length }).send("part");
        await begun(1);
        request.leave(way);
        await settled();
        assert.is(store.writes, 0, `${length}, ${way}`);
      }
    }
    assert.equal(bugs, []);
  });

  test(`${protocol}: bodies without a length take only the memory of their bytes`, async () => {
    const { open, begun, settled, listener } = await start(protocol, {
      limits: { readingBytesMax: 200_000 },
    });
    const small = Array.from({ length: 100 }, () => open({ ...put, length: "none" }).send("v"));
    await begun(100);
    const large = open({ ...put, length: "none" }).send("x".repeat(150_000));
    await untilHolds("the large body has arrived", () => listener.bodyBytes === 150_000);
    const second = await open({ ...put, length: "none" })
      .send("x".repeat(150_000))
      .ended();
    assert.equal([second.status, second.json["outcome"]], [429, "not_applied"]);
    for (const request of [...small, large]) request.finish();
    for (const request of [...small, large]) assert.ok((await request.ended()).status < 300);
    await settled();
  });

  test(`${protocol}: a client that expects 100 gets it, unless its body is not wanted`, async () => {
    const { open } = await start(protocol);
    const headers = { expect: "100-continue" };
    const wanted = open({ ...put, headers, length: 1 });
    await untilHolds("the client may continue", () => wanted.hasContinue);
    assert.is((await wanted.send("v").finish().ended()).status, 201);
    const unwanted = await open({ ...put, headers, length: 2 << 20 }).ended();
    assert.equal([unwanted.status, unwanted.hasContinue], [413, false]);
    assert.is((await open({ ...put, headers: { expect: "more" }, length: 1 }).ended()).status, 417);
  });

  test(`${protocol}: an exception gets status 500 with a true outcome`, async () => {
    const cases: readonly (readonly [Partial<ListenOptions>, string])[] = [
      [{ bodyBytesMax: fails }, "not_applied"],
      [{ direct: fails }, "unknown"],
      [{ direct: () => Promise.reject(bug) }, "unknown"],
      [{ direct: () => null, fetch: fails }, "unknown"],
      [{ answered: (_asked, status) => status === 500 || fails() }, "unknown"],
    ];
    for (const [more, outcome] of cases) {
      const { open, settled, bugs } = await start(protocol, more);
      const { status, json } = await open({ ...put, length: 1 })
        .send("v")
        .finish()
        .ended();
      assert.equal([status, json["code"], json["outcome"]], [500, "internal", outcome]);
      assert.equal(bugs, [bug]);
      await settled();
    }
  });

  test(`${protocol}: an exception in a timer ends only its request`, async () => {
    const answered = (_asked: unknown, status: number) => status < 400 || fails();
    const { open, sweep, begun, settled, bugs } = await start(protocol, { answered });
    const late = open({ ...put, length: 500_000 });
    await begun(1);
    sweep(http1Limits.bodySweeps + 1);
    assert.is((await late.ended()).end, "cut");
    assert.equal(bugs, [bug]);
    await settled();
    assert.is((await open({ method: "GET", target: "/livez" }).ended()).status, 200);
  });

  test(`${protocol}: an exception in a new connection ends only that`, async () => {
    const { open, bugs } = await start(protocol, { tls: fails });
    assert.is((await open(get).ended()).end, "cut");
    assert.equal(bugs, [bug]);
  });

  test(`${protocol}: a stream ends properly only if it is complete`, async () => {
    for (const ending of [null, new CutOff("on purpose"), bug]) {
      const next = Promise.withResolvers<void>();
      const { open, settled, bugs } = await start(
        protocol,
        streaming({
          start: (controller) => controller.enqueue(Uint8Array.of(97)),
          pull: (controller) =>
            next.promise.then(() => (ending ? controller.error(ending) : controller.close())),
        }),
      );
      const request = open(get);
      await untilHolds("the stream has begun", () => request.text === "a");
      next.resolve();
      assert.is((await request.ended()).end, ending ? "cut" : "whole");
      assert.equal(bugs, ending === bug ? [bug] : []);
      await settled();
    }
  });

  test(`${protocol}: a reader that stalls is cut off, and its source is cancelled`, async () => {
    let isCancelled = false;
    const { open, sweep, begun, settled, bugs } = await start(
      protocol,
      streaming({
        pull: (controller) => controller.enqueue(new Uint8Array(100_000)),
        cancel: () => void (isCancelled = true),
      }),
    );
    open({ ...get, stalls: true });
    await begun(1);
    await untilHolds("the source was cancelled", () => {
      sweep(http1Limits.stuckSweeps + 2);
      return isCancelled;
    });
    await settled();
    assert.equal(bugs, []);
  });
}

test("HTTP/2: a body that differs from its declared length is not stored", async () => {
  const { open, settled, store, bugs } = await start("HTTP/2");
  for (const body of ["", "a", "abc"]) {
    const { status, end } = await open({ ...put, length: 2 })
      .send(body)
      .finish()
      .ended();
    assert.ok(status === 400 || end === "cut", `${body}: ${status}`);
  }
  await settled();
  assert.equal([store.writes, bugs], [0, []]);
});

test("HTTP/2: a slow reader is cut off only when it stops to read", async () => {
  const body = new Uint8Array(1 << 20);
  const whole = { direct: () => ({ status: 200, headers: {}, body }) };
  for (const answering of [whole, streaming({ pull: (controller) => controller.enqueue(body) })]) {
    const { open, sweep, settled } = await start("HTTP/2", answering);
    const request = open({ ...get, stalls: true }) as Http2Request;
    await untilHolds("the answer has begun", () => request.status === 200);
    for (let bytes = 1_000; bytes <= 5_000; bytes += 1_000) {
      request.allow(1_000);
      await untilHolds("a part has arrived", () => request.text.length === bytes || !!request.end);
      assert.is(request.end, null);
      sweep(http1Limits.stuckSweeps / 2);
    }
    sweep(http1Limits.stuckSweeps);
    assert.is((await request.ended()).end, "cut");
    await settled();
  }
});

test("HTTP/2: requests that arrive with the end of their connection hold nothing", async () => {
  const { open, settled, bugs } = await start("HTTP/2");
  for (let cycle = 0; cycle < 10; cycle++) {
    for (const method of ["PUT", "HEAD"]) {
      for (const expect of ["100-continue", "more"])
        (open({ ...put, method, headers: { expect }, length: 1 }) as Http2Request).abandon();
    }
    await open(get).ended();
  }
  await settled();
  assert.equal(bugs, []);
});

test.run();
