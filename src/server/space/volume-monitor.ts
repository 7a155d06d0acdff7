/** Polls the free space of a volume. */
import { type Disk, DiskError, type VolumeSpace } from "../../platform/disk.ts";
import type { Logger } from "../../platform/logger.ts";

/** Two WAL segments, because the next one is preallocated. */
const RESERVE_BYTES = 128 << 20;
/** The reserve on a small volume, as a fraction of its size. */
const RESERVE_SHARE = 0.05;

export class VolumeMonitor {
  readonly #disk: Disk;
  readonly #path: string;
  readonly #log: Logger;
  readonly #configuredBytes: number;
  #space: VolumeSpace | undefined;
  #hasFailed = false;
  #isPolling = false;

  /** @param configuredBytes - `--quorate-space-volume-reserve-bytes`: 0 is the default reserve, negative disables it. */
  constructor(disk: Disk, path: string, log: Logger, configuredBytes: number) {
    this.#disk = disk;
    this.#path = path;
    this.#log = log;
    this.#configuredBytes = configuredBytes;
  }

  /** Undefined when the system does not report it. */
  get freeBytes(): number | undefined {
    return this.#space?.freeBytes;
  }

  /** The bytes that ordinary writes may still use; Infinity if the reserve is disabled or the free space is unknown. */
  get headroomBytes(): number {
    if (this.#space === undefined || this.#configuredBytes < 0) return Infinity;
    const { freeBytes, totalBytes } = this.#space;
    return freeBytes - (this.#configuredBytes || Math.min(RESERVE_BYTES, totalBytes * RESERVE_SHARE));
  }

  get isPolling(): boolean {
    return this.#isPolling;
  }

  async poll(): Promise<void> {
    // On a hung disk, calls must not pile up.
    if (this.#isPolling) return;
    this.#isPolling = true;
    try {
      this.#space = await this.#disk.volume(this.#path);
    } catch (error) {
      if (!(error instanceof DiskError)) throw error;
      this.#space = undefined;
      if (!this.#hasFailed) this.#log.warn("failed to read the free space of the volume", { path: this.#path, error });
      this.#hasFailed = true;
    } finally {
      this.#isPolling = false;
    }
  }
}
