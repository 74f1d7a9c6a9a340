/**
 * Seeds that once failed, each with what it found: they are run again with every test. Where the drawing
 * of options changes, a seed means another run; what it found is then kept by the script or test named.
 */

export interface FailedSeed {
  readonly seed: number;
  readonly found: string;
}

export const failedSeeds: readonly FailedSeed[] = [
  { seed: 126, found: "records of a failed sync were believed after a restart" },
  { seed: 1467186940, found: "a refusal meant for an earlier life made a write happen twice" },
  { seed: 1369148684, found: "who led had entries in memory only, because its disk was full" },
  {
    seed: 1780641943,
    found: "a checkpoint that found no room was never tried again, and writes refused",
  },
  {
    seed: 1369147378,
    found: "a misdirected write at a start found no room, and the check knew of no damage",
  },
  {
    seed: 1369148223,
    found: "mending at a start found no room for its note, and the check allowed no end",
  },
  { seed: 1369149076, found: "half a sector of a record, left by a short write, read as damage" },
  {
    seed: 1224389387,
    found: "after a failed sync a start left the newest vote in one slot, or in memory only",
  },
  {
    seed: 2026113948,
    found: "a lost entry that was never committed was asked for when another had its place",
  },
  {
    seed: 5049,
    found: "a forward of a wiped directory was delivered twice, which no connection does",
  },
  {
    seed: 1254954127,
    found: "a crash while a snapshot replaced a contradicting log was called a loss of entries",
  },
  {
    seed: 1254953791,
    found:
      "a leader with a full disk said that a change was done, and the check did not see it yet",
  },
  {
    seed: 259473307,
    found: "entries that a full disk had refused were compared with those on the disk before",
  },
  {
    seed: 259475890,
    found: "a call at the end was lost with its process, and the check waited for it for ever",
  },
  {
    seed: 1438303859,
    found: "the disk gave the name of a synced file to an older one that was back at its old name",
  },
  {
    seed: 1264637337,
    found: "a key went early: who was sent a snapshot led by a time ahead of the one that made it",
  },
  {
    seed: 1264639063,
    found: "what an old directory had said came again from the new one, which no connection brings",
  },
  {
    seed: 1264640090,
    found: "a directory that waited was left out of the last majority, and went on waiting",
  },
  {
    seed: 1982926072,
    found: "a file that was moved away before its name was durable came back to its old directory",
  },
  {
    seed: 145083502,
    found: "the pieces of a snapshot left no room for heartbeats, and no leader stayed to send it",
  },
  {
    seed: 1475385039,
    found: "a member was sent away between the halves of a promotion, whose directory was lost",
  },
  {
    seed: 196647686,
    found: "a disk hung twelve seconds longer than it was to, and an answer came after the end",
  },
  {
    seed: 513796378,
    found:
      "by members that its full disk had no room for a leader committed, and the check knew none",
  },
  {
    seed: 513799310,
    found: "files of a damaged log went for the sake of a state that a full disk had no room for",
  },
  {
    seed: 1405,
    found: "the simulator read a damaged log of one node in the middle of another's work",
  },
  {
    seed: 267699891,
    found: "a watcher was cut off for others' changes of a revision that it had been told of",
  },
  {
    seed: 267698536,
    found: "the simulator did not see what a leader had committed in the event that it ended in",
  },
  {
    seed: 2059849302,
    found:
      "a leader found what had rotted in a snapshot, and the simulator had nothing fail any more",
  },
  {
    seed: 389525406,
    found: "the simulator took a place, entered anew under its lease, for one of a later campaign",
  },
  {
    seed: 231044303,
    found:
      "a node that doubts its state rejected a write, and the simulator expected no such answer",
  },
  {
    seed: 94,
    found: "a watcher polled without end for a history that waited for a background sync",
  },
];
