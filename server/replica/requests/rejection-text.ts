/**
 * Turns the reason why an operation was rejected into a sentence for the client, and names the field with the problem.
 */

import { lostJob, unknownJob } from "../../domains/jobs/store/job-port.ts";
import { isInexact } from "../../domains/indexes/state/field-index.ts";
import type { Rejection } from "../../state/commands/rejection.ts";
import { offsetText } from "../../domains/streams/state/stream.ts";
import type { FailedResult } from "../../state/commands/transaction.ts";
import { laterSignalBytesMax } from "../../domains/jobs/state/job-signals.ts";
import { unreachable } from "../../base/assert.ts";
import { renderTime } from "../../store/format/time-text.ts";

export interface RejectionText {
  readonly detail: string;
  /** The field of the request that caused the problem; left out if there is none. */
  readonly field?: string;
}

export function rejectionText(why: FailedResult["why"]): RejectionText {
  return "sentence" in why ? rememberedText(why) : ownText(why);
}

function ownText({ reason, key, numbers: [a, b], violation }: Rejection): RejectionText {
  const keyText = JSON.stringify(key);
  const indexText = violation && `${JSON.stringify(violation.prefix)} ${violation.fields.join()}`;
  switch (reason) {
    case "deadlinesFull":
      return {
        detail: `there are already ${a} keys with a TTL and leases, the maximum`,
        field: "ttl",
      };
    case "leaseGone":
      return { detail: `there is no lease ${a}: it has expired, or was revoked`, field: "lease" };
    case "leaseFull":
      return { detail: `lease ${a} already has ${b} keys, the maximum` };
    case "leasedKeysFull":
      return { detail: `${a} keys already have a lease, the maximum` };
    case "tokenGone":
      return {
        detail: `token ${a} holds no place: it was released, or its lease has ended`,
        field: "lease",
      };
    case "rangeTooLarge": {
      const detail = `the range has more than ${a} rows, the maximum for one deletion; name a smaller range or a limit`;
      return { detail, field: "limit" };
    }
    case "notAnInteger":
      return {
        detail: `the value of ${keyText} is not a decimal integer of 64 bits`,
        field: "key",
      };
    case "integerOverflow":
      return { detail: `the result for ${keyText} is not an integer of 64 bits`, field: "by" };
    case "belowMinimum":
      return { detail: `${keyText} is ${a} and would be below ${b}`, field: "min" };
    case "aboveMaximum":
      return { detail: `${keyText} is ${a} and would be above ${b}`, field: "max" };
    case "valueTooLong": {
      const detail = `the value of ${keyText} would have ${a} bytes; the maximum is ${b}`;
      return { detail, field: "value" };
    }
    case "resultsTooLarge":
      return { detail: `the results have more than ${a} bytes or ${b} rows; ask for less` };
    case "jobLost":
      return { detail: lostJob.detail, field: "token" };
    case "jobUnknown":
      return { detail: unknownJob.detail, field: "id" };
    case "stepStored":
      return { detail: "the job has a record with this name already", field: "name" };
    case "stepsFull": {
      const detail =
        Number(a) === laterSignalBytesMax
          ? `the job has an earlier signal of this name, and ${a} bytes of later signals; send this signal again if the job rejects the earlier ones`
          : `the steps and signals of the job would have more than ${a} bytes; store large values in keys, or continue in a new job`;
      return { detail, field: "value" };
    }
    case "streamUnknown":
      return { detail: `there is no stream ${keyText}`, field: "stream" };
    case "streamDiffers": {
      const detail = `the stream ${keyText} exists, and has another type, other settings or another state; use it without creating it, or use another name`;
      return { detail, field: "stream" };
    }
    case "streamType":
      return {
        detail: `the stream ${keyText} has another content type; send the type that it was created with`,
        field: "contentType",
      };
    case "streamOwned": {
      const detail = `another writer has appended to the stream ${keyText}, or has closed it; give each step its own stream`;
      return { detail, field: "owner" };
    }
    case "streamOfStep": {
      const detail = `the stream ${keyText} is the output of a step, whose next run would erase this message; write it through \`job.output\`, or append to another stream`;
      return { detail, field: "value" };
    }
    case "streamKeep": {
      const kept = Number(a) === 0 ? "no `keep`" : `a \`keep\` of ${renderTime(Number(a))}`;
      const detail = `the stream ${keyText} has ${kept}, which cannot change after its first message; leave out \`keep\`, or use a new stream`;
      return { detail, field: "keep" };
    }
    case "streamClosed":
      return { detail: `the stream ${keyText} is closed; append to a new stream`, field: "close" };
    case "streamMoved": {
      const tail = offsetText({ start: Number(a), at: Number(b) });
      return { detail: `the last offset of the stream ${keyText} is ${tail}`, field: "after" };
    }
    case "streamSeq":
      return {
        detail: "`Stream-Seq` does not sort after the last one; send a later text",
        field: "Stream-Seq",
      };
    case "producerFenced":
      return {
        detail: `the producer has the later epoch ${a}; stop this writer, or give it a higher epoch`,
        field: "Producer-Epoch",
      };
    case "producerGap":
      return {
        detail: `the next append of the producer has the number ${a}; send that append first`,
        field: "Producer-Seq",
      };
    case "epochUnstarted":
      return { detail: "the epoch is new; begin it with the number 0", field: "Producer-Seq" };
    case "duplicate": {
      if (violation?.values.some(isInexact) === true) {
        const detail = `${keyText} has a number beyond 2^53, which is too large to compare with the number of another key in the unique index ${indexText}; store such ids as text`;
        return { detail, field: "value" };
      }
      // Messages end up in logs, so this one has neither the holder nor the values.
      const detail = `${keyText} would have the same value as another key in the unique index ${indexText}; change one of the two keys`;
      return { detail, field: "value" };
    }
    case "keyOfQueue": {
      const detail = `${keyText} has the form of a key that queues keep for themselves, so a unique index or an index of an array would miss its value; use another key`;
      return { detail, field: "key" };
    }
    case "tooManyElements": {
      const detail = `the value of ${keyText} has more than ${a} different elements, the maximum for the index ${indexText}`;
      return { detail, field: "value" };
    }
    case "tooDeep": {
      const detail = `the value of ${keyText} has more than ${a} levels of JSON, the maximum for the index ${indexText}`;
      return { detail, field: "value" };
    }
    case "uncomparable": {
      const detail = `the value of ${keyText} has an array or an object at ${violation?.fields[Number(a)]}, which the unique index ${indexText} cannot compare; store a text, a number or a boolean there, or replace the index by one with a field such as tags[] or address.city`;
      return { detail, field: "value" };
    }
    case "tooManyEntries":
      return {
        detail: `the values have more than ${a} elements in indexes of arrays; write fewer keys at a time`,
      };
    default:
      return unreachable(reason);
  }
}

/** A stored result may have a whole sentence (`server/state/earlier/sentences.ts`). The end of a sentence tells which field it is about. */
const fieldsOfSentences: readonly (readonly [end: RegExp, field: string])[] = [
  [/ would be below -?\d+$/, "min"],
  [/ would be above -?\d+$/, "max"],
  [/ is not a decimal integer of 64 bits$/, "key"],
  [/ is not an integer of 64 bits$/, "by"],
  [/ bytes long, the most is \d+$/, "value"],
  [/; name a smaller one or a limit$/, "limit"],
];

function rememberedText({
  code,
  sentence,
}: Extract<FailedResult["why"], { sentence: string }>): RejectionText {
  const found = fieldsOfSentences.find(([end]) => end.test(sentence));
  const field = code === "not_found" ? "lease" : found?.[1];
  return field === undefined ? { detail: sentence } : { detail: sentence, field };
}
