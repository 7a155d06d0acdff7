/** The value of a bucket's element in its parent: its root page, or the whole bucket if it is inline. */
import { bucketElement, bucketHeaderSize, pageHeaderSize } from "./format.ts";
import type { Node } from "./node.ts";
import { Page, findPageCorruption } from "./page.ts";

export interface BucketHeader {
  /** Page of the root; 0 while inline. */
  readonly root: number;
  readonly sequence: bigint;
  readonly inline: Page | undefined;
}

/** @param corrupt - throws for an invalid header. */
export function decodeBucketHeader(value: Uint8Array, corrupt: (problem: string) => never): BucketHeader {
  if (value.length < bucketHeaderSize) corrupt(`has a header of ${value.length} bytes`);
  const header = new DataView(value.buffer, value.byteOffset, value.byteLength);
  const root = Number(header.getBigUint64(0, true));
  const sequence = header.getBigUint64(8, true);
  if (root !== 0) return { root, sequence, inline: undefined };
  // A copy: inline pages begin at any byte, but `Page` reads aligned words. They are at most a quarter page.
  const size = value.length - bucketHeaderSize;
  const padded = new Uint8Array((size + 3) & ~3);
  padded.set(value.subarray(bucketHeaderSize));
  const problem =
    size < pageHeaderSize ? "it is truncated" : findPageCorruption(padded, new Uint32Array(padded.buffer), 0, size);
  if (problem !== undefined) corrupt(`inline page: ${problem}`);
  const page = new Page(0, padded);
  if (!page.isLeaf) corrupt("its inline page is not a leaf");
  return { root, sequence, inline: page };
}

export function encodeBucketHeader(root: number, sequence: bigint): Uint8Array {
  const value = new Uint8Array(bucketHeaderSize);
  const view = new DataView(value.buffer);
  view.setBigUint64(0, BigInt(root), true);
  view.setBigUint64(8, sequence, true);
  return value;
}

/** A bucket whose only node follows its header. */
export function encodeInlineBucket(sequence: bigint, node: Node): Uint8Array {
  // The buffer is padded to whole words for writing, then truncated.
  const size = bucketHeaderSize + node.sizeOf();
  const bytes = new Uint8Array((size + 3) & ~3);
  new DataView(bytes.buffer).setBigUint64(8, sequence, true);
  node.write(bytes, bucketHeaderSize, 0, 0);
  return bytes.subarray(0, size);
}

/** Whether a bucket whose root is this node becomes inline: small, and without buckets of its own. */
export function isInlineable(root: Node | undefined, pageSize: number): boolean {
  if (root === undefined || !root.isLeaf) return false;
  return !root.flags.includes(bucketElement) && root.sizeOf() <= pageSize / 4;
}
