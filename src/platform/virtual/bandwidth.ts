/**
 * The bandwidth of a virtual drive or link. The transfers of one flow (a file or a connection) complete in order, and
 * concurrent flows share the bandwidth round-robin, so a large transfer slows a small one down without blocking it.
 */

/** Calls back after a delay in virtual time. */
export type SetTimer = (delayMs: number, callback: () => void) => void;

/** Called for each part of a transfer, with its byte range. `end` of the last part is the size of the transfer. */
export type OnPart = (start: number, end: number) => void;

interface Transfer {
  readonly size: number;
  readonly setTimer: SetTimer;
  readonly onPart: OnPart;
  transferred: number;
}

export class Bandwidth {
  /** May be changed at any time; queued transfers continue at the new rate. */
  bytesPerMs = Infinity;
  /** How long one flow uses the bandwidth before the next flow does. A longer time takes fewer events. */
  quantumMs = 5;
  /** In round-robin order. The first flow has a part in flight. */
  readonly #flows = new Map<object, Transfer[]>();

  /** Whether a transfer would complete immediately. */
  get isUnlimited(): boolean {
    return this.bytesPerMs === Infinity && this.#flows.size === 0;
  }

  /** Queues `size` bytes, which may be 0, after the earlier transfers of `flow`. */
  transfer(flow: object, size: number, setTimer: SetTimer, onPart: OnPart): void {
    const isIdle = this.#flows.size === 0;
    const transfers = this.#flows.get(flow) ?? [];
    transfers.push({ size, setTimer, onPart, transferred: 0 });
    this.#flows.set(flow, transfers);
    if (isIdle) this.#startPart();
  }

  /** Drops the queued transfers of one flow. */
  cancel(flow: object): void {
    this.#flows.get(flow)?.splice(0);
  }

  /** Drops all transfers. Their timers need not fire anymore. */
  cancelAll(): void {
    this.#flows.clear();
  }

  #startPart(): void {
    for (const [flow, transfers] of this.#flows) {
      if (transfers.length === 0) {
        this.#flows.delete(flow);
        continue;
      }
      const parts = takeParts(transfers, Math.ceil(this.bytesPerMs * this.quantumMs));
      const bytes = parts.reduce((sum, { start, end }) => sum + end - start, 0);
      transfers[0].setTimer(bytes / this.bytesPerMs, () => {
        if (this.#flows.get(flow) !== transfers) return;
        const completed = transfers[0] === parts[0].transfer ? parts : [];
        for (const { transfer, end } of completed) {
          transfer.transferred = end;
          if (end === transfer.size) transfers.shift();
        }
        this.#flows.delete(flow);
        if (transfers.length > 0) this.#flows.set(flow, transfers);
        this.#startPart();
        for (const { transfer, start, end } of completed) transfer.onPart(start, end);
      });
      return;
    }
  }
}

/** The next `limit` bytes of a flow. */
function takeParts(
  transfers: readonly Transfer[],
  limit: number,
): { transfer: Transfer; start: number; end: number }[] {
  const parts = [];
  let left = limit;
  for (const transfer of transfers) {
    const start = transfer.transferred;
    const end = Math.min(transfer.size, start + left);
    parts.push({ transfer, start, end });
    left -= end - start;
    if (left === 0) break;
  }
  return parts;
}
