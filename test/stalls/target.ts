/** The address and credentials with which the clients in this folder connect to a member. */
import { readFileSync } from "node:fs";
import { connect, type Socket } from "node:net";
import { connect as connectTls, createSecureContext, type SecureContext } from "node:tls";

export interface Target {
  readonly port: number;
  /** For mutual TLS. */
  readonly tls?: Credentials | undefined;
}

export interface Credentials {
  readonly certFile: string;
  readonly keyFile: string;
  readonly caFile: string;
}

export function pemOf({ certFile, keyFile, caFile }: Credentials): { cert: Buffer; key: Buffer; ca: Buffer } {
  return { cert: readFileSync(certFile), key: readFileSync(keyFile), ca: readFileSync(caFile) };
}

const contexts = new WeakMap<Credentials, SecureContext>();

/** A paused socket whose errors are ignored, because the member may close it at any time. */
export function dial({ port, tls }: Target, protocol: "h2" | "http/1.1"): Socket {
  const address = { host: "127.0.0.1", port, allowHalfOpen: true };
  if (tls !== undefined && !contexts.has(tls)) contexts.set(tls, createSecureContext(pemOf(tls)));
  const socket =
    tls === undefined
      ? connect(address)
      : connectTls({ ...address, secureContext: contexts.get(tls), ALPNProtocols: [protocol] });
  return socket.on("error", () => undefined).pause();
}

/** Resolves at the first of these events, or when the socket has ended. */
export function untilEvent(socket: Socket, event: "connect" | "data" | "readable" | "close"): Promise<void> {
  return new Promise((resolve) => {
    if (socket.destroyed) return resolve();
    const done = (): void => {
      socket.off(event, done).off("close", done).off("end", done);
      resolve();
    };
    socket.on(event, done).on("close", done).on("end", done);
  });
}
