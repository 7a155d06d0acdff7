/** Size limits of the files that a user names. They are listed in docs/operations/memory.md. */
const MiB = 1 << 20;

export const fileBytesMax = {
  /** Configuration files, and lists of recipients or identities. */
  text: MiB,
  /** Certificates, CA bundles and keys. A system's whole trust store has about 250 kB. */
  pem: 4 * MiB,
  revocationList: 32 * MiB,
  /** The value of `etcdctl put` on standard input, unless `--max-request-bytes` is larger. */
  value: 64 * MiB,
} as const;

export class FileTooLargeError extends Error {
  override readonly name = "FileTooLargeError";

  constructor(path: string, bytesMax: number) {
    super(`${path}: the file is larger than the limit of ${Math.floor(bytesMax / MiB)} MiB`);
  }
}
