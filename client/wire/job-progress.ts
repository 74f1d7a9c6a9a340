/** The key in which a worker stores the progress of a job. The id of the job follows the prefix. */

export const progressPrefix = (queue: string): string => `${queue}/progress/`;

/** The deletion of a queue removes only keys of this type, because a program may have other keys with that prefix. */
export const progressType = "application/vnd.kv.progress+json";
