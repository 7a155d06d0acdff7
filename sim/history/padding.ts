/** A history abbreviates a large value that consists of a name and padding, so that checkers need not store and compare its bytes. */

const filler = "#";
const abbreviated = /^([^#]*)#(\d+) bytes$/;
const nameBytesMax = 64;

/** The abbreviation of a value of `size` bytes that begins with `name`. */
export function padded(name: string, size: number): string {
  return `${name}${filler}${size} bytes`;
}

/** @returns undefined unless `text` is an abbreviation. */
export function expand(text: string): Uint8Array | undefined {
  const [, name, size] = abbreviated.exec(text) ?? [];
  return name === undefined ? undefined : bytesOf(name, Number(size));
}

/** @returns undefined unless `bytes` are a name and intact padding. */
export function abbreviate(bytes: Uint8Array): string | undefined {
  const head = Buffer.from(bytes.subarray(0, nameBytesMax)).toString("latin1");
  if (!head.endsWith(filler)) return undefined;
  const name = head.slice(0, head.indexOf(filler));
  return bytesOf(name, bytes.length).equals(bytes) ? padded(name, bytes.length) : undefined;
}

function bytesOf(name: string, size: number): Buffer {
  const bytes = Buffer.alloc(size, filler);
  bytes.write(name, "latin1");
  return bytes;
}
