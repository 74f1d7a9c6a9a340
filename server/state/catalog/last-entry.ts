/** Where the log of a replica ends. It tells which of several copies is the newest. */

export interface LastEntry {
  readonly index: number;
  readonly term: number;
}

/**
 * Positive if `a` is newer than `b`. Raft §5.4.1: of the logs of one group, the newest has every committed entry that the
 * others have.
 */
export const compareLastEntries = (a: LastEntry, b: LastEntry): number =>
  a.term - b.term || a.index - b.index;

export const lastEntryText = ({ index, term }: LastEntry): string =>
  `entry ${index} of term ${term}`;
