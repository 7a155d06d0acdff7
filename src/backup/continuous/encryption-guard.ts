/** Applies repository/encryption.ts to continuous backup. Every upload passes through {@link EncryptionGuard.store}. */
import type { Clock } from "../../platform/clock.ts";
import { PlainDataError, requirePlainRepository } from "../repository/encryption.ts";
import type { ObjectStore } from "../store/object-store.ts";
import type { Recipients } from "./recipients.ts";

export interface GuardParts {
  readonly store: ObjectStore;
  readonly recipients: Recipients;
  readonly clock: Clock;
  readonly signal: AbortSignal;
  readonly allowsUnencrypted: boolean;
  /** No other member takes over this soon after the start of an upload, so the uploader's own plain data is still the newest. */
  readonly takeoverMsMin: number;
  /** Without another voter, nobody takes over during a slow upload either. */
  readonly isAlone: () => boolean;
  /** Called when a refusal begins. */
  readonly onRefused: (error: PlainDataError) => void;
}

/** The timeline and the Raft index of a base or segment that is not encrypted. */
const plainKey = /^timelines\/([^/]+)\/.*\/(\d{16})-[^/]*\.(?:db|gz)$/;

export class EncryptionGuard {
  /** Rejects the upload of a plain base or segment with a {@link PlainDataError}. */
  readonly store: ObjectStore;
  /** Defined while this member may not upload. */
  refusal: PlainDataError | undefined;
  readonly #parts: GuardParts;
  /** Of the last plain upload. The time is monotonic. */
  #last: { readonly timeline: string; readonly index: number; readonly newestAtMs: number } | undefined;

  constructor(parts: GuardParts) {
    const { store } = parts;
    this.#parts = parts;
    this.store = {
      url: store.url,
      put: (...args) => (plainKey.test(args[0]) ? this.#putPlain(...args) : store.put(...args)),
      get: (...args) => store.get(...args),
      list: (...args) => store.list(...args),
      children: (...args) => store.children(...args),
      remove: (...args) => store.remove(...args),
      removeAll: (...args) => store.removeAll(...args),
      close: () => store.close(),
    };
  }

  /** Finds a refusal, or its end, without an upload. @param index - of the timeline's last known segment. @throws {StoreError} */
  async refresh(timeline: string | undefined, index: number | undefined): Promise<void> {
    // An unreadable recipients file fails the upload itself.
    const recipients = await this.#parts.recipients.current().catch(() => undefined);
    if (recipients?.list.length !== 0) return void (this.refusal = undefined);
    await this.#require(timeline, index).catch((error: unknown) => {
      if (!(error instanceof PlainDataError)) throw error;
    });
  }

  async #putPlain(...args: Parameters<ObjectStore["put"]>): Promise<void> {
    const { store, clock, isAlone } = this.#parts;
    const [, timeline = "", index] = plainKey.exec(args[0]) ?? [];
    await this.#require(timeline, this.#last?.timeline === timeline ? this.#last.index : undefined);
    const startedMs = clock.monotonic();
    await store.put(...args);
    this.#last = { timeline, index: Number(index), newestAtMs: isAlone() ? clock.monotonic() : startedMs };
  }

  async #require(id: string | undefined, index: number | undefined): Promise<void> {
    const { store, clock, signal, allowsUnencrypted, takeoverMsMin, onRefused } = this.#parts;
    const last = this.refusal === undefined ? this.#last : undefined;
    if (
      allowsUnencrypted ||
      (last !== undefined && last.timeline === id && clock.monotonic() - last.newestAtMs < takeoverMsMin)
    )
      return;
    try {
      await requirePlainRepository(store, { kind: "timeline", id, index }, signal);
      this.refusal = undefined;
    } catch (error) {
      if (!(error instanceof PlainDataError)) throw error;
      if (this.refusal === undefined) onRefused(error);
      throw (this.refusal = error);
    }
  }
}
