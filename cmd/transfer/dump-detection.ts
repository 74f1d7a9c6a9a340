/**
 * Decides whether a file is a dump of another store. It is one only if all its records have the exact form of one store
 * (`dumps.ts`), because ordinary data may have the same field names. So the records are held back until one of them
 * has another form, or until the file ends. If the file has one record on each line, its first part decides.
 */

import {
  dumpAdvice,
  dumpForms,
  plainAdvice,
  resemblanceNote,
  storeResembling,
  undecodedWarning,
  type DumpForm,
} from "./dumps.ts";
import { InputProblem, type EntryNames } from "./entry.ts";
import type { RecordFields } from "./record-fields.ts";
import type { InputRecord } from "./json-records.ts";

/** Maximum characters of the lines that are held back. */
export const heldLengthMax: number = 8 << 20;

interface DetectionOptions {
  /** The time since 1970. */
  readonly wallMs: () => number;
  readonly names: EntryNames;
  readonly noteUndecoded: (text: string) => void;
}

/** Yields `records` in their order, and marks them as plain unless the file is a dump. Throws an `InputProblem`. */
export async function* withDumpDetected(
  records: AsyncIterable<InputRecord>,
  options: DetectionOptions,
): AsyncGenerator<InputRecord> {
  const detector = new DumpDetector(options);
  try {
    for await (const record of records) yield* detector.add(record);
  } catch (error) {
    // The import stores the keys before a wrong line.
    yield* detector.decide();
    throw error;
  }
  yield* detector.decide();
}

/** Yields `records` unchanged and at once. Warns after the last record if the file is a dump, or could be an edited one. */
export async function* withDumpReported(
  records: AsyncIterable<InputRecord>,
  options: DetectionOptions,
): AsyncGenerator<InputRecord> {
  const forms = new PossibleForms(options.names, options.wallMs());
  const resembled = new Set<string | null>();
  for await (const record of records) {
    forms.add(record.fields);
    resembled.add(storeResembling(record.fields));
    yield record;
  }
  const [store = null] = resembled;
  if (forms.found !== null) options.noteUndecoded(undecodedWarning(`dump of ${forms.found.store}`));
  else if (store !== null && resembled.size === 1 && !forms.isEmpty)
    options.noteUndecoded(undecodedWarning(`possible dump of ${store}`));
}

/** The forms that all records so far have. */
class PossibleForms {
  readonly #names: EntryNames;
  readonly #nowMs: number;
  readonly #shown = new Set<DumpForm>();
  #fitting = dumpForms;

  constructor(names: EntryNames, nowMs: number) {
    this.#names = names;
    this.#nowMs = nowMs;
  }

  add(fields: RecordFields): void {
    this.#fitting = this.#fitting.filter((form) => form.fits(fields, this.#nowMs));
    for (const form of this.#fitting) {
      if (form.shows?.(fields, this.#nowMs, this.#names) ?? true) this.#shown.add(form);
    }
  }

  get isEmpty(): boolean {
    return this.#fitting.length === 0;
  }

  /** Null if the records so far are not a dump. */
  get found(): DumpForm | null {
    return this.#fitting.find((form) => this.#shown.has(form)) ?? null;
  }
}

/** Such a record gives the same key in a file of Wrangler and in any other file. */
const isPair = ({ key, value, ...others }: RecordFields): boolean =>
  typeof key === "string" && typeof value === "string" && Object.keys(others).length === 0;

class DumpDetector {
  readonly #noteUndecoded: (text: string) => void;
  readonly #nowMs: number;
  readonly #forms: PossibleForms;
  #held: InputRecord[] = [];
  #heldLength = 0;
  /** Null if the file is not a dump. Undefined until the decision. */
  #found: DumpForm | null | undefined;
  #hasAdvised = false;

  constructor({ wallMs, names, noteUndecoded }: DetectionOptions) {
    this.#noteUndecoded = noteUndecoded;
    this.#nowMs = wallMs();
    this.#forms = new PossibleForms(names, this.#nowMs);
  }

  /** Returns the records that need not wait any longer. */
  add(record: InputRecord): InputRecord[] {
    if (this.#found !== undefined) return [this.#marked(record)];
    const { fields, firstLine } = record;
    this.#forms.add(fields);
    if (this.#held.length === 0 && isPair(fields)) return [{ ...record, isPlain: true }];
    this.#held.push(record);
    // A document is in memory as a whole already.
    if (firstLine !== null) this.#heldLength += JSON.stringify(fields).length;
    return this.#forms.isEmpty || this.#heldLength > heldLengthMax ? this.decide() : [];
  }

  /** Returns the records that were held back. */
  decide(): InputRecord[] {
    if (this.#found !== undefined) return [];
    const held = this.#held;
    this.#held = [];
    this.#found = this.#forms.found;
    return held.map((record) => this.#marked(record));
  }

  #marked(record: InputRecord): InputRecord {
    const { fields, firstLine } = record;
    if (this.#found) {
      if (this.#found.fits(fields, this.#nowMs)) return record;
      const what = `does not have the form of a dump of ${this.#found.store}, unlike the lines before it`;
      throw new InputProblem(firstLine, `${what} (${dumpAdvice}, and ${plainAdvice})`);
    }
    const store = this.#hasAdvised ? null : storeResembling(fields);
    if (store !== null) {
      this.#hasAdvised = true;
      this.#noteUndecoded(resemblanceNote(store));
    }
    return { ...record, isPlain: true };
  }
}
