/** Reads the server-sent events of a stream. */

export interface StreamEvent {
  readonly type: string;
  readonly data: string;
  readonly id: string;
}

export class EventReader {
  readonly #source: ReadableStreamDefaultReader<string>;
  #text = "";

  constructor({ status, body }: Response) {
    if (status !== 200 || body === null) throw new Error(`the status is ${status}`);
    this.#source = body.pipeThrough(new TextDecoderStream()).getReader();
  }

  /** Null if the body has ended normally. */
  async next(): Promise<StreamEvent | null> {
    for (;;) {
      const end = this.#text.indexOf("\n\n");
      if (end < 0) {
        const { done, value } = await this.#source.read();
        if (done) return null;
        this.#text += value;
        continue;
      }
      const lines = this.#text.slice(0, end).split("\n");
      this.#text = this.#text.slice(end + 2);
      const field = (name: string): string =>
        lines
          .filter((line) => line.startsWith(`${name}:`))
          .map((line) => line.slice(name.length + 1).replace(/^ /, ""))
          .join("\n");
      if (field("event") !== "")
        return { type: field("event"), data: field("data"), id: field("id") };
    }
  }

  /** The next event `data`. Null if the body has ended normally. */
  async nextData(): Promise<StreamEvent | null> {
    let event = await this.next();
    while (event?.type === "control") event = await this.next();
    return event;
  }

  /** The data of all further events. */
  async rest(): Promise<string> {
    let text = "";
    for (let event = await this.nextData(); event !== null; event = await this.nextData())
      text += event.data;
    return text;
  }

  cancel(): Promise<void> {
    return this.#source.cancel();
  }
}
