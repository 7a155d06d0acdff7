/**
 * Requests written by hand or by a shell, whose lines end with LF alone:
 *
 *     printf 'GET /health HTTP/1.0\n\n' | nc localhost 2379
 *     echo -e 'GET /health HTTP/1.0\r\n' > /dev/tcp/localhost/2379
 *
 * Go reads them, as RFC 9112 allows (section 2.2); Node's parser does not. The missing CRs are therefore added to a
 * connection's first request head before Node parses it.
 */
import type { Duplex } from "node:stream";

/** Longer than any hand-written head. A longer head is passed on without waiting for its end. */
const headBytesMax = 8 * 1024;
const lineFeed = 0x0a;
const carriageReturn = 0x0d;

/**
 * Passes a connection on once its first request head is complete.
 *
 * @param firstBytes - the bytes read so far; they are retained.
 * @param ready - called when the bytes have been pushed back into the socket.
 */
export function completeHead(socket: Duplex, firstBytes: Uint8Array, ready: () => void): void {
  let read = firstBytes;
  const handOn = (bytes: Uint8Array): void => {
    socket.unshift(bytes);
    ready();
  };
  const complete = withLineEnds(read);
  if (complete !== undefined) return handOn(complete);
  const onError = (): void => undefined; // the socket closes, and its owner is notified
  const onData = (chunk: Buffer): void => {
    read = Buffer.concat([read, chunk]);
    const head = withLineEnds(read);
    if (head === undefined) return;
    socket.pause();
    socket.off("data", onData).off("end", onEnd).off("error", onError);
    handOn(head);
  };
  const onEnd = (): void => void socket.destroy();
  socket.on("data", onData).on("end", onEnd).on("error", onError);
  socket.resume();
}

/** The bytes with CRLF at the end of each header line; undefined if the head is incomplete. */
function withLineEnds(bytes: Uint8Array): Uint8Array | undefined {
  const lacking: number[] = [];
  let lineStart = 0;
  let hasBegun = false;
  let isWhole = false;
  while (!isWhole) {
    const end = bytes.indexOf(lineFeed, lineStart);
    if (end < 0) break;
    const isBare = end === 0 || bytes[end - 1] !== carriageReturn;
    if (isBare) lacking.push(end);
    const isBlank = end - lineStart === (isBare ? 0 : 1);
    isWhole = isBlank && hasBegun;
    hasBegun ||= !isBlank;
    lineStart = end + 1;
  }
  if (!isWhole && bytes.length <= headBytesMax) return undefined;
  if (lacking.length === 0) return bytes;
  const complete = new Uint8Array(bytes.length + lacking.length);
  let from = 0;
  let to = 0;
  for (const end of lacking) {
    complete.set(bytes.subarray(from, end), to);
    to += end - from;
    complete[to++] = carriageReturn;
    from = end;
  }
  complete.set(bytes.subarray(from), to);
  return complete;
}
