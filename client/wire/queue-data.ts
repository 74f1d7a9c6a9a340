/** What a client can tell about the data of queues from a name or a content type. Only a node can tell all of it from keys. */

import { progressType } from "./job-progress.ts";

/** The content type of the receipts of imports. */
export const receiptType = "application/x-kv-import-receipt";

const folderForm = /.\/(?:job|due|progress|imported)\//s;
const untypedForm =
  /.\/(?:job\/[\w-]+(?:\.(?:done|result|parent|steps\d{3}))?|due\/(?:_|\d{14})[^/]*)$/s;

/** Whether a key or a prefix lies in a folder that a queue may have. */
export const mayBeInQueue = (name: string): boolean => folderForm.test(name);

export const isProgressOrReceipt = (row: {
  readonly key: string;
  readonly contentType?: string | undefined;
}): boolean =>
  (row.contentType === progressType && row.key.includes("/progress/", 1)) ||
  (row.contentType === receiptType && row.key.includes("/imported/", 1));

/** Whether the key has the name of the value of a job. A get shows that value, and a list does not. */
export const hasNameOfJob = (key: string): boolean => /.\/job\/[\w-]+$/s.test(key);

/** Whether the key has the name of a kept id, a result, steps, a setting, or the value or the state of a job. */
export const hasNameOfQueueData = (key: string): boolean => untypedForm.test(key);
