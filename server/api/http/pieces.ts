/**
 * Large bodies, which are encoded piece by piece, as fast as the client reads them. An operation returns `BodyPieces`, and the
 * HTTP server or the relay makes a stream of them. The budget of responses holds their data until then.
 */

import { Buffer } from "node:buffer";
import { CutOff } from "../../store/failure.ts";
import { jsonLengthOf, jsonPieces } from "../../store/format/json-pieces.ts";
import type { ResponseBudget, ResponseCharge } from "../../budget/response-budget.ts";

/** A body whose data is larger than this is sent in pieces. */
export const wholeBodyBytesMax: number = 512 << 10;

/** Small pieces are joined up to this size. */
const chunkBytes = 64 << 10;

/** A stream lets other work run after this many bytes. A fast client would otherwise get the whole body in one turn. */
const turnBytes = 256 << 10;

/** Data that is not encoded yet. */
export interface BodyPage {
  /** About the memory of the data, which stays until the last piece is encoded. */
  readonly heldBytes: number;
  readonly pieces: Iterator<string> | Iterator<Uint8Array>;
}

/** Returns null after the last page. `signal` aborts if the body has ended early. Throws `CutOff` if the page cannot be read. */
export type NextPage = (signal: AbortSignal) => Promise<BodyPage | null>;

/** A body that can be read once. */
export class BodyPieces {
  readonly #page: BodyPage;
  /** Null if the body has one page. It is called only when the client has room for more. */
  readonly nextPage: NextPage | null;

  constructor(page: BodyPage, nextPage: NextPage | null = null) {
    this.#page = page;
    this.nextPage = nextPage;
  }

  get heldBytes(): number {
    return this.#page.heldBytes;
  }

  stream(budget: ResponseBudget): ReadableStream<Uint8Array> {
    const source = new PageSource(budget, this.#page, this.nextPage);
    return new ReadableStream(source, { highWaterMark: 0 });
  }

  /** All bytes of the first page. */
  whole(): Uint8Array {
    const chunks: Uint8Array[] = [];
    for (let chunk = chunkOf(this.#page); chunk !== null; chunk = chunkOf(this.#page)) {
      chunks.push(chunk);
    }
    return Buffer.concat(chunks);
  }
}

/** A body with one page, for a reader that needs all of it at once. */
export const wholeBody = <Other>(body: BodyPieces | Other): Uint8Array | Other =>
  body instanceof BodyPieces ? body.whole() : body;

/** The JSON of each value, each followed by `end`. */
export const jsonPage = (values: readonly unknown[], end: string): BodyPage => ({
  heldBytes: jsonLengthOf(values),
  pieces: piecesOf(values, end),
});

function* piecesOf(values: readonly unknown[], end: string): Generator<string> {
  for (const value of values) {
    yield* jsonPieces(value);
    yield end;
  }
}

export function jsonBody(value: object, end = ""): string | BodyPieces {
  if (jsonLengthOf(value) <= wholeBodyBytesMax) return JSON.stringify(value) + end;
  return new BodyPieces(jsonPage([value], end));
}

/** The next bytes of a page. Null after its end. */
function chunkOf({ pieces }: BodyPage): Uint8Array | null {
  const parts: (string | Uint8Array)[] = [];
  let length = 0;
  while (length < chunkBytes) {
    const next = pieces.next();
    if (next.done === true) break;
    parts.push(next.value);
    length += next.value.length;
  }
  if (length === 0) return null;
  return typeof parts[0] === "string"
    ? Buffer.from(parts.join(""))
    : Buffer.concat(parts as Uint8Array[]);
}

type Controller = ReadableStreamDefaultController<Uint8Array>;

class PageSource {
  readonly #budget: ResponseBudget;
  readonly #charge: ResponseCharge;
  readonly #nextPage: NextPage | null;
  readonly #ending = new AbortController();
  #controller: Controller | null = null;
  #page: BodyPage | null = null;
  /** Bytes since the last pause. */
  #turnBytes = 0;

  constructor(budget: ResponseBudget, first: BodyPage, nextPage: NextPage | null) {
    this.#budget = budget;
    this.#nextPage = nextPage;
    this.#charge = budget.charge(() => {
      this.cancel();
      this.#controller?.error(new CutOff("the client has stopped reading, and memory is short"));
    });
    this.#setPage(first);
  }

  start(controller: Controller): void {
    this.#controller = controller;
  }

  async pull(controller: Controller): Promise<void> {
    const { signal } = this.#ending;
    this.#charge.advanced();
    if (this.#turnBytes >= turnBytes) {
      this.#turnBytes = 0;
      await this.#budget.nextTurn();
      if (signal.aborted) return;
    }
    try {
      while (this.#page !== null) {
        const chunk = chunkOf(this.#page);
        this.#turnBytes += chunk?.byteLength ?? 0;
        if (chunk !== null) return controller.enqueue(chunk);
        this.#setPage(null);
        const page = (await this.#nextPage?.(signal)) ?? null;
        if (signal.aborted) return;
        this.#setPage(page);
      }
      controller.close();
    } catch (error) {
      this.cancel();
      throw error;
    }
  }

  cancel(): void {
    this.#setPage(null);
    this.#ending.abort();
  }

  #setPage(page: BodyPage | null): void {
    this.#page = page;
    this.#charge.set(page?.heldBytes ?? 0);
  }
}
