/**
 * Fails the streams that require a leader (`hasleader` metadata) after two to three election timeouts without a leader, so
 * that the client switches to another member. As in etcd, that is the third tick of a period that began at startup.
 *
 * @see etcd server/etcdserver/api/v3rpc/interceptor.go, `monitorLeader`.
 */
import type { Steps } from "../../base/steps.ts";
import type { StreamCall } from "../../grpc/calls.ts";
import type { Timer } from "../../platform/clock.ts";
import { slicerOf } from "../../platform/slicer.ts";
import { EtcdError } from "../../wire/errors.ts";
import type { Member } from "../contract/member.ts";

const ticksWithoutLeader = 3;

export class LeaderGuard {
  readonly #member: Member;
  readonly #calls = new Set<StreamCall>();
  readonly #startedMs: number;
  #timer: Timer | undefined;

  constructor(member: Member) {
    this.#member = member;
    this.#startedMs = member.platform.clock.monotonic();
    member.onLeadershipChange(() => this.#check());
  }

  track(call: StreamCall): void {
    if (call.metadata("hasleader") !== "true") return;
    this.#calls.add(call);
    call.onClose(() => this.#calls.delete(call));
  }

  #check(): void {
    this.#timer?.cancel();
    this.#timer = undefined;
    if (this.#member.raft.leaderId !== 0n) return;
    const { config, platform } = this.#member;
    const sinceTickMs = Math.floor(platform.clock.monotonic() - this.#startedMs) % config.electionTimeoutMs;
    const timeoutMs = ticksWithoutLeader * config.electionTimeoutMs - sinceTickMs;
    const end = (): unknown => slicerOf(platform.clock).start("stream teardown", this.#endStreams(), () => undefined);
    this.#timer = platform.clock.setTimer(end, timeoutMs);
  }

  *#endStreams(): Steps<void> {
    const { meter } = slicerOf(this.#member.platform.clock);
    const error = new EtcdError("noLeader");
    for (const call of this.#calls) {
      if (this.#member.raft.leaderId !== 0n) return;
      this.#calls.delete(call);
      call.fail(error.code, error.message);
      if (meter.spend(4)) yield;
    }
  }
}
