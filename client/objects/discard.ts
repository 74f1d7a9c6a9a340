/** Removes a pending call for an operator, so that it never runs. */

import { asOneWrite } from "../values/call-effect.ts";
import type { CallOptions } from "../requests/options.ts";
import { commitPlan, replacingCall, tombstone } from "./call-rows.ts";
import type { PendingCall, PlanClient } from "./call-rows.ts";
import { stopDelivery } from "./delivery.ts";

/** Resolves to false if the call has changed since it was read, or if it is too late to stop it. */
export function discardCall(
  kv: PlanClient,
  call: PendingCall,
  options: CallOptions = {},
): Promise<boolean> {
  return asOneWrite(async (effect) => {
    const plan = replacingCall(call, null);
    const isStopped =
      call.type === "outgoing" ? await stopDelivery(kv, call, { options, effect }) : null;
    if (isStopped !== null) return isStopped;
    // Without the deletion of a deleted object, no service would remove its rows.
    const isLiving = { key: `${call.kind}/${call.id}`, value: tombstone, not: true };
    const when = call.type === "deletion" ? [...plan.when, isLiving] : plan.when;
    return (await commitPlan(kv, { ...plan, when }, options)) !== null;
  });
}
