/** Samples the memory and CPU time of a cluster's processes, from their start and across restarts. */
import type { RunningServer } from "../servers.ts";
import { usageOf } from "../usage.ts";

const sampleMs = 20;

type Metered = Pick<RunningServer, "pid" | "hasExited"> & { readonly hasCrashed?: boolean };

export class Meter {
  readonly #cpuSeconds = new Map<Metered, number>();
  readonly #timer = setInterval(() => this.#sample(), sampleMs);
  #peakBytes = 0;
  #onCrash: (() => void) | undefined;

  readonly add = (server: Metered): void => void this.#cpuSeconds.set(server, 0);

  /** Resolves when a process has exited without being stopped. */
  crash(): Promise<void> {
    return new Promise((resolve) => (this.#onCrash = resolve));
  }

  read(): { peakMiB: number; cpuSeconds: number } {
    this.#sample();
    if (this.#peakBytes === 0) throw new Error("the kernel does not report anonymous memory");
    const cpuSeconds = [...this.#cpuSeconds.values()].reduce((sum, seconds) => sum + seconds, 0);
    return { peakMiB: Math.ceil(this.#peakBytes / 2 ** 20), cpuSeconds };
  }

  stop(): void {
    clearInterval(this.#timer);
  }

  #sample(): void {
    for (const server of this.#cpuSeconds.keys()) {
      if (server.hasCrashed === true) this.#onCrash?.();
      if (server.hasExited) continue;
      const { anonymousBytes, cpuSeconds } = usageOf(server.pid);
      this.#peakBytes = Math.max(this.#peakBytes, anonymousBytes);
      this.#cpuSeconds.set(server, cpuSeconds);
    }
  }
}
