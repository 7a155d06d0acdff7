/** Downloads, checks, decrypts and decodes a segment. */
import { createHash } from "node:crypto";
import { asBuffer } from "../../base/bytes.ts";
import { messageOf } from "../../base/errors.ts";
import { gunzip } from "../../platform/gzip.ts";
import { decryptBytes } from "../encrypt.ts";
import type { ObjectStore } from "../store/object-store.ts";
import type { Segment } from "./keys.ts";
import { DamageError, isDamage, type Repository } from "./repository.ts";
import { decodeSegment, fingerprintOf, type SegmentContents, segmentBytesMax } from "./segment.ts";

const chunkBytesMax = 8 << 20;

/** @returns the stored bytes. @throws {Error} that names the object. */
export async function downloadSegment({ store }: Pick<Repository, "store">, segment: Segment): Promise<Uint8Array> {
  const chunks: Uint8Array[] = [];
  await readSegment(store, segment, undefined, chunks);
  return Buffer.concat(chunks);
}

/** Whether the stored bytes match the digest in the name. It needs no identity. @throws {StoreError} */
export async function isSegmentIntact(store: ObjectStore, segment: Segment, signal?: AbortSignal): Promise<boolean> {
  try {
    await readSegment(store, segment, signal);
    return true;
  } catch (error) {
    if (isDamage(error)) return false;
    throw error;
  }
}

/** A proxy or cache may corrupt one response, so only a second mismatch counts as damage. */
async function readSegment(
  store: ObjectStore,
  { key, size, digest }: Segment,
  signal: AbortSignal | undefined,
  chunks?: Uint8Array[],
): Promise<void> {
  if (size > segmentBytesMax) throw new DamageError(`${store.url}/${key} is too large for a segment`);
  for (let attempt = 0; attempt < 2; attempt++) {
    const hash = createHash("sha256");
    let received = 0;
    chunks?.splice(0);
    for await (const chunk of store.get(key, signal)) {
      hash.update(chunk);
      received += chunk.length;
      if (received > size) break;
      chunks?.push(chunk);
    }
    if (received <= size && hash.digest("hex").startsWith(digest)) return;
  }
  throw new DamageError(
    `${store.url}/${key} is truncated, corrupt or foreign: its SHA-256 differs from the one in its name`,
  );
}

/** @throws {Error} that names the object. */
export async function openSegment(
  { store, identities }: Repository,
  timeline: string,
  segment: Segment,
  stored: Uint8Array,
): Promise<SegmentContents> {
  const url = `${store.url}/${segment.key}`;
  if (segment.isEncrypted && identities.length === 0) throw new Error(`${url} is encrypted: give --identity-file`);
  let contents: SegmentContents;
  try {
    const packed = asBuffer(segment.isEncrypted ? await decryptBytes(identities, stored) : stored);
    // gzip ends with the size of its content. With some room to spare, zlib needs only one buffer.
    const size = packed.length < 4 ? 0 : packed.readUInt32LE(packed.length - 4);
    const plain = gunzip(packed, segmentBytesMax, Math.min(size + 64, chunkBytesMax));
    if ("kind" in plain) throw new Error(plain.reason || "it is too large");
    contents = decodeSegment(Buffer.from(plain.buffer, plain.byteOffset, plain.length));
  } catch (cause) {
    // The digest matched, so the object is as it was written: the identity is wrong, or the format is newer.
    throw new Error(`${url} cannot be read: ${messageOf(cause)}`, { cause });
  }
  if (contents.timeline !== timeline)
    throw new DamageError(`${url} is foreign: it belongs to timeline ${JSON.stringify(contents.timeline)}`);
  const last = contents.entries.at(-1);
  if (
    last?.index !== segment.index ||
    contents.entries[0].index !== segment.first ||
    fingerprintOf(last) !== segment.fingerprint
  )
    throw new DamageError(`${url} is foreign: it does not hold the entries in its name`);
  return contents;
}
