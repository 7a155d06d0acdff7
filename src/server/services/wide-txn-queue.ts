/**
 * Decodes and checks wide transactions one at a time, because a decoded transaction can take fifty times its encoded
 * size. Tenants take turns, so one with a backlog neither delays nor displaces the others.
 */
import { assert } from "../../base/assert.ts";
import { copyBytes } from "../../base/bytes.ts";
import type { Steps } from "../../base/steps.ts";
import type { UnaryCall } from "../../grpc/calls.ts";
import { JobQueue } from "../../platform/job-queue.ts";
import { RoundRobin } from "../../platform/round-robin.ts";
import { type Share, slicerOf } from "../../platform/slicer.ts";
import { EtcdError } from "../../wire/errors.ts";
import type { TxnRequest } from "../../wire/hot/types.ts";
import type { ProposalWindow } from "../contract/member.ts";
import type { ServiceContext } from "./service-context.ts";
import { windowUnits } from "./tenant.ts";
import { decodeCheckedTxn } from "./txn-check.ts";

/** Above this, only tenants with less than {@link smallBacklogBytes} may add a transaction, up to twice as much in total. */
const waitingBytesMax = 64 * 1024 * 1024;
const smallBacklogBytes = waitingBytesMax / 8;

interface Waiting {
  readonly call: UnaryCall;
  readonly share: Share | undefined;
  readonly bytes: Uint8Array;
  /** Its work is unknown until it is decoded, so it fills the window of a contended tenant. */
  readonly window: ProposalWindow | undefined;
}

/** Serves a valid transaction. @param bytes - owned and canonical. */
type Handler = (call: UnaryCall, request: TxnRequest, bytes: Uint8Array) => Steps<void>;

export class WideTxnQueue {
  readonly #context: ServiceContext;
  readonly #handle: Handler;
  readonly #jobs: JobQueue;
  readonly #waiting = new RoundRobin<Share | undefined, Waiting>();
  readonly #backlogs = new Map<Share | undefined, number>();
  #waitingBytes = 0;

  constructor(context: ServiceContext, handle: Handler) {
    this.#context = context;
    this.#handle = handle;
    this.#jobs = new JobQueue(slicerOf(context.member.platform.clock), "txn decoding");
  }

  /** @param bytes - normalized; borrowed. @throws {EtcdError} `tooManyRequests`. */
  add(call: UnaryCall, bytes: Uint8Array): void {
    const { share } = call.holder;
    const limit = (this.#backlogs.get(share) ?? 0) < smallBacklogBytes ? 2 * waitingBytesMax : waitingBytesMax;
    if (this.#waitingBytes > limit) throw new EtcdError("tooManyRequests");
    this.#account(share, bytes.length);
    const { window } = this.#context.tenants.ownerOf(call, windowUnits);
    window?.proposed(0);
    this.#waiting.add(share, { call, share, bytes: copyBytes(bytes), window });
    this.#jobs.add(this.#serveNext());
  }

  #account(share: Share | undefined, bytes: number): void {
    const backlog = (this.#backlogs.get(share) ?? 0) + bytes;
    this.#waitingBytes += bytes;
    if (backlog === 0) this.#backlogs.delete(share);
    else this.#backlogs.set(share, backlog);
  }

  *#serveNext(): Steps<void> {
    const waiting = this.#waiting.take();
    assert(waiting !== undefined, "each job has a waiting transaction");
    const { call, share, bytes, window } = waiting;
    this.#account(share, -bytes.length);
    try {
      if (call.cancelled) return;
      for (const _ of this.#decodeAndHandle(call, bytes)) {
        yield;
        if (call.cancelled) return;
      }
    } catch (error) {
      if (!(error instanceof EtcdError)) throw error;
      this.#context.fail(call, error);
    } finally {
      window?.settled(0);
    }
  }

  *#decodeAndHandle(call: UnaryCall, bytes: Uint8Array): Steps<void> {
    const { member, meter } = this.#context;
    yield* this.#handle(call, yield* decodeCheckedTxn(bytes, member.config.maxTxnOps, meter), bytes);
  }
}
