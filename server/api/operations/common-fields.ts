/** The fields that several domains have. */

import { Buffer } from "node:buffer";
import * as v from "valibot";
import { isBytes } from "../../../client/wire/realms.ts";
import { requestKeyBytesMax, waitMsMax } from "../../state/commands/command.ts";
import { contentTypeBytesMax, keyBytesMax } from "../../state/commands/row.ts";
import { badRequest } from "../../store/failure.ts";
import {
  countField,
  needsWord,
  parsedBy,
  refusedIf,
  traitsOf,
  withTraits,
  type CommandForm,
  type Field,
  type WordProblem,
} from "../../store/field.ts";
import { durationForm, parseDuration, parsePause, pauseForm } from "../../store/format/duration.ts";
import { valueJson } from "../../store/format/json-row.ts";
import { renderKey, shorten } from "../../store/format/terminal-text.ts";
import { queueNameProblem } from "../../store/format/transaction-json.ts";
import { queueNameBytesMax } from "../../state/commands/transaction.ts";

// ------------------------------------------------------------------ numbers and texts

/** The maximum length of a list. */
export const lengthField = (max: number) => countField(1, max, `a number from 1 to ${max}`);

export const booleanField = v.boolean("true or false");

export const stringField = v.pipe(
  v.string("a string"),
  refusedIf(
    (text) => !text.isWellFormed(),
    (field) => badRequest(`\`${field}\` is not valid Unicode`, field),
  ),
);

/** An array of at most `lengthMax` elements. An error names the array, and has the message of `element`. */
export function listField<T>(element: Field<T>, lengthMax: number): Field<T[]> {
  const tooLong = refusedIf<unknown>(
    (list) => Array.isArray(list) && list.length > lengthMax,
    (field, list) => {
      const detail = `\`${field}\` has ${(list as unknown[]).length} elements; use at most ${lengthMax}`;
      return { ok: false, code: "too_large", detail, field };
    },
  );
  // The length is checked first, because millions of elements would hold up the node.
  return withTraits(v.pipe(v.unknown(), tooLong, v.array(element, "a JSON array")), {
    jsonSchema: { type: "array", items: traitsOf(element).jsonSchema ?? {} },
  });
}

// ------------------------------------------------------------------ durations

export const durationPattern = "[0-9]+(\\.[0-9]+)?(ms|s|m|h|d)?";
const durationText = { type: "string", pattern: `^${durationPattern}$` };

/** A duration in milliseconds. A request has it as text or, in JSON, as a number of seconds. */
export const timeField = (parse: (text: string) => number | null, form: string): Field<number> =>
  withTraits(
    parsedBy(v.union([v.string(), v.number()]), (input) => parse(String(input)), form),
    {
      label: "TIME",
      toWire: (ms) => (ms === 0 ? 0 : `${ms}ms`),
      jsonSchema: { oneOf: [{ ...durationText, examples: ["500ms", "30s"] }, { type: "number" }] },
    },
  );

const timeWord = { wordForm: "a time, such as 500ms or 30s" };
const pauseWordForm = "0 or a time of at most 3650d, such as 30s or 2h";

export const durationField = withTraits(timeField(parseDuration, durationForm), timeWord);

/** A duration that may be zero. */
export const pauseField = withTraits(timeField(parsePause, pauseForm), { wordForm: pauseWordForm });

/** A duration in a query. */
export const timeParameter = withTraits(
  timeField(parseDuration, "a time such as 500ms or 30s"),
  timeWord,
);

/** Limits the time for which a node holds a request. */
export const heldAtMost = (time: Field<number>, msMax = waitMsMax): Field<number> =>
  parsedBy(time, (ms) => (ms > msMax ? null : ms), `at most ${msMax / 1_000}s`);

/** The wait of a command, which sends as many requests as it needs. In other programs, -1 has no end, so it is not 0 here. */
export const longWaitField = timeField(
  (text) => (text.startsWith("-") ? null : parsePause(text)),
  pauseWordForm,
);

// ------------------------------------------------------------------ values and names

/** The properties in which JSON has a value: text, or any bytes. */
export const valueProperties = {
  value: v.optional(v.string()),
  valueBase64: v.optional(
    withTraits(v.string(), { jsonSchema: { type: "string", contentEncoding: "base64" } }),
  ),
};

/** A value. A body has it as `value` or as `valueBase64`. */
export const valueField = withTraits(
  v.custom<Uint8Array>((input) => isBytes(input)),
  {
    inBody: { properties: valueProperties, read: (fields) => fields.value(), write: valueJson },
    label: "VALUE",
    word: "bytes",
    missingWord: needsWord("a value"),
  },
);

const contentTypeForm = `1 to ${contentTypeBytesMax} printable ASCII characters`;

export const contentTypeField = withTraits(
  v.message(
    v.pipe(stringField, v.regex(/^[ -~]+$/), v.maxLength(contentTypeBytesMax)),
    contentTypeForm,
  ),
  { label: "TYPE", wordForm: "a media type, such as text/plain" },
);

export const requestKeyField = v.message(
  v.pipe(v.string(), v.regex(/^[ -~]+$/), v.minLength(1), v.maxLength(requestKeyBytesMax)),
  `1 to ${requestKeyBytesMax} printable ASCII characters`,
);

/** `--idempotency-key`, for the `fields` and the `flags` of a command. */
export const onceField = {
  idempotencyKey: v.optional(withTraits(requestKeyField, { label: "KEY" })),
};
export const onceFlag = {
  idempotencyKey: "Execute the write once, even if it is repeated with this key",
};

/** The name of a queue, a lock or an election in a path. `what` is one of these, with its article. */
export const nameSegment = (what: string) =>
  withTraits(
    v.pipe(
      v.string(),
      refusedIf(
        (name) => queueNameProblem(name) !== null,
        (field, name) => badRequest(`the name of ${what} ${queueNameProblem(name)}`, field),
      ),
    ),
    {
      jsonSchema: { type: "string", minLength: 1, maxLength: queueNameBytesMax },
      isEncoded: true,
      isCheckedFirst: true,
      word: "name",
    },
  );

/** A key as a word of a command. */
export const keyWord = withTraits(v.string(), {
  label: "KEY",
  word: "key",
  missingWord: needsWord("a key"),
});

export const isKeyText = (text: string): boolean =>
  text !== "" && Buffer.byteLength(text) <= keyBytesMax && !text.includes("\0");

// ------------------------------------------------------------------ errors of commands

/** The error for a word that is not `what`, such as "a time". */
export const isNot =
  (what: string) =>
  ({ example }: CommandForm, text: string): WordProblem => [
    `${renderKey(shorten(text))} is not ${what}`,
    `for example: ${example}`,
  ];

/** The check of a command that has both `--ttl` and `--lease`. */
export const ttlWithLease = (ttl: number | "keep" | undefined, lease: number | undefined) =>
  ttl === undefined || lease === undefined
    ? null
    : ({
        at: "ttl",
        problem: ["--ttl cannot be combined with --lease", "the lease has its own time to live"],
      } as const);

/** The two properties that may have the bytes of `name`. */
export const textOrBase64 = (name: string) => ({
  [name]: v.string(),
  [`${name}Base64`]: valueProperties.valueBase64,
});
