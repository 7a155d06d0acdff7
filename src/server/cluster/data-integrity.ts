/** Corruption checks on demand. Unlike the periodic checks they run on any member. */
import { CorruptionError } from "../../base/corruption.ts";
import { formatId } from "../../membership/member.ts";
import type { KeyValueHash } from "../../mvcc/hash.ts";
import type { DataIntegrity } from "../contract/member.ts";
import { type CorruptionCheckParts, majorityOf, peersOf, raiseAlarm } from "./corruption-check.ts";
import { compareWithPeers, type HashComparison, hashKv, type LocalHash, PRESENT } from "./peer-hashes.ts";

export interface IntegrityParts extends CorruptionCheckParts {
  readonly backend: { readonly size: number };
  readonly isolatedMemberIds: () => readonly bigint[];
  readonly proposeAlarm: (request: Uint8Array) => void;
}

export class MemberIntegrity implements DataIntegrity {
  readonly #parts: IntegrityParts;

  constructor(parts: IntegrityParts) {
    this.#parts = parts;
  }

  get isVerified(): boolean {
    return this.#parts.isVerified();
  }

  get isolatedMemberIds(): readonly bigint[] {
    return this.#parts.isolatedMemberIds();
  }

  async compare(hash: KeyValueHash): ReturnType<DataIntegrity["compare"]> {
    const comparison = await this.#compare({ ...hash, keyCount: this.#parts.store.keyCount });
    if (comparison.differing.length === 0) return "undisputed";
    return ({ local: "confirmed", none: "disputed", peers: "outvoted" } as const)[majorityOf(this.#parts, comparison)];
  }

  async check(): Promise<void> {
    const { log, memberId } = this.#parts;
    log.info("starting on-demand corruption check");
    const corrupt = await this.#findCorrupt().catch((error: unknown) => {
      if (!(error instanceof CorruptionError)) throw error;
      log.error("failed to check hash KV", { error });
      return [memberId];
    });
    for (const id of corrupt) raiseAlarm(this.#parts, id);
    log.log(corrupt.length > 0 ? "error" : "info", "finished on-demand corruption check", {
      "corrupt-member-ids": corrupt.map(formatId),
    });
  }

  /** ID 0 stands for the whole cluster, as in upstream's compaction hash check: the members differ without a majority. */
  async #findCorrupt(): Promise<readonly bigint[]> {
    const parts = this.#parts;
    // Both jobs pin the same state. This comparison also works without peers.
    const [file, cache] = await Promise.all([hashKv(parts, PRESENT, "file"), hashKv(parts, PRESENT, "cache")]);
    if (file.hash !== cache.hash) return [parts.memberId];
    const comparison = await this.#compare(file);
    if (comparison.differing.length === 0) return [];
    return { local: comparison.differing.flat(), peers: [parts.memberId], none: [0n] }[majorityOf(parts, comparison)];
  }

  #compare(hash: LocalHash): Promise<HashComparison> {
    return compareWithPeers(this.#parts, peersOf(this.#parts), hash, this.#parts.backend.size);
  }
}
