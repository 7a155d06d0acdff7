/**
 * Requests written by hand or by a shell, whose lines end with LF alone:
 *
 *     printf 'GET /health HTTP/1.0\n\n' | nc localhost 2379
 *     echo -e 'GET /health HTTP/1.0\r\n' > /dev/tcp/localhost/2379
 *
 * Go reads them, as RFC 9112 allows (section 2.2); Node's parser does not. So the first head of a connection gets what its lines
 * lack before Node sees it.
 */
import type { Duplex } from "node:stream";

/** More than anybody writes by hand: the rest of a longer head is not waited for. */
const headBytesMax = 8 * 1024;
const lineFeed = 0x0a;
const carriageReturn = 0x0d;

/**
 * Hands a connection on with its first head complete: at once, or when its writer has finished it.
 *
 * @param firstBytes - what was read of it; the bytes are kept.
 * @param ready - takes the socket, with all that was read pushed back into it.
 */
export function completeHead(socket: Duplex, firstBytes: Uint8Array, ready: () => void): void {
  let read = firstBytes;
  const handOn = (bytes: Uint8Array): void => {
    socket.unshift(bytes);
    ready();
  };
  const complete = withLineEnds(read);
  if (complete !== undefined) return handOn(complete);
  const onError = (): void => undefined; // the socket closes, and whoever keeps it hears of that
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

/** The same with CRLF at the end of each line of the head; undefined while there is more to come of it. */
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
