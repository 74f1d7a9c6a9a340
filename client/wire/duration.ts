/**
 * A number of milliseconds, or text with a unit: `500ms`, `30s`, `5m`, `2h`, `7d`. In the HTTP interface, a number
 * without a unit is seconds.
 */
export type Duration = number | string;
