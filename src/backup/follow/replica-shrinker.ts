/** Defragments the replica after the member's database has shrunk. The member's defragmentation is not in the WAL. */
import { InvariantError } from "../../base/assert.ts";
import type { Platform } from "../../platform/platform.ts";
import type { Replica } from "./replica.ts";
import type { WorkDirectory } from "./work-directory.ts";

/** The two files differ this much for other reasons: they were committed in other batches. */
const tolerance = { factor: 1.25, bytes: 8 << 20 };
/** A higher ratio means that the member has shrunk again. */
const denseRatioMax = 1.5;
const retryMs = 60_000;

interface ShrinkerParts {
  readonly platform: Pick<Platform, "clock" | "log">;
  readonly replica: Pick<Replica, "size" | "isCompacting" | "defragment">;
  readonly work: Pick<WorkDirectory, "requireSpace">;
}

export class ReplicaShrinker {
  readonly #parts: ShrinkerParts;
  /** The replica's size relative to the member's after a defragmentation, so that a useless one is not repeated. The next poll measures it. */
  #denseRatio: number | undefined = 1;
  /** Monotonic. Infinite while one runs. */
  #notBeforeMs = 0;

  constructor(parts: ShrinkerParts) {
    this.#parts = parts;
  }

  /** Starts a defragmentation if one is due. @param memberBytes - the member's size, with the entries that the replica has. */
  follow(memberBytes: number): void {
    const { platform, replica } = this.#parts;
    if (replica.isCompacting || platform.clock.monotonic() < this.#notBeforeMs) return;
    this.#denseRatio ??= Math.min(denseRatioMax, Math.max(1, replica.size / memberBytes));
    if (replica.size <= memberBytes * this.#denseRatio * tolerance.factor + tolerance.bytes) return;
    this.#notBeforeMs = Infinity;
    void this.#defragment(memberBytes);
  }

  async #defragment(memberBytes: number): Promise<void> {
    const { platform, replica, work } = this.#parts;
    const log = platform.log.withCaller("backup/follow/replica-shrinker.ts");
    const before = replica.size;
    try {
      await work.requireSpace(memberBytes);
      await replica.defragment();
      this.#denseRatio = undefined;
      this.#notBeforeMs = replica.size < before ? 0 : platform.clock.monotonic() + retryMs;
      log.info("defragmented the replica", { "size-before": before, size: replica.size });
    } catch (error) {
      if (error instanceof InvariantError) throw error;
      this.#notBeforeMs = platform.clock.monotonic() + retryMs;
      log.warn("failed to defragment the replica", { error });
    }
  }
}
