/**
 * The API server's records of allocated node ports and cluster IPs: RangeAllocation objects below `ranges/`.
 *
 * `range` is `FIRST-LAST` or a CIDR. `data` is a big-endian integer whose bit 0 is the first port, or the address after the
 * network's. The API server reads the record before each allocation, and rebuilds it from the Services every three minutes.
 */
import { asBuffer } from "../../base/bytes.ts";
import { parseIp } from "../../base/ip.ts";
import { MessageBuilder } from "../../wire/message-builder.ts";
import { WireReader, WireType } from "../../wire/hot/wire-reader.ts";
import { decompress, isCompressed } from "../kubernetes/compression.ts";
import { decodeValue } from "../kubernetes/decode.ts";
import { isObject, jsonText, stringAt } from "../kubernetes/json.ts";
import type { Address } from "./requirements.ts";

export const bitmapNames = {
  "node port": ["servicenodeports"],
  "cluster IP": ["serviceips", "secondaryserviceips"],
} as const satisfies Record<Address["kind"], readonly string[]>;

export interface Bitmap {
  readonly range: string;
  readonly bits: bigint;
  /** The stored value with other bits. */
  encode(bits: bigint): Uint8Array;
}

/** The API server's limits: an IPv4 range has at most 20 host bits, and only the start of an IPv6 range is used. */
const addressesMax = { 4: 1n << 20n, 16: 1n << 16n };
const magicBytes = 4;
const [objectField, dataField] = [2, 3];

/** @returns undefined if the value is encrypted, or is not a RangeAllocation. */
export function decodeBitmap(stored: Uint8Array): Bitmap | undefined {
  const decoded = decodeValue(stored);
  if (decoded.format !== "protobuf" && decoded.format !== "json") return undefined;
  const { object, format } = decoded;
  if (!isObject(object) || stringAt(object, "kind") !== "RangeAllocation") return undefined;
  const encode = (bits: bigint): Uint8Array => {
    const hex = bits.toString(16);
    const data = Buffer.from(hex.length % 2 === 0 ? hex : `0${hex}`, "hex");
    if (format === "json") return Buffer.from(jsonText({ ...object, data: data.toString("base64") }));
    const value = isCompressed(stored) ? decompress(stored) : stored;
    const envelope = replaceField(value.subarray(magicBytes), objectField, (old) =>
      replaceField(old, dataField, () => data),
    );
    return Buffer.concat([value.subarray(0, magicBytes), envelope]);
  };
  const bits = integerOf(Buffer.from(stringAt(object, "data"), "base64"));
  return { range: stringAt(object, "range"), bits, encode };
}

/** The bit of an address, as a mask; 0 if the address is outside the range and therefore is never allocated from it. */
export function maskOf({ kind, value }: Address, range: string): bigint {
  const [offset, count] = kind === "node port" ? portOffset(value, range) : ipOffset(value, range);
  return offset >= 0n && offset < count ? 1n << offset : 0n;
}

function portOffset(port: string, range: string): [offset: bigint, count: bigint] {
  const bounds = /^(\d{1,5})-(\d{1,5})$/.exec(range);
  if (bounds === null) return [0n, 0n];
  const first = BigInt(bounds[1]);
  return [BigInt(port) - first, BigInt(bounds[2]) - first + 1n];
}

function ipOffset(text: string, range: string): [offset: bigint, count: bigint] {
  const [, networkText = "", prefixLength] = /^(.+)\/(\d{1,3})$/.exec(range) ?? [];
  const [ip, network] = [parseIp(text)?.bytes, parseIp(networkText)?.bytes];
  if (ip === undefined || ip.length !== network?.length) return [0n, 0n];
  const size = 1n << BigInt(8 * ip.length - Number(prefixLength));
  const limit = addressesMax[ip.length === 4 ? 4 : 16];
  // Neither the network's address nor IPv4's broadcast address has a bit.
  const count = (size < limit ? size : limit) - (ip.length === 4 ? 2n : 1n);
  return [integerOf(Uint8Array.from(ip)) - integerOf(Uint8Array.from(network)) - 1n, count];
}

function integerOf(bytes: Uint8Array): bigint {
  return BigInt(`0x0${asBuffer(bytes).toString("hex")}`);
}

/** Replaces a length-delimited field of a protobuf message, or appends it. */
function replaceField(message: Uint8Array, number: number, replace: (old: Uint8Array) => Uint8Array): Uint8Array {
  const reader = new WireReader(message);
  const builder = new MessageBuilder();
  let isFound = false;
  while (reader.hasMore) {
    const start = reader.at;
    const tag = reader.tag();
    if (tag === number * 8 + WireType.Bytes) {
      builder.bytesField(number, replace(reader.view()));
      isFound = true;
    } else {
      reader.skip(tag);
      builder.append(message.subarray(start, reader.at));
    }
  }
  if (!isFound) builder.bytesField(number, replace(new Uint8Array()));
  return builder.bytes;
}
