/**
 * A handler may finish its job, and return the result afterwards. Its worker finishes such a job with a placeholder as the
 * result, and replaces that when the handler returns. The content type of a placeholder says for how many milliseconds after
 * the finish the result may still come. After that time, the result counts as lost.
 */

const prefix = "application/vnd.kv.pending-result; ms=";

export const pendingType = (ms: number): string => prefix + Math.ceil(ms);

/** Null unless `contentType` belongs to a placeholder. */
export const pendingMsIn = (contentType: string | null | undefined): number | null =>
  contentType?.startsWith(prefix) === true ? Number(contentType.slice(prefix.length)) || 0 : null;
