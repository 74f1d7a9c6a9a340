/**
 * Encodes the operations of transactions and their results, as their domains declare them (`../keys/log-operation.ts`).
 * Each is a code, followed by its fields in a fixed order.
 */

import { assert, must } from "../../base/assert.ts";
import { domainTable } from "../../base/domain-tables.ts";
import { record, type Codec, type FieldCodecs } from "./codecs.ts";
import type { Reader, Writer } from "./msgpack.ts";
import type { TransactionOperation, TransactionOperationResult } from "./transaction.ts";

/**
 * One encoding of an operation or a result. A released form never changes, so a new field needs a new form. `fields` is
 * the short way to declare it. A codec by hand is about twice as fast.
 */
export type Form<T> = {
  /** From 1 to 127. It is unique among the operations, or among the results, of all domains. */
  readonly code: number;
  /** Whether an operation has this form. Default: always. */
  readonly when?: (given: T) => boolean;
} & ({ readonly fields: FieldCodecs<T> } | Codec<T>);

/** The part of a `LogOperation` that decides which bytes are a valid entry. */
export interface EncodedOperation<T, Result> {
  /** An operation is written in the first form that it has. */
  readonly forms: readonly Form<T>[];
  /** Missing if the operation returns the result of another operation. */
  readonly result?: Form<Result>;
  /** A batch may have it (`batch.ts`). Its work and its result must be small. Its field `key`, if any, orders it in a chain. */
  readonly fitsInBatch?: boolean;
}

/** The greatest integer that MessagePack writes as one byte. */
const codeMax = 127;

/** All forms have this shape, so that the calls below are fast. */
interface CodedForm<T> extends Codec<T> {
  readonly code: number;
  readonly when: ((given: T) => boolean) | undefined;
}

/** The forms of all operations, or of all results. */
export class FormTable<T extends { readonly op: string }> {
  readonly #byCode: (CodedForm<T> | undefined)[] = [];
  readonly #byName = new Map<string, readonly CodedForm<T>[]>();

  add(op: string, forms: readonly Form<T>[]): void {
    assert(!this.#byName.has(op), `one domain declares ${op}`);
    const coded = forms.map((form) => {
      const { code, when } = form;
      assert(code >= 1 && code <= codeMax, `the code of ${op} is from 1 to ${codeMax}`);
      assert(this.#byCode[code] === undefined, `the code ${code} of ${op} is unique`);
      const { bytes, write, read } = "fields" in form ? record<T>(form.fields, op) : form;
      return (this.#byCode[code] = { code, when, bytes, write, read });
    });
    this.#byName.set(op, coded);
  }

  /** Maximum bytes that `write` writes. */
  bytes(given: T): number {
    return 1 + this.#formOf(given).bytes(given);
  }

  write(writer: Writer, given: T): void {
    const form = this.#formOf(given);
    form.write(writer.byte(form.code), given);
  }

  /** Null at an unknown code. */
  readonly read = (reader: Reader): T | null => reader.byCode(this.#byCode)?.read(reader) ?? null;

  #formOf(given: T): CodedForm<T> {
    const forms = must(this.#byName.get(given.op), "a domain declares each operation and result");
    for (const form of forms) if (form.when === undefined || form.when(given)) return form;
    return must<CodedForm<T>>(undefined, "an operation has one of its forms");
  }
}

interface DeclaresForms {
  readonly operations?: Readonly<
    Record<string, EncodedOperation<TransactionOperation, TransactionOperationResult>>
  >;
}

export const formTables = domainTable((domains: readonly DeclaresForms[]) => {
  const operations = new FormTable<TransactionOperation>();
  const results = new FormTable<TransactionOperationResult>();
  const batched = new Set<string>();
  for (const [op, each] of domains.flatMap((domain) => Object.entries(domain.operations ?? {}))) {
    operations.add(op, each.forms);
    if (each.result !== undefined) results.add(op, [each.result]);
    if (each.fitsInBatch === true) batched.add(op);
  }
  return { operations, results, batched };
});
