/** What a client's watches share: their number, and the cluster's latest revision. */
import type { Clock } from "../../platform/clock.ts";
import type { Header } from "./responses.ts";

const observeIntervalMs = 1500;

export class WatchStreams {
  /** The number of open watches, maintained by `Watcher`. */
  watchCount = 0;
  /** The header of the last linearizable read of an idle watch, and the monotonic time at which that was sent. */
  observed: (Header & { readonly sentMs: number }) | undefined;
  /** Infinity while a read is in flight. */
  #observeAfterMs = 0;
  readonly #clock: Clock;

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  /** Updates {@link observed} in the background, unless another watch has just done so. */
  observe(read: () => Promise<Header>): void {
    const sentMs = this.#clock.monotonic();
    if (sentMs < this.#observeAfterMs) return;
    this.#observeAfterMs = Infinity;
    void read()
      .then(
        ({ clusterId, revision }) => (this.observed = { clusterId, revision, sentMs }),
        // A watch continues although its permission was revoked.
        () => undefined,
      )
      .finally(() => (this.#observeAfterMs = sentMs + observeIntervalMs));
  }
}
