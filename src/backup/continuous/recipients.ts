/** The age recipients of a member's uploads. Bases and segments share one copy, so they change keys together. */
import type { Clock } from "../../platform/clock.ts";
import { recipientsDigest } from "../repository/bases.ts";

export interface RecipientSet {
  /** Empty disables encryption. */
  readonly list: readonly string[];
  readonly digest: string;
}

const rereadMs = 10_000;

export class Recipients {
  readonly #read: () => Promise<readonly string[]>;
  readonly #clock: Clock;
  #last: RecipientSet | undefined;
  #readMs = -Infinity;

  constructor(read: () => Promise<readonly string[]>, clock: Clock) {
    this.#read = read;
    this.#clock = clock;
  }

  /** Undefined until the first read. */
  get last(): RecipientSet | undefined {
    return this.#last;
  }

  /** Rejects if the file is due for a read and is unreadable. */
  async current(): Promise<RecipientSet> {
    const isRecent = this.#clock.monotonic() - this.#readMs < rereadMs;
    return this.#last !== undefined && isRecent ? this.#last : this.reread();
  }

  async reread(): Promise<RecipientSet> {
    const list = await this.#read();
    this.#readMs = this.#clock.monotonic();
    this.#last = { list, digest: recipientsDigest(list) };
    return this.#last;
  }
}
