/** The story of `examples/seats.ts`: every hold ends, never before its time, and no seat is sold twice. */

import type { Lab } from "kv/testing";
import { show, type Seat } from "../../../examples/seats.ts";
import { isRefusal, drawnFrom, underFaults, untilNoCallIsPending, type Saw } from "./faults.ts";

const shows = ["hamlet", "faust"];
const seats = ["A1", "A2", "A3"];
/** The watch of a show begins when this key is written, and ends when it is deleted. */
const markOf = (id: string): string => `show/${id}/mark`;

/** Each user tries to hold one seat, once. */
interface Visit {
  readonly key: string;
  /** The hold must last until this time of `Date.now`. */
  until: number;
  answer: "none" | "held" | "bought";
  /** The time at which the watch has seen the hold end without a sale. */
  releasedAt?: number;
  wasSeen?: true;
}

export async function seatsStory(lab: Lab, saw: Saw): Promise<void> {
  const visits = new Map<string, Visit>();
  const changes = new SeatChanges(visits);
  const marks = await Promise.all(shows.map((id) => lab.kv.put(markOf(id), "{}")));
  const watching = Promise.all(
    shows.map((id, at) => changes.follow(lab, id, marks[at]?.revision ?? 0)),
  );

  async function visit(id: string): Promise<void> {
    await lab.sleep(250 * lab.random());
    const [seat, user] = [drawnFrom(lab, seats), `user-${visits.size}`];
    const ms = 20 + Math.floor(drawnFrom(lab, [150, 150, 1_000]) * lab.random());
    const own: Visit = { key: `show/${id}/${seat}`, until: Date.now() + ms, answer: "none" };
    visits.set(user, own);
    const stub = () =>
      lab.random() < 0.5 ? lab.get(show, id) : lab.kv.remote<typeof show>("show", id);
    try {
      own.until = Math.max(own.until, (await stub().hold(seat, user, ms)).until);
      own.answer = "held";
      if (lab.random() < 0.6) return;
      // Half of the buyers race with the alarm.
      await lab.sleep(lab.random() < 0.5 ? ms * lab.random() : ms - 10 + 20 * lab.random());
      await stub().buy(seat, user);
      own.answer = "bought";
    } catch (error) {
      isRefusal(error, saw);
    }
  }

  const calling = underFaults(lab, saw, () => {
    const id = drawnFrom(lab, shows);
    const calls = lab.times(4, (at) => visit(at < 3 ? id : drawnFrom(lab, shows)));
    return { key: `show/${id}`, withinMs: 400, calls };
  });
  await Promise.race([calling, watching]);
  await untilNoCallIsPending(lab, "show");
  for (const id of shows) await deleteMark(lab, id);
  await watching;
  // A call without an answer may have taken effect after the first look.
  await untilNoCallIsPending(lab, "show");

  for (const [user, { key, until, answer, releasedAt, wasSeen }] of visits) {
    if (answer !== "none" && !wasSeen) throw new Error(`the hold of ${key} by ${user} is lost`);
    if (releasedAt === undefined) continue;
    if (answer === "bought") throw new Error(`${user} has bought ${key}, but it was released`);
    if (releasedAt < until) throw new Error(`a hold of ${key} ends ${until - releasedAt} ms early`);
    saw("alarms");
  }
  for (const id of shows) await checkSales(lab, id, { visits, saw });
}

async function deleteMark(lab: Lab, id: string): Promise<void> {
  // The nodes take a moment to notice that a disk has space again.
  while (
    !(await lab.kv.delete(markOf(id)).then(
      () => true,
      (error: unknown) => isRefusal(error, () => {}),
    ))
  )
    await lab.sleep(250);
}

/** Only sold seats are left. The show has counted each of them once, and each buyer has the seat. */
async function checkSales(
  lab: Lab,
  id: string,
  { visits, saw }: { visits: Map<string, Visit>; saw: Saw },
): Promise<void> {
  // No method has deleted the mark, so a method may still see it.
  const left = (await lab.get(show, id).seats()).filter(([seat]) => seat !== "mark");
  for (const [seat, { isSold }] of left) {
    if (!isSold) throw new Error(`a hold of show/${id}/${seat} does not end`);
    saw("sales");
  }
  const { sold = 0 } = ((await lab.kv.get(`show/${id}`))?.json() ?? {}) as { sold?: number };
  if (sold !== left.length) throw new Error(`${id} has sold ${left.length} seats ${sold} times`);
  for (const [user, { key, answer }] of visits) {
    if (answer !== "bought" || !key.startsWith(`show/${id}/`)) continue;
    if (!left.some(([, seat]) => seat.user === user)) throw new Error(`${key} is sold twice`);
  }
}

/** A seat is free, then held, and then free again or sold to its holder for good. */
class SeatChanges {
  readonly #visits: Map<string, Visit>;
  readonly #seats = new Map<string, Seat | undefined>();

  constructor(visits: Map<string, Visit>) {
    this.#visits = visits;
  }

  async follow(lab: Lab, id: string, since: number): Promise<void> {
    for await (const change of lab.kv.watch({ prefix: `show/${id}/`, since })) {
      if (change.key === markOf(id)) return;
      this.#check(change.key, change.type === "delete" ? undefined : (change.json() as Seat));
    }
  }

  #check(key: string, seat: Seat | undefined): void {
    const holder = this.#seats.get(key)?.user;
    // An alarm and the next hold may share a commit. A watch shows only the last change of a key in it.
    if (seat !== undefined && holder !== undefined && seat.user !== holder) {
      this.#check(key, undefined);
    }
    const before = this.#seats.get(key);
    this.#seats.set(key, seat);
    const isAllowed =
      before === undefined
        ? seat?.isSold === false
        : !before.isSold && (seat === undefined || (seat.isSold && seat.user === before.user));
    const visit = this.#visits.get((seat ?? before)?.user ?? "");
    if (!isAllowed || visit === undefined || (before === undefined && visit.wasSeen)) {
      throw new Error(`${key} changes from ${JSON.stringify(before)} to ${JSON.stringify(seat)}`);
    }
    visit.wasSeen = true;
    if (seat === undefined) visit.releasedAt = Date.now();
  }
}
