/** The parameters, headers and flags that say when a key expires. A write has at most one of `ttl`, `expiresAt` and `lease`. */

import * as v from "valibot";
import type { RequestHead } from "../http/answer.ts";
import type { CommandProblem } from "./command.ts";
import { durationPattern } from "./common-fields.ts";
import { badRequest, type Failure, type Result } from "../../store/failure.ts";
import { parsedBy, valueOfText, withTraits, type Field } from "../../store/field.ts";
import { parseDate, parseTtl, ttlForm, type TtlWord } from "../../store/format/deadline.ts";

/** A duration in milliseconds, or `word`. */
const ttlField = <Word extends TtlWord>(word: Word): Field<number | Word> =>
  withTraits(
    parsedBy(v.unknown(), (given) => parseTtl(given, word), ttlForm(word)),
    {
      label: "TIME",
      wordForm: `a time, such as 500ms or 30s, or ${word}`,
      offeredWords: [word],
      toWire: (ttl) => (ttl === word ? word : `${ttl}ms`),
      jsonSchema: {
        oneOf: [
          { type: "string", pattern: `^(${durationPattern}|${word})$`, examples: ["30s", word] },
          { type: "number" },
        ],
      },
    },
  );

export const putTtlField = ttlField("keep");
export const touchTtlField = ttlField("none");

/** A date in milliseconds since 1970. */
export const dateField: Field<number> = withTraits(
  v.pipe(
    v.unknown(),
    v.rawTransform(({ dataset, addIssue, NEVER }) => {
      const date = parseDate(dataset.value);
      if (typeof date === "number") return date;
      addIssue({ message: date.advice });
      return NEVER;
    }),
  ),
  {
    label: "DATE",
    jsonSchema: {
      oneOf: [
        { type: "string", examples: ["2027-01-31T12:00:00Z"] },
        { type: "integer", format: "int64" },
      ],
    },
  },
);

/** Reads a value that a request has either in a parameter, which is checked already, or in a header. */
function parameterOrHeader(name: string, header: string) {
  const headerName = header.toLowerCase();
  const both = `there is a ${name === "ttl" ? "TTL" : name} in \`${name}\` and in \`${header}\`; give one of them`;
  return <T>(
    { headers }: RequestHead,
    field: Field<T>,
    parameter: T | undefined,
  ): Result<{ readonly value: T | undefined }> => {
    const text = headers.get(headerName);
    if (text === null) return { ok: true, value: parameter };
    return parameter === undefined ? valueOfText(field, headerName, text) : badRequest(both, name);
  };
}

export const requestedTtl = parameterOrHeader("ttl", "X-TTL");
export const requestedLease = parameterOrHeader("lease", "X-Lease");

export const dateBeside = (other: "TTL" | "lease"): Failure =>
  badRequest(
    `there are \`expiresAt\` and a ${other}; give one of them, because a key has one deadline`,
    "expiresAt",
  );

export const dateFlag = { expiresAt: "Expire at this date, such as 2027-01-31T12:00Z" };

export const dateFlagBeside = (other: string): CommandProblem => ({
  at: "expiresAt",
  problem: [`--expires-at cannot be combined with ${other}`, "a key has one deadline"],
});
