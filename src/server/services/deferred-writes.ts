/** Resumes writes that wait until it is known whether they fit: for the commit of writes in flight, or for a compaction. */
import { EtcdError, type ReasonName } from "../../wire/errors.ts";
import { requestTimeoutMs } from "../contract/config.ts";
import type { Member } from "../contract/member.ts";
import type { SpaceDemand } from "../contract/space.ts";
import type { Steps } from "../../base/steps.ts";
import { slicerOf } from "../../platform/slicer.ts";
import type { Parked } from "./waiting-requests.ts";

const pollMs = 10;

/** Exactly one of the callbacks is called. */
export interface DeferredWrite {
  readonly demand: SpaceDemand;
  readonly parked: Parked;
  readonly retry: (request: Uint8Array) => void;
  readonly fail: (error: EtcdError) => void;
}

export class DeferredWrites {
  readonly #member: Member;
  /** With their deadlines, in order of arrival. */
  readonly #writes = new Map<DeferredWrite, number>();
  /** Set until the poll has finished. */
  #isScheduled = false;

  constructor(member: Member) {
    this.#member = member;
  }

  add(write: DeferredWrite): void {
    const { config, platform } = this.#member;
    this.#writes.set(write, platform.clock.monotonic() + requestTimeoutMs(config));
    this.#schedule();
  }

  #schedule(): void {
    if (this.#writes.size === 0 || this.#isScheduled) return;
    this.#isScheduled = true;
    const { clock } = this.#member.platform;
    const done = (): void => {
      this.#isScheduled = false;
      this.#schedule();
    };
    clock.setTimer(() => slicerOf(clock).start("request admission", this.#poll(), done), pollMs);
  }

  *#poll(): Steps<void> {
    const { lifecycle, platform, spaceGate } = this.#member;
    const { meter } = slicerOf(platform.clock);
    const nowMs = platform.clock.monotonic();
    // A retry may add its write again.
    let left = this.#writes.size;
    for (const [write, deadlineMs] of this.#writes) {
      if (left-- === 0) return;
      const request = write.parked.first;
      if (request === undefined) this.#fail(write, "contextCanceled");
      else if (lifecycle.isStopping) this.#fail(write, "stopped");
      else if (nowMs >= deadlineMs) this.#fail(write, "timeout");
      else if (!spaceGate.mustWait(write.demand)) {
        this.#remove(write);
        write.retry(request);
        meter.chargeBytes(request.length);
      }
      if (meter.spend()) yield;
    }
  }

  #fail(write: DeferredWrite, reason: ReasonName): void {
    this.#remove(write);
    write.fail(new EtcdError(reason));
  }

  #remove(write: DeferredWrite): void {
    this.#writes.delete(write);
    write.parked.release();
  }
}
