/** Writes zip archives with the layout of Go's archive/zip: sizes and CRC-32 follow the data, in a descriptor. */
import { crc32, deflateRawSync } from "node:zlib";

export interface ZipEntry {
  readonly name: string;
  readonly data: Uint8Array;
  /** Default: 8, deflate. With any other method the data is stored. */
  readonly method?: number;
  readonly isEncrypted?: boolean;
  /** These replace the true values. */
  readonly crc?: number;
  readonly size?: number;
}

type Field = readonly [bytes: 2 | 4 | 8, value: number];

function pack(...fields: readonly Field[]): Buffer {
  return Buffer.concat(
    fields.map(([bytes, value]) => {
      const buffer = Buffer.alloc(8);
      buffer.writeBigUInt64LE(BigInt(value));
      return buffer.subarray(0, bytes);
    }),
  );
}

export function zipOf(entries: readonly ZipEntry[], { isZip64 = false } = {}): Buffer {
  const narrow = (value: number): Field => [4, isZip64 ? 0xffffffff : value];
  const wide = isZip64 ? 8 : 4;
  const files: Buffer[] = [];
  const headers: Buffer[] = [];
  let offset = 0;
  for (const { data, method = 8, isEncrypted = false, crc = crc32(data), size = data.length, ...entry } of entries) {
    const name = Buffer.from(entry.name);
    const stored = method === 8 ? deflateRawSync(data, { level: 1 }) : data;
    const common = pack([2, 45], [2, isEncrypted ? 9 : 8], [2, method], [4, 0]);
    const local = [pack([4, 0x04034b50]), common, Buffer.alloc(12), pack([2, name.length], [2, 0]), name];
    const file = Buffer.concat([
      ...local,
      stored,
      pack([4, 0x08074b50], [4, crc], [wide, stored.length], [wide, size]),
    ]);
    const extra = isZip64 ? pack([2, 1], [2, 24], [8, size], [8, stored.length], [8, offset]) : pack();
    const sizes = pack([4, crc], narrow(stored.length), narrow(size), [2, name.length], [2, extra.length]);
    headers.push(pack([4, 0x02014b50], [2, 45]), common, sizes, Buffer.alloc(10), pack(narrow(offset)), name, extra);
    files.push(file);
    offset += file.length;
  }
  const directory = Buffer.concat(headers);
  const count = entries.length;
  const end64 = [
    pack(
      [4, 0x06064b50],
      [8, 44],
      [2, 45],
      [2, 45],
      [8, 0],
      [8, count],
      [8, count],
      [8, directory.length],
      [8, offset],
    ),
    pack([4, 0x07064b50], [4, 0], [8, offset + directory.length], [4, 1]),
  ];
  const end = pack([4, 0x06054b50], [4, 0], [2, count], [2, count], narrow(directory.length), narrow(offset), [2, 0]);
  return Buffer.concat([...files, directory, ...(isZip64 ? end64 : []), end]);
}
