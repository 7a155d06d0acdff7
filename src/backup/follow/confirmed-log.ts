/** The entries that the uploader may see: those that the replica has applied, and whose effect the member has confirmed. */
import type { Entry } from "../../wire/raft/types.ts";
import type { SourceMember } from "../continuous/source.ts";
import type { MemberWal } from "./member-wal.ts";
import type { Confirmation } from "./replica-check.ts";
import type { AppliedEntry, Replica } from "./replica.ts";

/** Only a replica that is far behind has more unconfirmed entries. Their times are unknown anyway, so they get no marks. */
const waitingBytesMax = 16 << 20;
const entryOverheadBytes = 128;

type SourceLog = SourceMember["committedLog"];

export class ConfirmedLog implements SourceLog {
  onApplied: ((entry: Entry) => void) | undefined = undefined;
  readonly isSettled = true;
  /** The last confirmed entry, and the revision after it. 0 until the first confirmation. */
  index = 0;
  revision = 0;
  readonly #wal: MemberWal;
  readonly #replica: Replica;
  #waiting: AppliedEntry[] = [];
  #waitingBytes = 0;
  /** The last entry that raised the replica's revision. */
  #write: { readonly index: number; readonly revision: number };

  constructor(wal: MemberWal, replica: Replica) {
    this.#wal = wal;
    this.#replica = replica;
    this.#write = { index: 0, revision: replica.store.currentRevision };
  }

  /** Adds what the replica has just applied. */
  append(applied: readonly AppliedEntry[]): void {
    if (this.#waitingBytes > waitingBytesMax) this.#keepAfter(Infinity);
    for (const each of applied) {
      if (each.revision > this.#write.revision) this.#write = { index: each.entry.index, revision: each.revision };
      this.#waiting.push(each);
      this.#waitingBytes += sizeOf(each);
    }
  }

  confirm(confirmation: Confirmation): void {
    const last = { all: this.#replica.position.index, write: this.#write.index, none: 0 }[confirmation];
    if (last <= this.index) return;
    for (const { entry, revision } of this.#waiting) {
      if (entry.index > last) break;
      [this.index, this.revision] = [entry.index, revision];
      this.onApplied?.(entry);
    }
    [this.index, this.revision] = [last, this.#write.revision];
    this.#keepAfter(last);
  }

  async read(from: number, bytesMax: number): Promise<readonly Entry[] | undefined> {
    const last = this.index;
    const entries = await this.#wal.read(from, bytesMax, this.#replica.position);
    return entries?.filter(({ index }) => index <= last);
  }

  #keepAfter(index: number): void {
    this.#waiting = this.#waiting.filter(({ entry }) => entry.index > index);
    this.#waitingBytes = this.#waiting.reduce((sum, each) => sum + sizeOf(each), 0);
  }
}

function sizeOf({ entry }: AppliedEntry): number {
  return entry.data.length + entryOverheadBytes;
}
