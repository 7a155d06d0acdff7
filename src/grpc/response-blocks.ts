/**
 * The HPACK-encoded header blocks of the responses on one connection. A response has the fields that grpc-go sends:
 * `:status 200` and `content-type: application/grpc` as headers, `grpc-status` and `grpc-message` as trailers. The
 * first response adds the three repeating fields to the client's dynamic table. From then on, the headers and the
 * trailers of a successful call are precomputed blocks of two bytes each.
 *
 *     stage plain    the client's table is too small: always literals
 *     stage empty    the table is empty             → headers add content-type
 *     stage headers  62 content-type                → OK trailers add the other two
 *     stage full     62 grpc-message "", 63 grpc-status 0, 64 content-type
 */
import { defaultHeaderTableSize } from "../http2/frame.ts";
import { encodeInteger, encodeString, type HeaderPair } from "../http2/hpack-encoder.ts";

/** HPACK size of the three entries together. */
const entriesSize = 12 + 16 + 32 + 11 + 1 + 32 + 12 + 32;
const contentTypeIndex = 31;
const statusIndex = 8;

const indexedStatus200 = 0x88;
const addIndexed = 0x40;
const plainIndexed = 0x00;

function literal(name: string | number, value: string, pattern: number): number[] {
  const bits = pattern === addIndexed ? 6 : 4;
  const target = new Uint8Array(256 + value.length * 4);
  let end = encodeInteger(typeof name === "number" ? name : 0, bits, pattern, target, 0);
  if (typeof name === "string") end = encodeString(name, target, end);
  end = encodeString(value, target, end);
  return [...target.subarray(0, end)];
}

const headersPlain = Uint8Array.of(indexedStatus200, ...literal(contentTypeIndex, "application/grpc", plainIndexed));
const headersAdding = Uint8Array.of(indexedStatus200, ...literal(contentTypeIndex, "application/grpc", addIndexed));
const headersAtStageHeaders = Uint8Array.of(indexedStatus200, 0x80 | 62);
const headersAtStageFull = Uint8Array.of(indexedStatus200, 0x80 | 64);
const okPlain = Uint8Array.of(
  ...literal("grpc-status", "0", plainIndexed),
  ...literal("grpc-message", "", plainIndexed),
);
const okAdding = Uint8Array.of(...literal("grpc-status", "0", addIndexed), ...literal("grpc-message", "", addIndexed));
const okAtStageFull = Uint8Array.of(0x80 | 63, 0x80 | 62);

type Stage = "plain" | "empty" | "headers" | "full";

/** The HTTP statuses with which gRPC requests are rejected. */
export type HttpStatus = 200 | 400 | 405 | 415;

export class ResponseBlocks {
  #stage: Stage = "empty";
  /** The client's latest table size. After a change, the next block starts with a dynamic table size update. */
  #tableSize = defaultHeaderTableSize;
  #needsSizeUpdate = false;

  /** Applies the client's SETTINGS_HEADER_TABLE_SIZE. */
  setTableSize(size: number): void {
    const limited = Math.min(size, defaultHeaderTableSize);
    if (limited === this.#tableSize) return;
    this.#tableSize = limited;
    this.#needsSizeUpdate = true;
  }

  /** The headers of a successful call. The block must be sent before another is requested. */
  headers(): Uint8Array {
    if (this.#needsSizeUpdate) return this.#withSizeUpdate();
    if (this.#stage === "full") return headersAtStageFull;
    if (this.#stage === "headers") return headersAtStageHeaders;
    if (this.#stage === "plain") return headersPlain;
    this.#stage = "headers";
    return headersAdding;
  }

  /** Headers for a request that has a content subtype (`application/grpc+proto`) or uses gzip. */
  otherHeaders(subtype: string, isGzip: boolean): Uint8Array {
    const contentType = subtype === "" ? "application/grpc" : `application/grpc+${subtype}`;
    const block = [indexedStatus200, ...literal(contentTypeIndex, contentType, plainIndexed)];
    if (isGzip) block.push(...literal("grpc-encoding", "gzip", plainIndexed));
    return this.#prefixed(block);
  }

  /** The trailers of a successful call. */
  okTrailers(): Uint8Array {
    if (this.#needsSizeUpdate) return this.#prefixed([...okPlain]);
    if (this.#stage === "full") return okAtStageFull;
    if (this.#stage !== "headers") return okPlain;
    this.#stage = "full";
    return okAdding;
  }

  /** Trailers of a failed call; `message` is already percent-encoded. */
  errorTrailers(code: number, message: string): Uint8Array {
    return this.#prefixed(statusFields(code, message));
  }

  /** The Trailers-Only response of a call that ends before any message. */
  trailersOnly(httpStatus: HttpStatus, subtype: string, code: number, message: string): Uint8Array {
    const status = httpStatus === 200 ? [indexedStatus200] : literal(statusIndex, String(httpStatus), plainIndexed);
    const contentType = subtype === "" ? "application/grpc" : `application/grpc+${subtype}`;
    return this.#prefixed([
      ...status,
      ...literal(contentTypeIndex, contentType, plainIndexed),
      ...statusFields(code, message),
    ]);
  }

  /** The headers of a non-gRPC response. @param fields - lowercase names and byte-string values. */
  httpHeaders(status: number, fields: readonly HeaderPair[]): Uint8Array {
    const block = literal(statusIndex, String(status), plainIndexed);
    for (const [name, value] of fields) block.push(...literal(name, value, plainIndexed));
    return this.#prefixed(block);
  }

  /** The headers, preceded by size updates that empty the client's table and set its new size. */
  #withSizeUpdate(): Uint8Array {
    const prefix = this.#sizeUpdate();
    return Uint8Array.of(...prefix, ...this.headers());
  }

  #prefixed(block: readonly number[]): Uint8Array {
    return this.#needsSizeUpdate ? Uint8Array.of(...this.#sizeUpdate(), ...block) : Uint8Array.from(block);
  }

  #sizeUpdate(): number[] {
    this.#needsSizeUpdate = false;
    this.#stage = this.#tableSize >= entriesSize ? "empty" : "plain";
    const target = new Uint8Array(8);
    const end = encodeInteger(this.#tableSize, 5, 0x20, target, 0);
    return [0x20, ...target.subarray(0, end)];
  }
}

function statusFields(code: number, message: string): number[] {
  return [...literal("grpc-status", String(code), plainIndexed), ...literal("grpc-message", message, plainIndexed)];
}
