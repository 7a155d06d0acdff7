/**
 * Decodes and checks wide transactions one at a time, because a decoded transaction can take fifty times its encoded
 * size. Tenants take turns, so one with a backlog does not delay the others.
 */
import { assert } from "../../base/assert.ts";
import type { Steps, WorkMeter } from "../../base/steps.ts";
import { JobQueue } from "../../platform/job-queue.ts";
import { RoundRobin } from "../../platform/round-robin.ts";
import type { Share, Slicer } from "../../platform/slicer.ts";
import { EtcdError } from "../../wire/errors.ts";
import type { TxnRequest } from "../../wire/hot/types.ts";
import type { ProposalWindow } from "../contract/member.ts";
import { decodeCheckedTxn } from "./txn-check.ts";
import type { Parked } from "./waiting-requests.ts";

export interface WideTxn {
  /** Normalized. */
  readonly parked: Parked;
  readonly share: Share | undefined;
  /** Counts it as a proposal until it has been handled. */
  readonly window: ProposalWindow | undefined;
  /** Serves a valid transaction, unless its call ends first. @param bytes - owned and canonical. */
  readonly handle: (request: TxnRequest, bytes: Uint8Array) => Steps<void>;
  readonly fail: (error: EtcdError) => void;
}

export class WideTxnQueue {
  readonly #meter: WorkMeter;
  readonly #opsMax: number;
  readonly #jobs: JobQueue;
  readonly #waiting = new RoundRobin<Share | undefined, WideTxn>();

  constructor(slicer: Slicer, opsMax: number) {
    this.#meter = slicer.meter;
    this.#opsMax = opsMax;
    this.#jobs = new JobQueue(slicer, "txn decoding");
  }

  add(txn: WideTxn): void {
    txn.window?.proposed(0);
    this.#waiting.add(txn.share, txn);
    this.#jobs.add(this.#serveNext());
  }

  *#serveNext(): Steps<void> {
    const txn = this.#waiting.take();
    assert(txn !== undefined, "each job has a waiting transaction");
    const { parked } = txn;
    try {
      for (const wait of this.#decodeAndHandle(txn)) {
        yield wait;
        if (parked.first === undefined) return;
      }
    } catch (error) {
      if (!(error instanceof EtcdError)) throw error;
      txn.fail(error);
    } finally {
      parked.release();
      txn.window?.settled(0);
    }
  }

  *#decodeAndHandle({ parked: { first: bytes }, handle }: WideTxn): Steps<void> {
    if (bytes !== undefined) yield* handle(yield* decodeCheckedTxn(bytes, this.#opsMax, this.#meter), bytes);
  }
}
