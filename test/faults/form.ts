/** Which of the two forms of the fault tests runs: the short one of the tests, or the long one of `npm run soak -- faults`. */

export const isLongForm = process.env["KV_FAULTS"] === "long";

/**
 * Deadlines are this many times later than a free machine needs: other tests run on the same cores. A test that
 * passes does not wait longer for it. The long form runs for half an hour beside other work.
 */
export const patience = isLongForm ? 5 : 3;

/**
 * The seed of a scenario's random choices. It is fixed in the short form, so that the same commit always gives the same
 * result. `npm run soak -- faults` uses new seeds.
 */
export const seed = Number(process.env["KV_SEED"] ?? 1);
