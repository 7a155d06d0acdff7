/**
 * Recorded data directories (test/fixtures/data-dirs): a gzipped tar of each directory, and the results expected from
 * it. WAL segments are 64 MB of mostly zeros, so they are written as sparse files.
 */
import { closeSync, ftruncateSync, mkdirSync, mkdtempSync, openSync, readFileSync, rmSync, writeSync } from "node:fs";
import { tmpdir } from "node:os";
import { dirname, join } from "node:path";
import { gunzipSync } from "node:zlib";

const fixtures = join(import.meta.dirname, "..", "fixtures");
const TAR_BLOCK = 512;
const HOLE = 64 * 1024;

/** The text of a file under test/fixtures. */
export function fixtureText(path: string): string {
  return readFileSync(join(fixtures, path), "utf8");
}

/** A directory that the caller removes with {@link removeDirectory}. */
export function temporaryDirectory(): string {
  return mkdtempSync(join(tmpdir(), "quorate-"));
}

export function removeDirectory(path: string): void {
  rmSync(path, { recursive: true, force: true });
}

interface Entry {
  readonly name: string;
  /** Undefined for a directory. */
  readonly file: SparseFile | undefined;
}

interface SparseFile {
  readonly size: number;
  /** The chunks that are not all zeros. */
  readonly chunks: readonly { readonly position: number; readonly bytes: Uint8Array }[];
}

/** Caches the last archive, because several tests use the same one and inflating its zeros is slow. */
let latest: { readonly path: string; readonly entries: readonly Entry[] } | undefined;

/** Unpacks a .tar.gz under test/fixtures into `target`. */
export function unpackFixture(path: string, target: string): void {
  if (latest?.path !== path) latest = { path, entries: readArchive(path) };
  for (const { name, file } of latest.entries) {
    if (file === undefined) mkdirSync(join(target, name), { recursive: true, mode: 0o700 });
    else writeSparse(join(target, name), file);
  }
}

function readArchive(path: string): Entry[] {
  const packed = readFileSync(join(fixtures, path));
  // The gzip trailer holds the uncompressed size, so the output can go into a single buffer.
  const archive = gunzipSync(packed, { chunkSize: packed.readUInt32LE(packed.length - 4) + 1 });
  const entries: Entry[] = [];
  for (let position = 0; archive[position] !== 0;) {
    const header = archive.subarray(position, position + TAR_BLOCK);
    const name = textOf(header, 0, 100);
    const size = Number.parseInt(textOf(header, 124, 12), 8);
    const type = String.fromCharCode(header[156]);
    position += TAR_BLOCK;
    if (type === "5") entries.push({ name, file: undefined });
    else if (type === "0") entries.push({ name, file: sparse(archive.subarray(position, position + size)) });
    else throw new Error(`${path}: tar entries of type ${type} are not expected in a fixture`);
    position += Math.ceil(size / TAR_BLOCK) * TAR_BLOCK;
  }
  return entries;
}

function textOf(header: Uint8Array, start: number, length: number): string {
  const field = Buffer.from(header.subarray(start, start + length)).toString("latin1");
  return field.slice(0, field.indexOf("\0"));
}

const zeros = new Uint8Array(HOLE);

function sparse(contents: Uint8Array): SparseFile {
  const chunks = [];
  for (let position = 0; position < contents.length; position += HOLE) {
    const chunk = contents.subarray(position, position + HOLE);
    if (Buffer.compare(chunk, zeros.subarray(0, chunk.length)) !== 0)
      chunks.push({ position, bytes: new Uint8Array(chunk) });
  }
  return { size: contents.length, chunks };
}

function writeSparse(path: string, { size, chunks }: SparseFile): void {
  mkdirSync(dirname(path), { recursive: true, mode: 0o700 });
  const file = openSync(path, "w", 0o600);
  for (const { position, bytes } of chunks) writeSync(file, bytes, 0, bytes.length, position);
  ftruncateSync(file, size);
  closeSync(file);
}
