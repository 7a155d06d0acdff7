/** Writes large values to a fixed set of keys, which the other clients neither read nor watch. */
import { padded } from "../history/padding.ts";
import type { RecordingClient } from "../history/recorder.ts";
import type { Load } from "../plan/load.ts";

const retryMs = 100;

export interface LoadWriterParts {
  readonly load: Pick<Load, "keys" | "valueBytes" | "bytesPerMs">;
  /** Returns the client for the next put. */
  readonly connect: () => RecordingClient;
  readonly sleep: (milliseconds: number) => Promise<void>;
  readonly isOver: () => boolean;
}

export class LoadWriter {
  /** The bytes of the puts of {@link writeSteadily}, and of those that have succeeded. */
  offeredBytes = 0;
  writtenBytes = 0;
  readonly #parts: LoadWriterParts;
  #puts = 0;

  constructor(parts: LoadWriterParts) {
    this.#parts = parts;
  }

  /** Puts each key once. */
  async fill(): Promise<void> {
    while (this.#puts < this.#parts.load.keys) await this.#put();
  }

  /** Keeps its rate whatever the latency, like many independent clients. */
  async writeSteadily(): Promise<void> {
    const { load, sleep, isOver } = this.#parts;
    while (load.bytesPerMs > 0 && !isOver()) {
      void this.#put().then((isWritten) => {
        this.offeredBytes += load.valueBytes;
        if (isWritten) this.writtenBytes += load.valueBytes;
      });
      await sleep(load.valueBytes / load.bytesPerMs);
    }
  }

  /** Sends each put as soon as the previous one has returned. */
  async writeInBulk(): Promise<void> {
    const { sleep, isOver } = this.#parts;
    while (!isOver()) if (!(await this.#put())) await sleep(retryMs);
  }

  async #put(): Promise<boolean> {
    const { load, connect } = this.#parts;
    const client = connect();
    const key = `Load-${this.#puts % load.keys}`;
    const value = padded(`c${client.id}-${++this.#puts}`, load.valueBytes);
    return (await client.perform({ kind: "put", key, value })).kind === "ok";
  }
}
