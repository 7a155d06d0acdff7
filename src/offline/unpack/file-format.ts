/** Recognizes by its content how a snapshot file is compressed or encrypted. File names are not consulted. */
import { asBuffer } from "../../base/bytes.ts";
import { shellQuote } from "../../base/shell-quote.ts";
import { terminalText } from "../../base/terminal-text.ts";
import type { Disk, DiskFile } from "../../platform/disk.ts";

interface Format {
  /** Matches the first bytes, read as Latin-1. */
  readonly signature: RegExp;
  readonly description: string;
  /** The command that undoes it. Both arguments are shell words. */
  readonly command: (file: string, output: string) => string;
}

const filter =
  (program: string): Format["command"] =>
  (file, output) =>
    `${program} -dc < ${file} > ${output}`;
const decrypt: Format["command"] = (file, output) => `age -d -i KEY -o ${output} ${file}`;

/* oxlint-disable no-control-regex */
const formats = {
  // First, because a tar archive starts with a file name, which may resemble any signature.
  tar: { signature: /^.{257}ustar/s, description: "a tar archive", command: (file) => `tar -xf ${file}` },
  gzip: { signature: /^\x1f\x8b/, description: "compressed with gzip", command: filter("gzip") },
  // An entry, an empty archive, or the first part of a split archive.
  zip: {
    signature: /^PK(\x03\x04|\x05\x06|\x07\x08|00)/,
    description: "a zip archive",
    command: (file) => `unzip ${file}`,
  },
  age: { signature: /^(age-encryption\.org\/|\s*-----BEGIN AGE)/, description: "encrypted with age", command: decrypt },
  // pzstd starts with a skippable frame.
  zstd: {
    signature: /^(\x28\xb5\x2f\xfd|[P-_]\x2a\x4d\x18)/,
    description: "compressed with zstd",
    command: filter("zstd"),
  },
  xz: { signature: /^\xfd7zXZ\0/, description: "compressed with xz", command: filter("xz") },
  bzip2: { signature: /^BZh[1-9]/, description: "compressed with bzip2", command: filter("bzip2") },
  lz4: { signature: /^\x04\x22\x4d\x18/, description: "compressed with lz4", command: filter("lz4") },
  "7z": { signature: /^7z\xbc\xaf\x27\x1c/, description: "a 7-Zip archive", command: (file) => `7z x ${file}` },
} as const satisfies Record<string, Format>;
/* oxlint-enable no-control-regex */

export type FileFormat = keyof typeof formats;

const signatureBytes = 512;
const boltMagic = { offset: 16, value: 0xed0cdaed };
const zipEnd = { signature: "PK\x05\x06", bytes: 22, commentBytesMax: 0xffff };

/** Undefined for a database, and for anything unknown. */
export function formatOf(start: Uint8Array): FileFormat | undefined {
  const text = Buffer.from(start.subarray(0, signatureBytes)).toString("latin1");
  return (Object.keys(formats) as FileFormat[]).find((format) => formats[format].signature.test(text));
}

export function isDatabase(start: Uint8Array): boolean {
  const { offset, value } = boltMagic;
  return start.length >= offset + 4 && asBuffer(start).readUInt32LE(offset) === value;
}

/** Whether unpack.ts reads the format. */
export function isUnpackable(format: FileFormat): format is "zip" | "gzip" | "zstd" {
  return format === "zip" || format === "gzip" || format === "zstd";
}

export function formatOfFile(file: DiskFile): FileFormat | undefined {
  const start = new Uint8Array(signatureBytes);
  const format = formatOf(start.subarray(0, file.readSync(start, 0)));
  if (format !== undefined || isDatabase(start)) return format;
  return endsSplitZip(file) ? "zip" : undefined;
}

/** The last part of a split archive starts anywhere in the data. It ends with a record that has its number (APPNOTE 4.3.16). */
function endsSplitZip(file: DiskFile): boolean {
  const tail = Buffer.alloc(Math.min(file.size(), zipEnd.bytes + zipEnd.commentBytesMax));
  file.readSync(tail, file.size() - tail.length);
  const at = tail.lastIndexOf(zipEnd.signature);
  if (at < 0 || at + zipEnd.bytes > tail.length) return false;
  return tail.readUInt16LE(at + 4) > 0 && at + zipEnd.bytes + tail.readUInt16LE(at + 20) === tail.length;
}

export function formatOfPath(disk: Disk, path: string): FileFormat | undefined {
  const file = disk.open(path, "read");
  try {
    return formatOfFile(file);
  } finally {
    file.close();
  }
}

/** The file that the user gave. What is read may be a downloaded or decrypted copy of it. */
export interface GivenFile {
  readonly name: string;
  readonly isDecrypted?: boolean;
}

/** A file holds no snapshot that can be unpacked. The message names the file and the cause. */
export class UnpackError extends Error {
  override readonly name = "UnpackError";
  /** The file holds something else, rather than a snapshot that cannot be read. */
  readonly isOtherData: boolean;

  /** @param problem - continues a sentence that starts with the name. It may quote text from the file. */
  constructor(
    { name, isDecrypted = false }: GivenFile,
    problem: string,
    options?: ErrorOptions & { readonly isOtherData?: boolean },
  ) {
    super(terminalText(`${name}${isDecrypted ? ", once decrypted," : ""} ${problem}`), options);
    this.isOtherData = options?.isOtherData ?? false;
  }
}

/** @param layers - outermost first. */
export function unsupportedFormat(given: GivenFile, layers: readonly FileFormat[]): UnpackError {
  const description = layers.map((format) => formats[format].description).join(", and its content is ");
  const problem = `is ${description}; unpack it first: ${unpackCommand(given, layers)}`;
  return new UnpackError(given, problem, { isOtherData: layers.includes("tar") });
}

export function splitZipError(given: GivenFile, options: ErrorOptions): UnpackError {
  const last = asOperand(given.name).replace(/\.z\d+$/, ".zip");
  const command = `zip -s 0 ${shellQuote(last)} --out ${shellQuote(`${last}.joined.zip`)}`;
  return new UnpackError(given, `is one part of a split zip archive; join the parts first: ${command}`, options);
}

/** A leading "-" would start an option, and tar reads "host:file" from another machine. */
function asOperand(name: string): string {
  return /^(-|[^/]*:)/.test(name) && !name.includes("://") ? `./${name}` : name;
}

/** A shell command that undoes `layers`, outermost first. It never writes to the given file. */
export function unpackCommand({ name, isDecrypted = false }: GivenFile, layers: readonly FileFormat[]): string {
  let file = asOperand(name);
  const steps: readonly FileFormat[] = isDecrypted ? ["age", ...layers] : layers;
  const commands: string[] = [];
  for (const [at, format] of steps.entries()) {
    if (format === "gzip" && steps[at + 1] === "tar") return [...commands, `tar -xzf ${shellQuote(file)}`].join(" && ");
    const output = `${file}.${format === "age" ? "decrypted" : "unpacked"}`;
    commands.push(formats[format].command(shellQuote(file), shellQuote(output)));
    file = output;
  }
  return commands.join(" && ");
}
