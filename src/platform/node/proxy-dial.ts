/** Reaches an address through a proxy, and chooses between that route and the direct one. */
import type { Socket } from "node:net";
import { asError, messageOf } from "../../base/errors.ts";
import type { Url } from "../../base/url.ts";
import { type Connection, type ConnectOptions, NetworkError } from "../network.ts";
import type { TcpAddress } from "../proxy-environment.ts";
import type { ClientTls } from "../tls.ts";
import { networkError, timedOut } from "./network-errors.ts";
import { openHttpTunnel, openSocksTunnel, probeForwarding, proxyFields } from "./proxy-handshake.ts";
import { createStderrLogger } from "./stderr-logger.ts";

/** Applies when the caller sets no timeout. */
const handshakeMsDefault = 20_000;

export interface ProxyDial {
  readonly proxy: Url;
  readonly target: TcpAddress;
  readonly options: ConnectOptions;
  readonly openSocket: (address: TcpAddress) => Promise<Socket>;
}

export interface ProxiedSocket {
  readonly socket: Socket;
  readonly proxyFields?: Connection["proxyFields"];
}

/** @throws {NetworkError} `EPROXY`. The message contains no credentials. */
export async function dialThroughProxy(dial: ProxyDial): Promise<ProxiedSocket> {
  const { proxy, options } = dial;
  try {
    if (isSocks(proxy)) return { socket: await connectWithHandshake(dial, openSocksTunnel) };
    if (options.proxy === "grpc" || options.tls !== undefined)
      return { socket: await connectWithHandshake(dial, openHttpTunnel) };
    (await connectWithHandshake(dial, probeForwarding)).destroy();
    return { socket: await connectToProxy(dial), proxyFields: proxyFields(proxy) };
  } catch (cause) {
    throw new NetworkError("EPROXY", `proxy ${proxy.origin}: ${messageOf(cause)}`, { cause });
  }
}

function isSocks({ scheme }: Url): boolean {
  return scheme === "socks5" || scheme === "socks5h";
}

async function connectWithHandshake(dial: ProxyDial, handshake: typeof openHttpTunnel): Promise<Socket> {
  const timeoutMs = dial.options.timeoutMs || handshakeMsDefault;
  const deadline = performance.now() + timeoutMs;
  const socket = await connectToProxy(dial);
  const remainingMs = Math.max(1, deadline - performance.now());
  const timer = setTimeout(() => socket.destroy(timedOut(timeoutMs)), remainingMs).unref();
  try {
    await handshake(socket, dial.proxy, dial.target);
    return socket;
  } catch (error) {
    socket.destroy();
    throw error;
  } finally {
    clearTimeout(timer);
  }
}

async function connectToProxy({ proxy, options, openSocket }: ProxyDial): Promise<Socket> {
  // grpc-go uses only the host of the URL: it connects in plain text, by default to port 443.
  const isGrpc = options.proxy === "grpc";
  const httpPort = isGrpc || proxy.scheme === "https" ? 443 : 80;
  const socket = await openSocket({
    host: proxy.hostname,
    port: Number(proxy.port) || (isSocks(proxy) ? 1080 : httpPort),
  });
  if (isGrpc || proxy.scheme !== "https") return socket;
  const { dialTls } = await import("./tls-dial.ts");
  return (await dialTls({ socket }, proxyTls(proxy, options.tls), options.timeoutMs || handshakeMsDefault)).socket;
}

let systemTrust: ClientTls | undefined;

/** As in Go, an https proxy is verified with the TLS settings of the target. */
function proxyTls({ hostname }: Url, given: ClientTls | undefined): ClientTls {
  systemTrust ??= { serverName: "", verifiesServer: true, alpn: [], log: createStderrLogger("fatal") };
  return { ...(given ?? systemTrust), serverName: hostname, alpn: [] };
}

export interface Routes<T> {
  readonly preferred: () => Promise<T>;
  /** Starts when the preferred route fails or has used its head start. */
  readonly fallback: () => Promise<T>;
  readonly headStartMs: number;
  /** Closes the result of the slower route. */
  readonly discard: (result: T) => void;
}

/** The result of the first route that succeeds. Rejects with the preferred route's code and both messages. */
export async function firstRoute<T>({ preferred, fallback, headStartMs, discard }: Routes<T>): Promise<T> {
  const first = preferred();
  let timer: NodeJS.Timeout | undefined;
  const headStart = new Promise<undefined>((resolve) => (timer = setTimeout(resolve, headStartMs, undefined)));
  const early = await Promise.race([first.catch(() => undefined), headStart]);
  clearTimeout(timer);
  if (early !== undefined) return early;
  const attempts = [first, fallback()];
  try {
    const winner = await Promise.any(attempts);
    const discardLoser = (result: T): void => (result === winner ? undefined : discard(result));
    for (const attempt of attempts) attempt.then(discardLoser, () => undefined);
    return winner;
  } catch (failure) {
    const [cause, other] = (failure as AggregateError).errors.map((error) => networkError(asError(error)));
    throw new NetworkError(cause.code, `${cause.message}; ${other.message}`, { cause });
  }
}
