/** A program that uses jobs, steps, outputs, streams and indexes in a random order. Only its log entries matter, so calls may fail. */

import { json, type Client, type ResumableJob } from "../../../client/client.ts";
import type { Lab } from "../../../lab/simulate.ts";
import { startWorker } from "../../server/domains/jobs/lab/job-scene.ts";

/** A `Lab`, or the same for real nodes. */
export type Surroundings = Pick<Lab, "kv" | "now" | "random" | "sleep">;

class BusyProgram {
  readonly #lab: Surroundings;
  readonly #kv: Client;

  constructor(lab: Surroundings) {
    this.#lab = lab;
    this.#kv = lab.kv;
  }

  async run(callCount: number): Promise<void> {
    const workers = [
      startWorker(this.#kv.jobs("flows"), (job) => this.#flow(job), { concurrency: 4 }),
      startWorker(this.#kv.jobs("parts", json<string>()), (job) => this.#part(job)),
    ];
    for (let call = 0; call < callCount; call++) {
      const ofJobs = [this.#ofFlows(), this.#ofDebounces()];
      const calls = this.#pick([...ofJobs, ...ofJobs, this.#ofKeys()]);
      await this.#pick(calls)().catch(() => {});
      await this.#lab.sleep(this.#pick(["1ms", "20ms", "200ms"]));
    }
    await Promise.all(workers.map(({ stop }) => stop()));
  }

  #pick<const T>(from: readonly T[]): T {
    return from[Math.floor(this.#lab.random() * from.length)] as T;
  }

  #mayFail(): void {
    if (this.#lab.random() < 0.3) throw new Error("drawn failure");
  }

  #outputOf(id: string) {
    const options = id < "f3" ? ({ ttl: "1s" } as const) : ({ keep: "2s" } as const);
    return this.#kv.stream(`replies/${id}`, json<string>(), options);
  }

  async #flow(job: ResumableJob<unknown>): Promise<string> {
    await job.step("write", async (tx) => {
      const output = await job.output(this.#outputOf(job.id));
      output.write("begun");
      await this.#lab.sleep(this.#pick(["1ms", "1ms", "1500ms"]));
      this.#mayFail();
      output.write("ended");
      tx.do({ op: "incr", key: "count" });
    });
    await Promise.race([job.waitFor("go", { timeout: "1s" }), job.sleep("nap", "500ms")]);
    await job.children("parts", this.#kv.jobs("parts", json<string>()), ["1", "2", "3"], {
      retry: ["50ms"],
    });
    await job.step("end", () => this.#mayFail());
    return "done";
  }

  async #part(job: ResumableJob<string>): Promise<string> {
    if (job.value === "1")
      await job.children("leaves", this.#kv.jobs("parts", json<string>()), ["4"]);
    await this.#lab.sleep("100ms");
    this.#mayFail();
    return "part";
  }

  #ofFlows(): (() => Promise<unknown>)[] {
    const [flows, id] = [this.#kv.jobs("flows"), `f${this.#pick([0, 1, 2, 3, 4, 5])}`];
    const group = this.#pick([{}, {}, { group: "g", groupMax: 1 }]);
    const options = { id, retry: ["50ms"], ...group } as const;
    const output = this.#outputOf(id);
    return [
      () => flows.add(id, { ...options, output, keepId: "1s" }),
      () => flows.add(id, { ...options, output, keepId: "1s", delay: "2s" }),
      () => flows.add(id, { ...options, keepId: "1s", keepResult: "1s" }),
      () => flows.add(id, { ...options, id: `d${id}`, idUntil: "taken" }),
      () => flows.signal(id, "go", 1),
      () => flows.signal(id, "go", 2),
      () => flows.cancel(id, this.#pick([{}, { running: true }, { children: false }])),
      () => flows.retryFailed(),
      () => this.#pick([() => output.append("foreign"), () => output.delete()])(),
    ];
  }

  #ofDebounces(): (() => Promise<unknown>)[] {
    const [jobs, id] = [this.#kv.jobs("sync"), this.#pick(["a", "b"])];
    const place = this.#pick([{}, { priority: 1 }, { group: "g", groupMax: 1 }]);
    const add = () =>
      jobs.add(String(this.#lab.now), { id, idUntil: "taken", retry: ["50ms"], ...place });
    const take = async () => {
      const job = await jobs.take({ ttl: "1s" });
      if (!job) return;
      if (this.#lab.random() < 0.5) await add();
      await this.#pick([
        () => job.giveBack({ delay: "100ms", tried: false }),
        () => job.giveBack({ tried: false }),
        () => job.giveBack(),
        () => job.fail("drawn failure"),
        () => job.finish(),
        () => job.finish(),
      ])();
    };
    return [add, add, take, take, take, () => jobs.retryFailed(), () => jobs.cancel(id)];
  }

  #ofKeys(): (() => Promise<unknown>)[] {
    const users = this.#kv.typed(json<{ email: string; tags: string[] }>(), "user/");
    const [id, email] = [this.#pick(["1", "2", "3", "4"]), this.#pick(["a", "b", "c", "d"])];
    const user = { email, tags: [id, email] };
    const index = this.#pick([users.index(["email"], { unique: true }), users.index(["tags[]"])]);
    const chat = this.#kv.stream(`chats/${id}`, json<string>(), { keep: "1s", ttl: "5s" });
    return [
      () => users.put(id, user, { ttl: "500ms" }),
      () => users.put(id, user),
      () => users.delete(id),
      () => this.#pick([() => index.create(), () => index.create(), () => index.drop()])(),
      () => chat.append(email),
      () =>
        this.#kv.transact(async (tx) => {
          const listed = await tx.list(users);
          tx.append(chat, String(listed.length));
        }),
    ];
  }
}

export const busyProgram = (lab: Surroundings, callCount: number): Promise<void> =>
  new BusyProgram(lab).run(callCount);
