/** Encrypts a file to age recipients (age-encryption.org/v1), with bounded memory; `age -d` reads it. */
import { createHash } from "node:crypto";
import { Decrypter, Encrypter } from "age-encryption";
import { oddCharacterHint } from "../base/odd-characters.ts";
import type { Disk, DiskFile } from "../platform/disk.ts";
import { withoutArmor } from "./age-armor.ts";
import { nativeIdentity } from "./age-identities.ts";

const chunkSize = 1 << 20;
const ageChunkSize = 64 << 10;

export interface FileDigest {
  readonly size: number;
  readonly sha256: string;
}

/** @throws {Error} that names the invalid recipient, or if only some are post-quantum. */
export function createEncrypter(recipients: readonly string[]): Encrypter {
  const encrypter = new Encrypter();
  for (const recipient of recipients) {
    try {
      encrypter.addRecipient(recipient);
    } catch (cause) {
      throw new Error(`${JSON.stringify(recipient)} is not an age recipient (age1...)${oddCharacterHint(recipient)}`, {
        cause,
      });
    }
  }
  // The library would reject these only when it encrypts.
  if (new Set(recipients.map((recipient) => /^age1(tag)?pq1/.test(recipient))).size > 1)
    throw new Error("post-quantum age recipients (age1pq1...) cannot be mixed with others; keep one kind");
  return encrypter;
}

/**
 * Creates and fsyncs `target`.
 *
 * @param pause - awaited between small chunks, in a process that serves clients.
 * @returns its size and SHA-256.
 */
export async function encryptFile(
  disk: Disk,
  encrypter: Encrypter,
  source: string,
  target: string,
  pause?: () => Promise<void>,
): Promise<FileDigest> {
  return transformFile(disk, { source, target, pause }, (plain) => encrypter.encrypt(plain));
}

/**
 * The inverse of {@link encryptFile}. Creates and fsyncs `target`.
 *
 * @param identities - `AGE-SECRET-KEY-...` keys, one of which must match.
 * @throws {Error} if no identity matches or the file was modified.
 */
export async function decryptFile(
  disk: Disk,
  identities: readonly string[],
  source: string,
  target: string,
): Promise<FileDigest> {
  const decrypter = createDecrypter(identities);
  return transformFile(disk, { source, target }, (ciphertext) => decrypter.decrypt(withoutArmor(ciphertext)));
}

/** @throws {Error} that does not repeat the identity, which is a secret. */
export function createDecrypter(identities: readonly string[]): Decrypter {
  const decrypter = new Decrypter();
  for (const [at, identity] of identities.entries()) {
    try {
      // The library checks the text.
      new Decrypter().addIdentity(identity);
      decrypter.addIdentity(nativeIdentity(identity));
    } catch {
      throw new Error(`key ${at + 1} of the identity file is not an age identity (AGE-SECRET-KEY-...)`);
    }
  }
  return decrypter;
}

/** Whether an error message reports a missing, invalid or non-matching identity. */
export function isIdentityProblem(message: string): boolean {
  return /--identity-file|not an age identity|no identity matched/.test(message);
}

/** @param pause - awaited between chunks, so that the event loop is never blocked for long. */
export async function encryptBytes(
  recipients: readonly string[],
  plain: Uint8Array,
  pause: () => Promise<void>,
): Promise<Uint8Array> {
  let position = 0;
  const input = new ReadableStream<Uint8Array>({
    async pull(controller) {
      if (position > 0) await pause();
      controller.enqueue(plain.subarray(position, (position += ageChunkSize)));
      if (position >= plain.length) controller.close();
    },
  });
  const chunks: Uint8Array[] = [];
  for await (const chunk of await createEncrypter(recipients).encrypt(input)) chunks.push(chunk);
  return Buffer.concat(chunks);
}

const decrypters = new WeakMap<readonly string[], Decrypter>();

export function decryptBytes(identities: readonly string[], ciphertext: Uint8Array): Promise<Uint8Array> {
  return decrypters.getOrInsertComputed(identities, createDecrypter).decrypt(ciphertext);
}

export async function* decryptChunks(
  identities: readonly string[],
  ciphertext: AsyncGenerator<Uint8Array>,
): AsyncGenerator<Uint8Array> {
  const input = new ReadableStream<Uint8Array>({
    async pull(controller) {
      const next = await ciphertext.next();
      if (next.done === true) controller.close();
      else controller.enqueue(next.value);
    },
  });
  try {
    yield* await createDecrypter(identities).decrypt(withoutArmor(input));
  } finally {
    await ciphertext.return(undefined);
  }
}

async function transformFile(
  disk: Disk,
  { source, target, pause }: { source: string; target: string; pause?: (() => Promise<void>) | undefined },
  transform: (input: ReadableStream<Uint8Array>) => Promise<ReadableStream<Uint8Array>>,
): Promise<FileDigest> {
  const from = await disk.openAsync(source, "read");
  try {
    const to = await disk.openAsync(target, "createNew", 0o600);
    try {
      let position = 0;
      const input = new ReadableStream<Uint8Array>({
        async pull(controller) {
          await pause?.();
          const chunk = new Uint8Array(pause === undefined ? chunkSize : ageChunkSize);
          const count = await from.read(chunk, position);
          position += count;
          if (count > 0) controller.enqueue(chunk.subarray(0, count));
          if (count < chunk.length) controller.close();
        },
      });
      return await writeAll(to, (await transform(input)).getReader());
    } finally {
      await to.closeAsync();
    }
  } finally {
    await from.closeAsync();
  }
}

async function writeAll(to: DiskFile, reader: ReadableStreamDefaultReader<Uint8Array>): Promise<FileDigest> {
  const hash = createHash("sha256");
  let size = 0;
  for (;;) {
    const { done, value } = await reader.read();
    if (done) break;
    hash.update(value);
    await to.write(value, size);
    size += value.length;
  }
  await to.sync();
  return { size, sha256: hash.digest("hex") };
}

/** Computes the size and SHA-256 of a file. */
/** @param beforeRead - may throw to abort. */
export async function digestFile(disk: Disk, path: string, beforeRead?: () => void): Promise<FileDigest> {
  const file = await disk.openAsync(path, "read");
  const hash = createHash("sha256");
  const chunk = new Uint8Array(chunkSize);
  let size = 0;
  try {
    for (;;) {
      beforeRead?.();
      const count = await file.read(chunk, size);
      if (count === 0) break;
      hash.update(chunk.subarray(0, count));
      size += count;
    }
  } finally {
    await file.closeAsync();
  }
  return { size, sha256: hash.digest("hex") };
}
