/**
 * Decodes and checks wide transactions one at a time, because a decoded transaction can take fifty times its encoded
 * size.
 */
import { copyBytes } from "../../base/bytes.ts";
import type { Steps } from "../../base/steps.ts";
import type { UnaryCall } from "../../grpc/calls.ts";
import { JobQueue } from "../../platform/job-queue.ts";
import { slicerOf } from "../../platform/slicer.ts";
import { EtcdError } from "../../wire/errors.ts";
import type { TxnRequest } from "../../wire/hot/types.ts";
import type { ServiceContext } from "./service-context.ts";
import { decodeCheckedTxn } from "./txn-check.ts";

const waitingBytesMax = 64 * 1024 * 1024;

/** Serves a valid transaction. @param bytes - owned and canonical. */
type Handler = (call: UnaryCall, request: TxnRequest, bytes: Uint8Array) => Steps<void>;

export class WideTxnQueue {
  readonly #context: ServiceContext;
  readonly #handle: Handler;
  readonly #jobs: JobQueue;
  #waitingBytes = 0;

  constructor(context: ServiceContext, handle: Handler) {
    this.#context = context;
    this.#handle = handle;
    this.#jobs = new JobQueue(slicerOf(context.member.platform.clock), "txn decoding");
  }

  /** @param bytes - normalized; borrowed. @throws {EtcdError} `tooManyRequests`. */
  add(call: UnaryCall, bytes: Uint8Array): void {
    if (this.#waitingBytes > waitingBytesMax) throw new EtcdError("tooManyRequests");
    this.#waitingBytes += bytes.length;
    this.#jobs.add(this.#serve(call, copyBytes(bytes)));
  }

  *#serve(call: UnaryCall, bytes: Uint8Array): Steps<void> {
    this.#waitingBytes -= bytes.length;
    try {
      for (const _ of this.#decodeAndHandle(call, bytes)) {
        yield;
        if (call.cancelled) return;
      }
    } catch (error) {
      if (!(error instanceof EtcdError)) throw error;
      this.#context.fail(call, error);
    }
  }

  *#decodeAndHandle(call: UnaryCall, bytes: Uint8Array): Steps<void> {
    const { member, meter } = this.#context;
    yield* this.#handle(call, yield* decodeCheckedTxn(bytes, member.config.maxTxnOps, meter), bytes);
  }
}
