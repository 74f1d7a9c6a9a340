/** Which of the two forms of the fault tests runs: the short one of the tests, or the long one of `npm run soak -- faults`. */

export const isLongForm = process.env["KV_FAULTS"] === "long";

/**
 * Deadlines are this many times later than a free machine needs. They only detect hangs, and a test may get a fifth
 * of a slow core. A test that passes does not wait longer for it.
 */
export const patience = 8;

/**
 * Marks the time of a wait whose deadline is the tested promise, or must come before a timer of the product. Such a wait
 * gets a smaller factor than `patience`. The long form runs for half an hour beside other work.
 */
export const promised = (ms: number): number => (ms * (isLongForm ? 5 : 3)) / patience;

/** The `timeout` of a client whose calls must not fail. Do not use it with frozen nodes, which hold a call for a share of it. */
export const loadTimeoutMs = 180_000;

/**
 * The seed of a scenario's random choices. It is fixed in the short form, so that the same commit always gives the same
 * result. `npm run soak -- faults` uses new seeds.
 */
export const seed = Number(process.env["KV_SEED"] ?? 1);
