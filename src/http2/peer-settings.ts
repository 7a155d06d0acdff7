/** The peer's SETTINGS (RFC 9113 section 6.5). They start with the initial values of the RFC. */
import { ConnectionError, ErrorCode } from "./error-code.ts";
import {
  SettingId,
  defaultHeaderTableSize,
  defaultMaxFrameSize,
  defaultWindowSize,
  maxMaxFrameSize,
  maxWindowSize,
  readUint32,
} from "./frame.ts";
import { sliceBytes } from "./limits.ts";

const settingSize = 6;

export class PeerSettings {
  initialWindow = defaultWindowSize;
  maxFrameSize = defaultMaxFrameSize;
  headerTableSize = defaultHeaderTableSize;
  maxConcurrentStreams = 0xffff_ffff;
  refusesOnlyUnprocessed = false;

  /**
   * Applies the payload of a SETTINGS frame, `bytes[start, end)`.
   *
   * @returns the net change of the initial window size. The caller adjusts all stream windows once per frame, because a
   * frame can hold 2730 changes and each adjustment visits every stream.
   * @throws {ConnectionError} for sizes and values that RFC 9113 forbids.
   */
  apply(bytes: Uint8Array, start: number, end: number): number {
    if ((end - start) % settingSize !== 0) {
      throw new ConnectionError(ErrorCode.frameSizeError, "SETTINGS of a wrong size");
    }
    const before = this.initialWindow;
    for (let offset = start; offset < end; offset += settingSize) {
      this.#apply((bytes[offset] << 8) | bytes[offset + 1], readUint32(bytes, offset + 2));
    }
    return this.initialWindow - before;
  }

  #apply(id: number, value: number): void {
    switch (id) {
      case SettingId.headerTableSize:
        this.headerTableSize = value;
        break;
      case SettingId.enablePush:
        if (value > 1) throw new ConnectionError(ErrorCode.protocolError, "bad ENABLE_PUSH");
        break;
      case SettingId.maxConcurrentStreams:
        this.maxConcurrentStreams = value;
        break;
      case SettingId.initialWindowSize:
        if (value > maxWindowSize) throw new ConnectionError(ErrorCode.flowControlError, "bad INITIAL_WINDOW_SIZE");
        this.initialWindow = value;
        break;
      case SettingId.maxFrameSize:
        if (value < defaultMaxFrameSize || value > maxMaxFrameSize) {
          throw new ConnectionError(ErrorCode.protocolError, "bad MAX_FRAME_SIZE");
        }
        // Larger frames than the output buffer holds would gain nothing.
        this.maxFrameSize = Math.min(value, sliceBytes);
        break;
      case SettingId.refusesOnlyUnprocessed:
        this.refusesOnlyUnprocessed = value === 1;
        break;
      default: // MAX_HEADER_LIST_SIZE is advisory and the lists sent here are small; unknown settings are ignored.
    }
  }
}
