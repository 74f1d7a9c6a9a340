/** The data that the watchdog thread (`thread-main.ts`) shares with the thread of the node (`watchdog.ts`). */

import type { EndedRun } from "../../server/protocol/block-notice.ts";
import type { SocketAddress } from "../../server/socket/socket.ts";

export const tickMs = 100;

/** The places in the shared `Int32Array`. */
export const cell = {
  /** Changes whenever the thread of the node shows that it is not blocked. */
  progress: 0,
  /** The bytes in the label of the running method. 0 if no method runs. */
  labelBytes: 1,
  /** The number of the job whose code runs. 0 if that is unknown. */
  job: 2,
  /** The `progress` of the run that the watchdog may end, or `ending`, or 0. */
  armed: 3,
  limitMs: 4,
  /** The length of the name of the running method, with which its label begins. */
  methodLength: 5,
  isPending: 6,
  /** 1 while the running method reads a database. It must not be ended then. */
  isReading: 7,
} as const;
export const ending = -1;

export interface ThreadData {
  readonly cells: Int32Array;
  /** The label of the running method, in UTF-8. */
  readonly label: Uint8Array;
  /** Evaluates to the number of the job whose code runs. Null if the runtime cannot evaluate it in a blocked thread. */
  readonly jobExpression: string | null;
  /** A block is written to standard error after this time. */
  readonly printMs: number;
  readonly isJson: boolean;
  /** The thread does not import these constants, because their modules would become a part of its program. */
  readonly limits: Readonly<Record<"labelsBytesMax" | "noticeMs" | "readMarginMs", number>>;
}

/** Where notices go. */
export interface Contacts {
  readonly from: number;
  readonly clusterId: string;
  readonly peers: readonly (SocketAddress & { readonly id: number })[];
  readonly secret: Uint8Array | null;
}

export type ThreadMessage =
  | { readonly contacts: Contacts }
  | { readonly ended: EndedRun }
  /** Without a label, the job has ended. */
  | { readonly job: number; readonly label?: string };
