/**
 * A program that stays for many measurements, so that its start and its compilers count once. It gets one request at a time,
 * as a line of JSON on its standard input, and prints one line of JSON for each.
 */

import { spawn, type ChildProcessByStdio } from "node:child_process";
import { createInterface } from "node:readline";
import type { Readable, Writable } from "node:stream";
import { fileURLToPath } from "node:url";
import { runtimeCommand, type Runtime } from "../../harness/run-file.ts";

export class LoadProcess<Request, Response> {
  readonly #child: ChildProcessByStdio<Writable, Readable, null>;
  readonly #lines: AsyncIterator<string, undefined>;

  /** The program gets `given` as JSON in its first argument. It ends with this process. */
  constructor(runtime: Runtime, file: URL, given: object) {
    const [program, ...flags] = runtimeCommand(runtime);
    this.#child = spawn(program, [...flags, fileURLToPath(file), JSON.stringify(given)], {
      stdio: ["pipe", "pipe", "inherit"],
    });
    this.#lines = createInterface(this.#child.stdout)[Symbol.asyncIterator]();
    process.prependListener("exit", this.end);
  }

  async ask(request: Request): Promise<Response> {
    this.#child.stdin.write(`${JSON.stringify(request)}\n`);
    const { value } = await this.#lines.next();
    if (value === undefined) throw new Error(`the load has ended at ${JSON.stringify(request)}`);
    return JSON.parse(value) as Response;
  }

  readonly end = (): void => {
    process.off("exit", this.end);
    this.#child.kill("SIGTERM");
  };
}

/** The side of the program. */
export async function serveRequests(respond: (request: never) => Promise<unknown>): Promise<never> {
  for await (const line of createInterface(process.stdin))
    process.stdout.write(`${JSON.stringify(await respond(JSON.parse(line) as never))}\n`);
  process.exit(0);
}
