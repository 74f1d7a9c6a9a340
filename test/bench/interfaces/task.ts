/** One work with one size of values, and the means by which each interface does it. */

import { spawn } from "node:child_process";
import { once } from "node:events";
import { text } from "node:stream/consumers";
import type { Client } from "../../../client/client.ts";
import { kvExecutable } from "../cluster.ts";
import { bearerHeaders, type Access } from "../deployed/access.ts";

/** `at` differs in each call of a row. */
export type Way = (task: Task, at: number) => Promise<unknown>;

export interface Work {
  /** A bulk moves `count` values in each call. A control moves no value, so it has only one size. */
  readonly kind?: "bulk" | "control";
  /** Runs once for the row. Like `before`, it is not timed. */
  readonly setUp?: (task: Task) => Promise<unknown>;
  /** Runs before each call. */
  readonly before?: Way;
  readonly library: Way;
  readonly HTTP?: Way;
  /** The words of a command, which the prompt takes too. */
  readonly words?: (task: Task, at: number) => readonly string[];
  /** For a command that the prompt cannot do in one line. */
  readonly commands?: Way;
}

export interface Subject {
  /** A prefix of keys, and the name of a queue and of a stream. */
  readonly name: string;
  readonly valueBytes: number;
  readonly count: number;
}

export interface Connection {
  readonly kv: Client;
  /** The origin of the leader. */
  readonly origin: string;
  readonly access: Access | undefined;
}

async function* linesOf(chunks: AsyncIterable<Uint8Array>): AsyncGenerator<string> {
  const decoder = new TextDecoder();
  let rest = "";
  for await (const chunk of chunks) {
    const lines = (rest + decoder.decode(chunk, { stream: true })).split("\n");
    rest = lines.pop() ?? "";
    yield* lines;
  }
}

export class Task implements AsyncDisposable {
  readonly kv: Client;
  readonly name: string;
  readonly value: string;
  readonly count: number;
  readonly #connection: Connection;
  readonly #ends = new AsyncDisposableStack();
  #opened: Promise<unknown> | undefined;

  constructor(connection: Connection, { name, valueBytes, count }: Subject) {
    this.#connection = connection;
    this.kv = connection.kv;
    this.name = name;
    this.value = "x".repeat(valueBytes);
    this.count = count;
  }

  /** Makes `count` calls, with 64 in flight. */
  async atOnce(call: (item: number) => Promise<unknown>): Promise<void> {
    let next = 0;
    const keepCalling = async (): Promise<void> => {
      while (next < this.count) await call(next++);
    };
    await Promise.all(Array.from({ length: 64 }, keepCalling));
  }

  /** Opens the one worker or reader of this task in the first call. */
  open<T>(start: () => T | Promise<T>): Promise<T> {
    return (this.#opened ??= Promise.resolve(start())) as Promise<T>;
  }

  get isOpen(): boolean {
    return this.#opened !== undefined;
  }

  defer(end: () => unknown): void {
    this.#ends.defer(async () => void (await end()));
  }

  async fetch(path: string, init: RequestInit & { headers?: Record<string, string> } = {}) {
    const { origin, access } = this.#connection;
    const headers = { ...bearerHeaders(access), ...init.headers };
    const response = await fetch(`${origin}/v1/${path}`, { ...init, headers });
    if (!response.ok) throw new Error(`${path} has failed: ${await response.text()}`);
    return response;
  }

  /** Sends an object as JSON, and parses a response of JSON. */
  async ask<T = unknown>(method: string, path: string, body?: string | object): Promise<T> {
    const response = await this.fetch(path, {
      method,
      ...(typeof body === "object"
        ? { body: JSON.stringify(body), headers: { "Content-Type": "application/json" } }
        : { body: body ?? null }),
    });
    const isJson = response.headers.get("Content-Type")?.includes("json") === true;
    return (await (isJson ? response.json() : response.text())) as T;
  }

  /** `next` is the field of a page that continues the list, and `parameter` takes it. */
  async readPages(path: string, next = "next", parameter = "after"): Promise<void> {
    for (let more = ""; ;) {
      const cursor = (await this.ask<Record<string, unknown>>("GET", path + more))[next];
      if (typeof cursor !== "string") return;
      more = `&${parameter}=${encodeURIComponent(cursor)}`;
    }
  }

  async run(words: readonly string[], input = ""): Promise<void> {
    const child = this.#spawn(words);
    child.stdin.end(input);
    child.stdout.resume();
    const [errors, [code]] = await Promise.all([text(child.stderr), once(child, "close")]);
    if (code !== 0) throw new Error(`kv ${words[0]} has failed: ${errors}`);
  }

  /** Yields once for each line with a value, from a response or from a command that does not end. */
  async *deliveries(source: string | readonly string[]): AsyncGenerator<string> {
    const child = typeof source === "string" ? null : this.#spawn(source);
    this.defer(() => child?.kill());
    const chunks = child?.stdout ?? (await this.fetch(source as string)).body;
    for await (const line of linesOf(chunks as AsyncIterable<Uint8Array>))
      if (line.includes("xxxx")) yield line;
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.#ends.disposeAsync();
  }

  #spawn(words: readonly string[]) {
    const { origin, access } = this.#connection;
    const login = { KV_ENDPOINTS: origin, KV_TOKEN: access?.token, KV_CA_FILE: access?.caFile };
    const env = { ...process.env, ...login, KV_EXECUTABLE: undefined };
    const child = spawn(kvExecutable, words, { env });
    const kill = (): void => void child.kill("SIGKILL");
    process.once("exit", kill);
    return child.once("close", () => process.off("exit", kill));
  }
}

/** Times `send` until a reader has got its value. The library sends, whichever interface reads. */
export const delivery =
  (
    send: Way,
    read: (task: Task) => AsyncIterable<unknown> | Promise<AsyncIterable<unknown>>,
  ): Way =>
  async (task, at) => {
    const reader = await task.open(async () => {
      const iterator = (await read(task))[Symbol.asyncIterator]();
      task.defer(() => iterator.return?.());
      return iterator;
    });
    const [{ done }] = await Promise.all([reader.next(), send(task, at)]);
    if (done === true) throw new Error("the reader has ended");
  };
