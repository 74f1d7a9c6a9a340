/** Sends a transaction and returns its answer as JSON. Tells which keys it uses. */

import type { IncrementOptions, RequestOptions } from "../requests/options.ts";
import { jsonOf, notOfNode } from "../requests/reply.ts";
import { jsonHeaders } from "../requests/request-parts.ts";
import { withPartNames, type PartNames } from "./part-names.ts";
import { sharedTransaction } from "./shared-write.ts";
import type { Together } from "./together.ts";
import type { Operation, TransactionJson } from "./transaction.ts";
import { additionUse, type Claim, type Use } from "./call-order.ts";
import type { Integer } from "../values/integer.ts";
import type { Selection } from "../values/selection.ts";
import type { RequestPort } from "../requests/port.ts";

/** `names` are the parts of a transaction that the caller knows. */
export const transactionSender =
  (send: RequestPort["request"], together: Together, names: PartNames) =>
  async (json: TransactionJson, options: RequestOptions): Promise<unknown> => {
    const [body, readsOnly] = [JSON.stringify(json), hasOnlyReads(json)];
    const alone = async (): Promise<unknown> => {
      const request = {
        method: "POST",
        path: "/v1/txn",
        headers: jsonHeaders,
        body,
        readsOnly,
      } as const;
      const answer = jsonOf(await send(request, options));
      if (!Array.isArray(answer["results"])) throw notOfNode("unknown");
      return answer;
    };
    try {
      return await together.write(
        readsOnly ? null : sharedTransaction(json, body, options),
        options,
        alone,
      );
    } catch (error) {
      throw withPartNames(error, names);
    }
  };

/** Whether a node answers the transaction like a read, without an entry in the log. */
const hasOnlyReads = ({ then, else: otherwise }: TransactionJson): boolean =>
  [...then, ...otherwise].every(
    (operation) => "op" in operation && (operation.op === "get" || operation.op === "range"),
  );

/** The parts of an operation or a condition that decide the order of calls. */
interface Part extends Selection, Pick<IncrementOptions, "min" | "max"> {
  readonly op?: Operation["op"];
  readonly key?: string;
  readonly by?: Integer;
}

/** How a transaction uses its keys. */
export function claimsOf({ if: conditions, then, else: otherwise }: TransactionJson): Claim[] {
  const uses = new Map<string, Use>();
  const ranges: Claim[] = [];
  for (const part of [...conditions, ...then, ...otherwise] as readonly Part[]) {
    const { op = "get", key, by = 1 } = part;
    if (op === "range" || op === "deleteRange") {
      ranges.push({ keys: part, use: op === "range" ? "look" : "write" });
    } else if (typeof key === "string") {
      const isAddition = op === "incr" && conditions.length === 0;
      const use = op === "get" ? "read" : isAddition ? additionUse(by, part) : "write";
      const other = uses.get(key) ?? "read";
      uses.set(key, other === "read" || other === use ? use : use === "read" ? other : "write");
    }
  }
  return [...ranges, ...Array.from(uses, ([keys, use]) => ({ keys, use }))];
}
