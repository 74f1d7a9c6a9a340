/** The trace of a job, which the client and the nodes check alike. */

/** A header of W3C Trace Context. Ids of only zeros are invalid. */
export const traceparentForm: RegExp = /^00-(?!0{32})[\da-f]{32}-(?!0{16})[\da-f]{16}-[\da-f]{2}$/;
