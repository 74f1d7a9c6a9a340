/** Before the feature `unlimited-expiry` (0.3), a node kept all deadlines in memory, and limited their number. */

/** Maximum number of rows with a deadline before the feature. */
export const deadlinesMax = 500_000;
