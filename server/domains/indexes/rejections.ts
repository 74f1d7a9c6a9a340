/** The reasons for which a strict index rejects a write (`state/strict-indexes.ts`). */

import { Buffer } from "node:buffer";
import { must } from "../../base/assert.ts";
import { decodeJson } from "../../base/json.ts";
import type { Rejections } from "../../replica/requests/rejection-text.ts";
import * as codec from "../../state/commands/codecs.ts";
import type { Rejection } from "../../state/commands/rejection.ts";
import { isInexact } from "./state/field-index.ts";
import type { IndexViolation } from "./state/strict-indexes.ts";

const violationIn = ({ violation }: Partial<Rejection>): IndexViolation =>
  must(violation, "an index names the violation");

/** JSON keeps a text that is not valid Unicode. */
function violationJson(why: Partial<Rejection>): string {
  const { prefix, fields, values, holder } = violationIn(why);
  return JSON.stringify({ prefix, fields, values, holder });
}

const json = codec.text(1 << 16);

const details: codec.Codec<Partial<Rejection>> = {
  bytes: (why) => json.bytes(violationJson(why)),
  write: (writer, why) => json.write(writer, violationJson(why)),
  read(reader) {
    const violation = decodeJson(Buffer.from(json.read(reader))) as IndexViolation | null;
    if (!violation) reader.fail();
    return violation ? { violation } : {};
  },
};

function indexText(why: Rejection): string {
  const { prefix, fields } = violationIn(why);
  return `${JSON.stringify(prefix)} ${fields.join()}`;
}

const ofValue = { details, field: "value" };

export const indexRejections: Rejections<"indexes"> = {
  duplicate: {
    ...ofValue,
    code: 16,
    failure: "duplicate",
    explain(name, why) {
      const { prefix, fields, values, holder } = violationIn(why);
      if (values.some(isInexact)) {
        const detail = `${name} has a number beyond 2^53, which is too large to compare with the number of another key in the unique index ${indexText(why)}; store such ids as text`;
        // The values may differ, and a program takes a duplicate for stored.
        return { code: "too_large", detail };
      }
      // Messages end up in logs, so this one has neither the holder nor the values.
      const detail = `${name} would have the same value as another key in the unique index ${indexText(why)}; change one of the two keys`;
      const duplicate = { prefix, fields, key: why.key ?? "", values };
      return { detail, duplicate: holder === null ? duplicate : { ...duplicate, holder } };
    },
  },
  tooManyElements: {
    ...ofValue,
    code: 17,
    failure: "too_large",
    explain: (name, why) => ({
      detail: `the value of ${name} has more than ${why.numbers[0]} different elements, the maximum for the index ${indexText(why)}`,
    }),
  },
  tooDeep: {
    ...ofValue,
    code: 18,
    failure: "too_large",
    explain: (name, why) => ({
      detail: `the value of ${name} has more than ${why.numbers[0]} levels of JSON, the maximum for the index ${indexText(why)}`,
    }),
  },
  tooManyEntries: {
    code: 19,
    failure: "too_large",
    text: (_, max) =>
      `the values have more than ${max} elements in indexes of arrays; write fewer keys at a time`,
  },
  keyOfQueue: {
    code: 20,
    field: "key",
    text: (name) =>
      `${name} has the form of a key that queues keep for themselves, so a unique index or an index of an array would miss its value; use another key`,
  },
  uncomparable: {
    ...ofValue,
    code: 33,
    failure: "bad_request",
    explain: (name, why) => ({
      detail: `the value of ${name} has an array or an object at ${violationIn(why).fields[Number(why.numbers[0])]}, which the unique index ${indexText(why)} cannot compare; store a text, a number or a boolean there, or replace the index by one with a field such as tags[] or address.city`,
    }),
  },
};
