/** A server with keys in memory that answers batches as a node does that knows only plain ones. */

import {
  rawAnswer,
  rawEntry,
  rawProblem,
  type RawAnswer,
  type ServedRequest,
} from "./raw-server.ts";

export class BatchStore {
  readonly rows = new Map<string, { readonly value: string; readonly revision: number }>();
  revision = 0;

  /** Answers plain requests and batches. Values are text with one byte for each character. */
  answer({ line, body }: ServedRequest): RawAnswer {
    const [method = "", path = ""] = line.split(" ");
    if (path === "/v1/batch") return this.#write(body);
    if (path === "/v1/batch/read") return this.#read(body);
    if (path.startsWith("/v1/batch/")) return rawProblem(404, "not_found");
    const key = decodeURIComponent(path.replace("/v1/kv/", ""));
    if (method === "GET") {
      const row = this.rows.get(key);
      return row === undefined ? rawProblem(404, "not_found") : rawEntry(row.value, row.revision);
    }
    const revision = ++this.revision;
    const deleted = method === "DELETE" && this.rows.delete(key) ? 1 : 0;
    if (method === "PUT") this.rows.set(key, { value: body, revision });
    return rawAnswer(200, JSON.stringify({ deleted }), `X-KV-Revision: ${revision}\r\n`);
  }

  #write(body: string): string {
    const end = body.indexOf("\n");
    const revision = ++this.revision;
    let at = end + 1;
    const answers = itemsIn(body).map((item) => {
      const [op, key, length = 0] = item as [string, string, number?];
      if (op === "delete") return [revision, this.rows.delete(key) ? 1 : 0];
      this.rows.set(key, { value: body.slice(at, at + length), revision });
      at += length;
      return [revision];
    });
    return rawAnswer(200, `${JSON.stringify(answers)}\n`);
  }

  #read(body: string): string {
    const rows = itemsIn(body).map((key) => this.rows.get(String(key)));
    const items = rows.map((row) => (row ? [row.revision, 0, row.value.length] : null));
    const values = rows.map((row) => row?.value ?? "").join("");
    return rawAnswer(200, `${JSON.stringify(items)}\n${values}`);
  }
}

/** The line of a batch. */
export function itemsIn(body: string): readonly unknown[] {
  const line = Buffer.from(body.slice(0, body.indexOf("\n")), "latin1").toString();
  return JSON.parse(line) as unknown[];
}
