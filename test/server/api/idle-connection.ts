/** The surroundings of an HTTP connection without a network. */

import * as assert from "uvu/assert";
import type { ConnectionServices } from "../../../server/api/http/connection.ts";
import { http1Limits } from "../../../server/api/http/http-limits.ts";
import { defaultLimits } from "../../../server/limits.ts";
import type { StreamSocket } from "../../../server/socket/socket.ts";
import { ResponseBudget } from "../../../server/budget/response-budget.ts";
import { TestTime } from "../../test-time.ts";

export const idleSocket: StreamSocket = {
  remote: "test",
  waitingBytes: 0,
  write() {},
  pause() {},
  resume() {},
  end() {},
  destroy() {},
};

export const idleServices = (own: Partial<ConnectionServices>): ConnectionServices => ({
  limits: http1Limits,
  bodyBytesMax: () => 1,
  date: "",
  isDraining: false,
  admission: null,
  responses: new ResponseBudget(defaultLimits, new TestTime().clock()),
  bodyMemory: { reserve: () => true, release() {} },
  isStranger: () => false,
  answer: () => ({ status: 404, headers: {}, body: null }),
  readable: (_head, refusal) => refusal,
  nowMs: () => 0,
  openRequests: 0,
  failed: (error) => assert.unreachable(String(error)),
  soon() {},
  answered() {},
  rests() {},
  speaksHttp2() {},
  closed() {},
  ...own,
});
