/** Downloads, checks, decrypts and decodes a segment. */
import { createHash } from "node:crypto";
import { messageOf } from "../../base/errors.ts";
import { gunzip } from "../../platform/gzip.ts";
import { decryptBytes } from "../encrypt.ts";
import { getBytes } from "../store/transfer.ts";
import type { Segment } from "./keys.ts";
import type { Repository } from "./repository.ts";
import { decodeSegment, fingerprintOf, type SegmentContents, segmentBytesMax } from "./segment.ts";

/** @returns the stored bytes. @throws {Error} that names the object. */
export async function downloadSegment({ store }: Repository, segment: Segment): Promise<Uint8Array> {
  const url = `${store.url}/${segment.key}`;
  if (segment.size > segmentBytesMax) throw new Error(`${url} is too large for a segment`);
  const stored = await getBytes(store, segment.key, segment.size);
  if (!createHash("sha256").update(stored).digest("hex").startsWith(segment.digest))
    throw new Error(`${url} is truncated, corrupt or foreign: its SHA-256 differs from the one in its name`);
  return stored;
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
    const plain = gunzip(segment.isEncrypted ? await decryptBytes(identities, stored) : stored, segmentBytesMax);
    if ("kind" in plain) throw new Error(plain.reason || "it is too large");
    contents = decodeSegment(Buffer.from(plain.buffer, plain.byteOffset, plain.length));
  } catch (cause) {
    throw new Error(`${url} cannot be read: ${messageOf(cause)}`, { cause });
  }
  if (contents.timeline !== timeline)
    throw new Error(`${url} is foreign: it belongs to timeline ${JSON.stringify(contents.timeline)}`);
  const last = contents.entries.at(-1);
  if (
    last?.index !== segment.index ||
    contents.entries[0].index !== segment.first ||
    fingerprintOf(last) !== segment.fingerprint
  )
    throw new Error(`${url} is foreign: it does not hold the entries in its name`);
  return contents;
}
