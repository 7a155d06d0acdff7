/**
 * Serves TLS and plaintext on one port, as etcd does. A TLS client starts with a handshake record, whose first byte
 * cannot start a plaintext request.
 */
import type { Socket } from "node:net";

const handshakeRecord = 22;
/** Timeout for a client that connects and sends nothing; the same as for an incomplete protocol preface. */
const firstByteTimeoutMs = 20_000;

export interface FirstByteHandlers {
  /** In both handlers, the socket still holds all received bytes. */
  tls(): void;
  plaintext(): void;
}

/** Waits for the first byte of a socket that was just accepted. */
export function detectTls(socket: Socket, handlers: FirstByteHandlers): void {
  const timer = setTimeout(() => socket.destroy(), firstByteTimeoutMs).unref();
  const onError = (): void => undefined; // `close` follows
  const onClose = (): void => clearTimeout(timer);
  const onReadable = (): void => {
    const first = socket.read() as Buffer | null;
    if (first === null) return; // end of stream
    clearTimeout(timer);
    socket.off("readable", onReadable).off("close", onClose).off("error", onError);
    socket.unshift(first);
    if (first[0] === handshakeRecord) handlers.tls();
    else handlers.plaintext();
  };
  socket.on("readable", onReadable).on("close", onClose).on("error", onError);
}
