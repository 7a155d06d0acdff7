import type { Disk } from "../../src/platform/disk.ts";

/** Flips the lowest bit in the last byte of every occurrence of `text` in a file. @throws {Error} when there is none. */
export function flipBit(disk: Disk, path: string, text: string): void {
  const file = disk.open(path, "write");
  try {
    const bytes = Buffer.alloc(Math.min(file.size(), 4 << 20));
    file.readSync(bytes, 0);
    if (!bytes.includes(text)) throw new Error(`${path} does not contain ${text}`);
    for (let at = bytes.indexOf(text); at >= 0; at = bytes.indexOf(text, at + 1)) {
      const last = at + text.length - 1;
      file.writeSync(Uint8Array.of(bytes[last] ^ 1), last);
    }
    file.syncSync();
  } finally {
    file.close();
  }
}
