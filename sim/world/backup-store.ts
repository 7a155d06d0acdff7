/** The object store of continuous backup in the simulator, with its faults. */
import { join } from "node:path";
import type { BackupHost } from "../../src/backup/continuous/context.ts";
import { createEncrypter, encryptFile } from "../../src/backup/encrypt.ts";
import { summarizeTimelines } from "../../src/backup/repository/timeline-summary.ts";
import { recordVerification } from "../../src/backup/repository/verification.ts";
import { MissingObjectError, type ObjectStore, StoreError } from "../../src/backup/store/object-store.ts";
import { gzip } from "../../src/platform/gzip.ts";
import type { Platform } from "../../src/platform/platform.ts";
import { SeededRandom } from "../../src/platform/virtual/index.ts";
import { drill } from "../../src/offline/restore/drill.ts";
import { verifyTimeline } from "../../src/offline/restore/verify-repository.ts";

/**
 * - `down`: every request fails.
 * - `hung`: requests fail after a long timeout.
 * - `slow`: requests take seconds, so several members start a timeline.
 * - `lostResponses`: writes take effect and are reported as failed, so they are repeated.
 * - `staleListing`: new segments are not listed, so several members upload the same entries.
 */
export type StoreFault = "down" | "hung" | "slow" | "lostResponses" | "staleListing";

const latencyMs = { usual: { min: 2, max: 60 }, slow: { min: 2, max: 2_000 } };
const timeoutMs = 15_000;

export class BackupStore {
  readonly objects = new Map<string, Uint8Array>();
  /** Writes since the start. */
  puts = 0;
  /** Listings since the start. */
  lists = 0;
  /** The age recipients of all members. */
  recipients: readonly string[] = [];
  /** Returns what is stored instead of `bytes`. */
  onPut: (key: string, bytes: Uint8Array) => Uint8Array = (_, bytes) => bytes;
  onGet: (key: string) => void = () => undefined;
  /** Called before a client deletes an object. */
  onRemove: (key: string) => void = () => undefined;
  readonly #faults: StoreFault[] = [];
  readonly #unlisted = new Set<string>();
  readonly #random: SeededRandom;

  constructor(seed: number) {
    this.#random = new SeededRandom(seed);
  }

  /** @returns a function that ends the fault. */
  inject(fault: StoreFault): () => void {
    this.#faults.push(fault);
    return () => {
      this.#faults.splice(this.#faults.indexOf(fault), 1);
      if (!this.#faults.includes("staleListing")) this.#unlisted.clear();
    };
  }

  /** The production code, except that the child processes run in the member's own virtual process. */
  hostFor(platform: Platform): BackupHost {
    const store = this.open(platform);
    return {
      store,
      compress: (bytes) => Promise.resolve(gzip(bytes)),
      recipients: () => Promise.resolve(this.recipients),
      tool: {
        verify: (path, scratch) => drill(platform, path, join(scratch, "drill")),
        // age draws on the host's randomness, so the stored bytes differ between two runs of a seed.
        encrypt: ({ source, target }, recipients) =>
          encryptFile(platform.disk, createEncrypter(recipients), source, target),
      },
      async verifyNewest(id, scratch) {
        const [timeline] = (await summarizeTimelines(store, id)).summaries;
        const options = { path: join(scratch, "verified.db"), isNewestOnly: true };
        const result = await verifyTimeline(platform, { store, identities: [] }, timeline, options);
        await recordVerification(store, id, result, platform.clock.now());
        if (result.problems.length > 0) throw new Error(result.problems[0]);
      },
    };
  }

  /** A client whose requests end with its process. */
  open({ clock }: Pick<Platform, "clock">): ObjectStore {
    const url = "s3://simulated";
    const sleep = (ms: number): Promise<void> => new Promise((resolve) => clock.setTimer(resolve, ms));
    const networkDelay = async (signal: AbortSignal | undefined): Promise<void> => {
      const isHung = this.#faults.includes("hung");
      const { min, max } = this.#faults.includes("slow") ? latencyMs.slow : latencyMs.usual;
      await sleep(isHung ? timeoutMs : min + this.#random.below(max - min));
      signal?.throwIfAborted();
      if (isHung || this.#faults.includes("down")) throw new StoreError("the store is unreachable", true);
    };
    const listed = (folder: string): string[] => {
      this.lists++;
      return [...this.objects.keys()].filter((key) => key.startsWith(folder) && !this.#unlisted.has(key)).sort();
    };
    const remove = (key: string): void => {
      if (this.objects.has(key)) this.onRemove(key);
      this.objects.delete(key);
    };
    const { objects } = this;
    const onGet = (key: string): void => this.onGet(key);
    return {
      url,
      put: async (key, body, signal) => {
        const bytes = await body.read(0, body.size);
        await networkDelay(signal);
        if (this.#faults.includes("staleListing") && key.includes("/changes/") && !objects.has(key))
          this.#unlisted.add(key);
        objects.set(key, this.onPut(key, bytes));
        this.puts++;
        await networkDelay(signal);
        if (this.#faults.includes("lostResponses")) throw new StoreError("the response was lost", true);
      },
      async *get(key, signal) {
        await networkDelay(signal);
        onGet(key);
        const bytes = objects.get(key);
        if (bytes === undefined) throw new MissingObjectError(url, key);
        yield bytes;
      },
      async *list(folder, { after = "", namePrefix, signal } = {}) {
        await networkDelay(signal);
        const isWanted = (key: string): boolean =>
          key > after && (namePrefix === undefined || !key.includes("/", folder.length));
        yield* listed(folder + (namePrefix ?? "")).flatMap((key) =>
          isWanted(key) ? { key, size: objects.get(key)?.length ?? 0 } : [],
        );
      },
      async children(folder, signal) {
        await networkDelay(signal);
        return [...new Set(listed(folder).map((key) => key.slice(folder.length).replace(/\/.*/, "/")))];
      },
      async remove(key, signal) {
        await networkDelay(signal);
        remove(key);
      },
      async removeAll(keys, signal) {
        await networkDelay(signal);
        for (const key of keys) remove(key);
      },
      close: () => undefined,
    };
  }
}
