/** Many plain writes or reads in one request. Each counts by itself in the history of its key. */

import { encodeCommand } from "../../server/state/commands/command-codec.ts";
import { fingerprintBytes, type CommandResult } from "../../server/state/commands/command.ts";
import {
  transactionOf,
  type TransactionOperation,
} from "../../server/state/commands/transaction.ts";
import type { CompareAndSetInput, CompareAndSetOutput } from "../linearizability/models.ts";
import { claim } from "../../lab/world/trace.ts";
import { rowIn, type WorkloadCall, type Registers } from "./workloads.ts";

/** An operation of a batch. Each is on another key. */
export interface BatchPart {
  readonly key: string;
  readonly input: Extract<CompareAndSetInput, { readonly kind: "put" | "delete" | "get" }>;
}

interface Batch {
  readonly client: number;
  /** At least one. All are reads, or none is. */
  readonly parts: readonly BatchPart[];
  readonly isOnce: boolean;
  /** Whether each write is a transaction of its own. That needs the feature `batches`. */
  readonly isEach: boolean;
}

const encoder = new TextEncoder();
const fingerprint = new Uint8Array(fingerprintBytes);

function operationOf({ key, input }: BatchPart): TransactionOperation | null {
  if (input.kind === "get") return null;
  if (input.kind === "delete") return { op: "delete", key };
  return { op: "put", key, value: encoder.encode(input.value), contentType: null };
}

export function askBatch(
  registers: Registers,
  { client, parts, isOnce, isEach }: Batch,
  nowMs: number,
): WorkloadCall & { readonly id: number } {
  const { history } = registers;
  const ids = parts.map(({ key, input }) => history.begin(client, key, input, nowMs));
  const [id = 0] = ids;
  const then = parts.flatMap((part) => operationOf(part) ?? []);
  const transactions = then.map((operation) => transactionOf([], operation));
  const writes = isEach
    ? ({ op: "batch", transactions, after: null, hasNext: false } as const)
    : ({ op: "transaction", conditions: [], then, otherwise: [] } as const);
  const once = { op: "once", requestKey: `batch/${client}/${id}`, fingerprint } as const;
  const isRead = then.length === 0;
  let outputs: readonly CompareAndSetOutput[] = [];
  let revision = 0;
  return {
    id,
    kind: isRead ? "a batch of reads" : "a batch of writes",
    key: parts[0]?.key ?? "",
    get revision() {
      return revision;
    },
    command: isRead ? null : encodeCommand(isOnce ? { ...once, command: writes } : writes),
    isOnce: isOnce && !isRead,
    answered: (result) => {
      outputs = outputsOf(registers, result);
      const [first = result] = result.op === "batch" ? result.results : [];
      revision = "revision" in first ? first.revision : 0;
    },
    read: (machine) => {
      outputs = parts.map(({ key }) => registers.read(machine, key));
      revision = Math.max(...parts.map(({ key }) => rowIn(machine, key)?.revision ?? 0));
    },
    end: (endMs) => {
      claim(outputs.length === ids.length, () => "a batch has an answer for each operation");
      for (const [at, output] of outputs.entries()) history.end(ids[at] as number, output, endMs);
    },
    unknown: () => {
      for (const each of ids) history.unknown(each);
    },
    failed: () => {
      for (const each of ids) history.failed(each);
    },
  };
}

function outputsOf(registers: Registers, result: CommandResult): CompareAndSetOutput[] {
  if (result.op === "batch") return result.results.flatMap((each) => outputsOf(registers, each));
  if (result.op !== "transaction") throw new Error(`a batch is answered as ${result.op}`);
  const { results, revision } = result;
  return results.map((each) => {
    if (each.op !== "put" && each.op !== "delete") throw new Error(`no batch does ${each.op}`);
    return registers.outputOf({ ...each, revision });
  });
}
