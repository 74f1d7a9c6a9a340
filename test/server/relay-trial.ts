/** A trial of two relays under faults. A seeded test and a fuzz target make its choices. */

import * as assert from "uvu/assert";
import type { RelayLimits } from "../../server/replica/relay/relay-limits.ts";
import {
  RelayBroken,
  type RelayedAnswer,
  type RelayedRequest,
} from "../../server/replica/relay/relayed.ts";
import { RelayPair, type RelayEnd, type SentRelay } from "./relay-pair.ts";

/** Small limits, so that small bodies meet all of them. */
export const smallRelayLimits: Partial<RelayLimits> = {
  exchangesMax: 8,
  requestsBytesMax: 1_500,
  answersBytesMax: 500,
  partBytesMax: 16,
  windowBytes: 64,
};

/** Returns a number from 0 to less than `limit`. */
type Choose = (limit: number) => number;

/** Returns the source of the choices of one part of the trial. */
type Choices = (part: "executor" | "network" | "requests" | "faults") => Choose;

interface Plan {
  readonly body: Uint8Array;
  readonly answer: Uint8Array;
  readonly isStream: boolean;
  readonly delayMs: number;
  readonly from: RelayEnd;
  sent: SentRelay | null;
  executions: number;
  /** The caller's process has died, so no result is due. */
  isOrphan: boolean;
  streamed: Promise<void> | null;
  streamEnd: "open" | "complete" | "broken";
}

export class RelayTrial {
  readonly pair: RelayPair;
  readonly #choices: Choices;
  readonly #plans: Plan[] = [];
  readonly #wrongBodies: number[] = [];

  constructor(seed: number, choices: Choices) {
    this.pair = new RelayPair(smallRelayLimits, seed);
    this.#choices = choices;
    const choose = choices("executor");
    for (const end of [this.pair.caller, this.pair.executor]) {
      end.execute = (request) => (choose(10) === 1 ? null : this.#execute(request));
    }
  }

  /** Repeats and reorders messages. With `isLossy`, it also loses and refuses some, and delays some copies for seconds. */
  disturb(isLossy: boolean): void {
    const choose = this.#choices("network");
    this.pair.fate = () => {
      const fault = isLossy ? choose(60) : 0;
      if (fault === 1) return [];
      if (fault === 2) return "full";
      if (fault === 3) return [choose(8), 20 * choose(200)];
      return choose(4) === 1 ? [choose(8), choose(50)] : [choose(8)];
    };
  }

  #anyEnd(choose: Choose): RelayEnd {
    return choose(4) === 1 ? this.pair.executor : this.pair.caller;
  }

  send(): void {
    const choose = this.#choices("requests");
    const group = this.#plans.length;
    const bytes = (): Uint8Array =>
      Uint8Array.from(
        { length: choose(2) === 0 ? choose(20) : choose(250) },
        (_, at) => at + group,
      );
    const plan: Plan = {
      body: bytes(),
      answer: bytes(),
      isStream: choose(3) === 1,
      delayMs: choose(8) === 1 ? 20 * choose(200) : choose(5),
      from: this.#anyEnd(choose),
      sent: null,
      executions: 0,
      isOrphan: false,
      streamed: null,
      streamEnd: "open",
    };
    this.#plans.push(plan);
    plan.sent = this.pair.send({ group, body: plan.body }, plan.from);
  }

  /** Aborts a request, or restarts, freezes or disconnects a node. */
  strike(): void {
    const { pair } = this;
    const choose = this.#choices("faults");
    const end = this.#anyEnd(choose);
    const other = pair.otherThan(end);
    const fault = choose(5);
    if (fault === 0) this.#plans.at(-1)?.sent?.controller.abort();
    else if (fault === 1) end.relay.disconnected(other.id);
    else if (fault === 2) {
      other.freeze();
      pair.time.after(20 * choose(200), () => other.thaw());
    } else {
      const dying = fault === 3 ? end : other;
      dying.restart();
      for (const plan of this.#plans) plan.isOrphan ||= plan.from === dying;
    }
  }

  async run(ms: number): Promise<void> {
    await this.pair.run(ms);
    for (const plan of this.#plans) {
      const result = plan.sent?.result;
      const body = result?.kind === "answered" ? result.answer.body : null;
      if (body instanceof ReadableStream) plan.streamed ??= this.#read(plan, body);
    }
  }

  async #execute({ group, body }: RelayedRequest): Promise<RelayedAnswer> {
    const plan = this.#plans[group];
    if (plan === undefined) return { status: 404, headers: {}, body: null };
    plan.executions++;
    if (Buffer.compare(body, plan.body) !== 0) this.#wrongBodies.push(group);
    await new Promise<void>((resolve) => this.pair.time.after(plan.delayMs, resolve));
    const headers = { group: String(group) };
    return {
      status: 200,
      headers,
      body: plan.isStream ? this.#streamOf(plan.answer) : plan.answer,
    };
  }

  #streamOf(bytes: Uint8Array): ReadableStream<Uint8Array> {
    const choose = this.#choices("executor");
    let offset = 0;
    return new ReadableStream({
      pull: (controller) => {
        if (offset >= bytes.byteLength) return controller.close();
        controller.enqueue(bytes.subarray(offset, (offset += 1 + choose(40))));
      },
    });
  }

  async #read(plan: Plan, stream: ReadableStream<Uint8Array>): Promise<void> {
    const read: number[] = [];
    try {
      for await (const chunk of stream) read.push(...chunk);
      plan.streamEnd = "complete";
    } catch (error) {
      if (!(error instanceof RelayBroken)) this.pair.bugs.push(error);
      plan.streamEnd = "broken";
    }
    const expected =
      plan.streamEnd === "complete" ? plan.answer : plan.answer.subarray(0, read.length);
    if (Buffer.compare(Uint8Array.from(read), expected) !== 0) {
      this.#wrongBodies.push(this.#plans.indexOf(plan));
    }
  }

  /** Ends the faults, and checks that everything ends, and no exception was thrown. */
  async settle(): Promise<void> {
    this.pair.fate = () => [1];
    for (let cycle = 0; cycle < 3; cycle++) await this.run(6_000);
    assert.equal(this.pair.bugs, []);
    assert.is(this.pair.open, 0, "no exchange stays open");
    assert.is(this.pair.time.step(Infinity), false, "no timer stays");
    for (const [group, { sent, isOrphan, streamed, streamEnd }] of this.#plans.entries()) {
      if (isOrphan) continue;
      assert.ok(sent?.result, `request ${group} has a result`);
      assert.ok(streamed === null || streamEnd !== "open", `stream ${group} has ended`);
    }
  }

  /** Checks the promises of the relay. Returns the result of each request. */
  check(): string[] {
    assert.equal(this.#wrongBodies, []);
    return this.#plans.map(({ sent, executions, answer, isStream, streamEnd }, group) => {
      const result = sent?.result;
      assert.ok(executions <= 1, `request ${group} was executed ${executions} times`);
      if (result?.kind === "rejected") assert.is(executions, 0, `request ${group} was rejected`);
      if (result?.kind !== "answered") return result?.kind ?? "orphan";
      assert.equal([executions, result.answer.headers], [1, { group: String(group) }]);
      if (isStream) return `stream ${streamEnd}`;
      assert.equal(result.answer.body, answer);
      return result.kind;
    });
  }
}
