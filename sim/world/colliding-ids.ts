/**
 * Makes request IDs collide. An ID consists of the low 16 bits of the member ID and a counter. Upstream starts the counter at
 * the wall clock time, so an ID can repeat on a member with the same low bits, and after a restart with the clock set back.
 */
import { RequestIds } from "../../src/server/consensus/ids.ts";
import { Proposals } from "../../src/server/consensus/proposals.ts";
import type { Machine } from "./machine.ts";
import { type Undo, wrap } from "./wrap.ts";

/** With this cluster token, the IDs of m1 and m2 have equal low 16 bits. */
export const collidingToken = "colliding-2332";

/** The machine's clock shows the same time at every start, as without a hardware clock, and runs once the member serves. */
export function resetClockAtBoot(machine: Machine): void {
  let bootTimeMs: number | undefined;
  machine.onBoot = (clock, started) => {
    const timeMs = (bootTimeMs ??= clock.now());
    clock.now = () => timeMs;
    void started.then(() => {
      Reflect.deleteProperty(clock, "now");
      if (!clock.isStopped) machine.wallOffsetMs = clock.wallOffsetMs += timeMs - clock.now();
    });
  };
}

/**
 * Gives a proposal the ID of the previous proposal, if that came from another process with the same low bits: another member,
 * or this member before its restart. All other IDs are unique.
 *
 * @param includesIdentical - also if both requests are identical. Their entries are then indistinguishable.
 */
export function repeatRequestIds(includesIdentical = false): Undo {
  /** By first ID. The processes share one counter by skipping IDs, as ReadIndex requests do. */
  const counters = new Map<bigint, { next: number; previous?: { sequence: number; request: string } | undefined }>();
  let request: string | undefined;
  const undos = [
    wrap(RequestIds, "fromRandom", (_fromRandom, memberId) => new RequestIds(memberId, 0)),
    wrap(Proposals.prototype, "propose", function (this: Proposals, propose, kind, bytes, ...rest) {
      request = `${kind} ${Buffer.from(bytes).toString("latin1")}`;
      try {
        propose.call(this, kind, bytes, ...rest);
      } finally {
        request = undefined;
      }
    }),
    wrap(RequestIds.prototype, "next", function (this: RequestIds, next) {
      const counter = counters.get(this.toBigInt(0)) ?? { next: 0 };
      counters.set(this.toBigInt(0), counter);
      const { previous } = counter;
      let sequence = next.call(this);
      const mayRepeat = request !== undefined && (includesIdentical || request !== previous?.request);
      const repeats = mayRepeat && previous !== undefined && sequence <= previous.sequence;
      while (sequence < (repeats ? previous.sequence : counter.next)) sequence = next.call(this);
      counter.next = Math.max(counter.next, sequence + 1);
      if (request !== undefined) counter.previous = repeats ? undefined : { sequence, request };
      return sequence;
    }),
  ];
  return () => undos.forEach((undo) => undo());
}
