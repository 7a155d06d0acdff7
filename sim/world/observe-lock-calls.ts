/** Records how the Lock and Campaign calls ended at their members. A client cannot tell a failure from a lost response. */
import type { StreamCall, UnaryCall } from "../../src/grpc/calls.ts";
import { GrpcServer } from "../../src/grpc/server.ts";
import type { VirtualInternet } from "../../src/platform/virtual/network.ts";
import { EventLog } from "../../src/server/contract/event-log.ts";
import type { Member } from "../../src/server/contract/member.ts";
import { ServiceContext } from "../../src/server/services/service-context.ts";
import { LockRequest } from "../../src/wire/gen/v3lockpb/v3lock.ts";
import { type LockCall, queueKeyOf } from "../history/lock-history.ts";
import { toText } from "../history/messages.ts";
import { type Undo, wrap } from "./wrap.ts";

const paths = new Set(["/v3lockpb.Lock/Lock", "/v3electionpb.Election/Campaign"]);

interface Observed {
  readonly key: string;
  readonly call: UnaryCall;
  member?: Member;
  snapshotsBefore: number;
  hasSucceeded: boolean;
}

export class LockCallObserver {
  readonly #calls: Observed[] = [];
  /** The number of snapshots that the owner of the log has installed. */
  readonly #snapshots = new WeakMap<EventLog, number>();

  /** @param running - the members that run now. */
  calls(running: readonly (Member | undefined)[], internet: VirtualInternet): LockCall[] {
    return this.#calls.flatMap(({ key, call, member, snapshotsBefore, hasSucceeded }) => {
      if (member === undefined) return [];
      const isForgotten = !running.includes(member) || (this.#snapshots.get(member.events) ?? 0) > snapshotsBefore;
      const isHalfOpen = call.deadline === undefined && !call.cancelled && internet.isHalfOpen(call.remote);
      return [{ key, memberId: member.memberId, hasSucceeded, isForgotten, isHalfOpen }];
    });
  }

  observe(): Undo[] {
    const [calls, snapshots] = [this.#calls, this.#snapshots];
    const byCall = new WeakMap<UnaryCall | StreamCall, Observed>();
    const follow = (call: UnaryCall, bytes: Uint8Array): void => {
      // A CampaignRequest begins with the same fields.
      const { name, lease } = LockRequest.decode(bytes);
      const observed: Observed = {
        key: queueKeyOf(toText(name), lease),
        call,
        snapshotsBefore: 0,
        hasSucceeded: false,
      };
      calls.push(observed);
      byCall.set(call, observed);
      const respond = call.respond.bind(call);
      call.respond = (message) => {
        const isLate = observed.member!.platform.clock.monotonic() > (call.deadline ?? Infinity);
        observed.hasSucceeded = !call.cancelled && !isLate;
        respond(message);
      };
    };
    return [
      wrap(GrpcServer.prototype, "unary", function (this: GrpcServer, unary, path, handler) {
        if (!paths.has(path)) return unary.call(this, path, handler);
        unary.call(this, path, (call, bytes) => {
          follow(call, bytes);
          handler(call, bytes);
        });
      }),
      wrap(ServiceContext.prototype, "admit", function (this: ServiceContext, admit, call, kind) {
        const { member } = this;
        const observed = byCall.get(call);
        if (observed) Object.assign(observed, { member, snapshotsBefore: snapshots.get(member.events) ?? 0 });
        return admit.call(this, call, kind);
      }),
      wrap(EventLog.prototype, "record", function (this: EventLog, record, event) {
        const isSnapshot = event.summary.startsWith("Installed the leader's snapshot");
        if (isSnapshot) snapshots.set(this, (snapshots.get(this) ?? 0) + 1);
        record.call(this, event);
      }),
    ];
  }
}
