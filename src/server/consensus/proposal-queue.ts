/** The proposals that wait to be passed to Raft, oldest first, and their total size. */
import { smallBytesMax } from "../../client-budget/holder.ts";

/** The memory of a queued proposal and its call, besides the entry. */
const OVERHEAD_BYTES = 1024;
/** The request of a larger entry has reserved its memory in the client budget. The rest is for the header. */
const SMALL_ENTRY_BYTES_MAX = smallBytesMax + 1024;

export class ProposalQueue<Proposal extends { readonly entry: Uint8Array; readonly startedMs: number }> {
  #proposals: Proposal[] = [];
  #bytes = 0;
  #smallBytes = 0;

  get first(): Proposal | undefined {
    return this.#proposals[0];
  }

  get last(): Proposal | undefined {
    return this.#proposals.at(-1);
  }

  get bytes(): number {
    return this.#bytes;
  }

  /** The part of {@link bytes} that only flow control can limit. */
  get smallBytes(): number {
    return this.#smallBytes;
  }

  /** Large entries count half, so that all fit when their requests exceed the client budget to end a proxy's deadlock. */
  get chargedBytes(): number {
    return (this.#bytes + this.#smallBytes) / 2 + this.#proposals.length * OVERHEAD_BYTES;
  }

  push(proposal: Proposal): void {
    this.#proposals.push(proposal);
    this.#count(proposal, 1);
  }

  prepend(proposals: readonly Proposal[]): void {
    this.#proposals = proposals.concat(this.#proposals);
    for (const proposal of proposals) this.#count(proposal, 1);
  }

  /** The first proposals that started by `startedMsMax`, until their size reaches `bytesMax`. The last one may exceed it. */
  peek(bytesMax: number, startedMsMax: number): Proposal[] {
    let count = 0;
    for (let bytes = 0; bytes < bytesMax && count < this.#proposals.length; count++) {
      const { entry, startedMs } = this.#proposals[count];
      if (startedMs > startedMsMax) break;
      bytes += entry.length;
    }
    return this.#proposals.slice(0, count);
  }

  take(count: number): Proposal[] {
    const taken = this.#proposals;
    this.#proposals = taken.splice(count);
    for (const proposal of taken) this.#count(proposal, -1);
    return taken;
  }

  remove(matches: (proposal: Proposal) => boolean): Set<Proposal> {
    const removed = new Set(this.#proposals.filter(matches));
    if (removed.size > 0) this.#proposals = this.#proposals.filter((proposal) => !removed.has(proposal));
    for (const proposal of removed) this.#count(proposal, -1);
    return removed;
  }

  #count({ entry: { length } }: Proposal, sign: 1 | -1): void {
    this.#bytes += sign * length;
    if (length <= SMALL_ENTRY_BYTES_MAX) this.#smallBytes += sign * length;
  }
}
