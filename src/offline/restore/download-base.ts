/** Downloads a base or a saved snapshot, and checks it against its metadata. */
import { createHash } from "node:crypto";
import type { BackupMetadata } from "../../backup/catalog.ts";
import { decryptChunks } from "../../backup/encrypt.ts";
import type { Base } from "../../backup/repository/keys.ts";
import type { Repository } from "../../backup/repository/repository.ts";
import { getMetadata } from "../../backup/repository/snapshots.ts";
import { writeChunks } from "../../backup/store/transfer.ts";
import { messageOf } from "../../base/errors.ts";
import type { Disk } from "../../platform/disk.ts";
import { digestSize, hasDigest } from "./copy-snapshot.ts";

/** @param timeline - undefined for a saved snapshot. @throws {Error} that names the object. */
export async function readBaseMetadata(
  { store }: Repository,
  timeline: string | undefined,
  base: Base,
): Promise<BackupMetadata> {
  const url = `${store.url}/${base.key}`;
  const facts: (BackupMetadata & { timeline?: unknown }) | undefined = await getMetadata(store, base.key);
  if (facts === undefined) throw new Error(`${url}.json is missing or corrupt`);
  if (timeline !== undefined && facts.timeline !== timeline)
    throw new Error(`${url} is foreign: it belongs to another timeline`);
  if (base.size !== facts.size)
    throw new Error(`${url} is truncated or foreign: it has ${base.size} bytes instead of ${facts.size}`);
  return facts;
}

/** Yields the stored bytes. @throws {Error} at the end, if their size or SHA-256 differs from the metadata. */
export async function* checkedChunks(
  { store }: Repository,
  base: Base,
  facts: BackupMetadata,
  onBytes?: (count: number) => void,
): AsyncGenerator<Uint8Array> {
  const hash = createHash("sha256");
  let size = 0;
  for await (const chunk of store.get(base.key)) {
    size += chunk.length;
    if (size > facts.size) break;
    hash.update(chunk);
    onBytes?.(size);
    yield chunk;
  }
  if (size !== facts.size || hash.digest("hex") !== facts.sha256)
    throw new Error(
      `${store.url}/${base.key} is truncated, corrupt or foreign: its SHA-256 differs from the recorded one`,
    );
}

/** Writes the database to the new file `path`, decrypted and without the snapshot's trailing digest. */
export async function downloadBase(
  repository: Repository,
  { base, facts }: { readonly base: Base; readonly facts: BackupMetadata },
  { disk, path, onBytes }: { readonly disk: Disk; readonly path: string; readonly onBytes?: (count: number) => void },
): Promise<void> {
  const { store, identities } = repository;
  const url = `${store.url}/${base.key}`;
  if (base.isEncrypted && identities.length === 0) throw new Error(`${url} is encrypted: give --identity-file`);
  const stored = checkedChunks(repository, base, facts, onBytes);
  const size = await writeChunks(disk, path, base.isEncrypted ? decryptChunks(identities, stored) : stored).catch(
    (cause: unknown) => {
      throw messageOf(cause).includes(url) ? cause : new Error(`cannot restore ${url}: ${messageOf(cause)}`, { cause });
    },
  );
  if (!hasDigest(size)) throw new Error(`${url} is not a snapshot file`);
  const file = await disk.openAsync(path, "write");
  try {
    await file.truncateAsync(size - digestSize);
  } finally {
    await file.closeAsync();
  }
}
