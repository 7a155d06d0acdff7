/**
 * Accepts requests whose lines end with a bare LF, as typed by hand or written by a shell:
 *
 *     printf 'GET /health HTTP/1.0\n\n' | nc localhost 2379
 *     echo -e 'GET /health HTTP/1.0\r\n' > /dev/tcp/localhost/2379
 *
 * Go accepts them, as RFC 9112 allows (section 2.2), but Node's parser does not. The missing CRs are therefore added to
 * the request line and headers of a connection's first request before Node parses them.
 */
import type { Duplex } from "node:stream";

/** Larger than any hand-written headers. Larger headers are passed on without waiting for their end. */
const headerBytesMax = 8 * 1024;
const lineFeed = 0x0a;
const carriageReturn = 0x0d;

/**
 * Reads the headers of a connection's first request, adds the missing CRs, and pushes the bytes back into the socket.
 *
 * @param firstBytes - the bytes read so far; they are retained.
 * @param ready - called when the bytes have been pushed back.
 */
export function normalizeLineEndings(socket: Duplex, firstBytes: Uint8Array, ready: () => void): void {
  let read = firstBytes;
  const pushBack = (bytes: Uint8Array): void => {
    socket.unshift(bytes);
    ready();
  };
  const complete = withCrlf(read);
  if (complete !== undefined) return pushBack(complete);
  const onError = (): void => undefined; // the socket closes, and its owner is notified
  const onData = (chunk: Buffer): void => {
    read = Buffer.concat([read, chunk]);
    const head = withCrlf(read);
    if (head === undefined) return;
    socket.pause();
    socket.off("data", onData).off("end", onEnd).off("error", onError);
    pushBack(head);
  };
  const onEnd = (): void => void socket.destroy();
  socket.on("data", onData).on("end", onEnd).on("error", onError);
  socket.resume();
}

/** The bytes with CRLF at the end of each header line; undefined if the headers are incomplete. */
function withCrlf(bytes: Uint8Array): Uint8Array | undefined {
  const bareLfOffsets: number[] = [];
  let lineStart = 0;
  let hasBegun = false;
  let isComplete = false;
  while (!isComplete) {
    const end = bytes.indexOf(lineFeed, lineStart);
    if (end < 0) break;
    const isBare = end === 0 || bytes[end - 1] !== carriageReturn;
    if (isBare) bareLfOffsets.push(end);
    const isBlank = end - lineStart === (isBare ? 0 : 1);
    isComplete = isBlank && hasBegun;
    hasBegun ||= !isBlank;
    lineStart = end + 1;
  }
  if (!isComplete && bytes.length <= headerBytesMax) return undefined;
  if (bareLfOffsets.length === 0) return bytes;
  const complete = new Uint8Array(bytes.length + bareLfOffsets.length);
  let from = 0;
  let to = 0;
  for (const end of bareLfOffsets) {
    complete.set(bytes.subarray(from, end), to);
    to += end - from;
    complete[to++] = carriageReturn;
    from = end;
  }
  complete.set(bytes.subarray(from), to);
  return complete;
}
