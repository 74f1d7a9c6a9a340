/** `kv.streams` and `kv.queues`: the streams or the queues whose names begin with a prefix. */

import { asOneWrite } from "../values/call-effect.ts";
import { badArgument } from "../values/error.ts";
import { itemListing, type ItemListing } from "./item-listing.ts";
import { checkOptions } from "./option-checks.ts";
import type { CallOptions } from "./options.ts";
import type { RequestPort } from "./port.ts";
import { jsonOf, notOfNode } from "./reply.ts";
import { queryText } from "./request-parts.ts";
import { shardsAfter } from "./split-write.ts";

export interface NameSelection {
  /** Without it, `list` shows all names, and `delete` rejects. */
  readonly prefix?: string;
}

export class NamesByPrefix {
  readonly #port: RequestPort;
  readonly #kind: "streams" | "queues";
  readonly #prefix: string;

  constructor(port: RequestPort, kind: "streams" | "queues", selection: NameSelection) {
    this.#port = port;
    this.#kind = kind;
    this.#prefix = checkOptions(`the selection of ${kind}`, selection).prefix ?? "";
  }

  /** Lists the names in their order. The client fetches them in pages, so a name that comes or goes meanwhile may be missing. */
  list(options: CallOptions = {}): ItemListing<string> {
    const { signal } = checkOptions(`${this.#kind}.list`, options);
    return itemListing(this.#names({ signal }));
  }

  async *#names(options: CallOptions): AsyncGenerator<string, void> {
    let cursor: string | undefined;
    do {
      const page = jsonOf(await this.#port.read({ path: this.#pathWith(cursor) }, options));
      const items = page[this.#kind];
      if (!Array.isArray(items)) throw notOfNode();
      for (const { name } of items as { readonly name: string }[]) yield name;
      cursor = page["cursor"] as string | undefined;
    } while (cursor !== undefined);
  }

  /**
   * Deletes each of them as its own `delete` does, and resolves to their number. It takes several requests, and may be repeated after
   * an error. Rejects with `bad_request` if the prefix is missing, is empty, or ends with a letter or digit.
   */
  async delete(options: CallOptions = {}): Promise<{ readonly deleted: number }> {
    const { signal } = checkOptions(`${this.#kind}.delete`, options);
    if (this.#prefix === "") {
      const detail = `\`prefix\` is missing or empty; set it, or delete each of the ${this.#kind} that \`list\` shows`;
      throw badArgument(detail, "prefix", { outcome: "not_applied" });
    }
    return asOneWrite(async (effect) => {
      let deleted = 0;
      const deleteOn = async (port: RequestPort): Promise<void> => {
        let cursor: string | undefined;
        do {
          const request = { method: "DELETE", path: this.#pathWith(cursor) } as const;
          const part = jsonOf(await effect.of(port.request(request, { signal })));
          if (typeof part["deleted"] !== "number") throw notOfNode("unknown");
          deleted += part["deleted"];
          cursor = part["cursor"] as string | undefined;
        } while (cursor !== undefined);
      };
      try {
        await deleteOn(this.#port);
      } catch (error) {
        for (const shard of shardsAfter(error, this.#port)) await deleteOn(shard);
      }
      return { deleted };
    });
  }

  #pathWith(cursor: string | undefined): string {
    return `/v1/${this.#kind}${queryText({ prefix: this.#prefix, cursor })}`;
  }
}
