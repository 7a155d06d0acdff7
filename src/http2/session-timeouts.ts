/** Detects a peer that is too slow to send its preface, to complete a frame, or to read. The limits are in `limits.ts`. */
import { ConnectionError, ErrorCode } from "./error-code.ts";
import type { Http2Limits } from "./limits.ts";
import type { Output } from "./output.ts";

interface PartialInput {
  /** When the incomplete frame or header block began to arrive; undefined if there is none. */
  readonly unfinishedSinceMs: number | undefined;
}

export class SessionTimeouts {
  readonly #limits: Http2Limits;
  readonly #openedMs: number;
  /** The bytes that the socket has accepted, and when that number last changed. */
  #takenBytes = 0;
  #takenAtMs: number;

  constructor(limits: Http2Limits, nowMs: number) {
    this.#limits = limits;
    this.#openedMs = nowMs;
    this.#takenAtMs = nowMs;
  }

  /** The connection error for an overdue preface, frame or header block, if any. */
  checkInput(
    nowMs: number,
    reader: PartialInput,
    receiver: PartialInput & { readonly settingsSeen: boolean },
  ): ConnectionError | undefined {
    if (!receiver.settingsSeen && nowMs - this.#openedMs > this.#limits.prefaceTimeoutMs) {
      return new ConnectionError(ErrorCode.settingsTimeout, "no connection preface");
    }
    const sinceMs = Math.min(reader.unfinishedSinceMs ?? nowMs, receiver.unfinishedSinceMs ?? nowMs);
    if (nowMs - sinceMs <= this.#limits.frameTimeoutMs) return undefined;
    return new ConnectionError(ErrorCode.enhanceYourCalm, "frame not completed in time");
  }

  /** Samples the output's progress. True if the socket has accepted none of the pending bytes for too long. */
  isOutputStalled(nowMs: number, { takenBytes, waitingBytes }: Output): boolean {
    if (waitingBytes > 0 && takenBytes === this.#takenBytes)
      return nowMs - this.#takenAtMs > this.#limits.stallTimeoutMs;
    this.#takenBytes = takenBytes;
    this.#takenAtMs = nowMs;
    return false;
  }
}
