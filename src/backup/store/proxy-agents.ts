/** HTTP agents that follow HTTPS_PROXY, HTTP_PROXY and NO_PROXY. Node's own ignore SOCKS proxies, and CIDR ranges in NO_PROXY. */
import * as http from "node:http";
import * as https from "node:https";
import * as net from "node:net";
import type { Duplex } from "node:stream";
import * as tls from "node:tls";
import { callbackify } from "node:util";
import { messageOf } from "../../base/errors.ts";
import { joinHostPort } from "../../base/host-port.ts";
import type { Url } from "../../base/url.ts";
import { NetworkError } from "../../platform/network.ts";
import { firstRoute } from "../../platform/node/proxy-dial.ts";
import { openHttpTunnel, openSocksTunnel, proxyFields } from "../../platform/node/proxy-handshake.ts";
import { proxyFor, type TcpAddress } from "../../platform/proxy-environment.ts";

export interface Agents {
  readonly httpAgent: http.Agent;
  readonly httpsAgent: https.Agent;
  /** Replaces the SDK's connection timeout if a proxy is configured. */
  readonly connectionTimeout?: number;
}

type Trust = Pick<tls.ConnectionOptions, "secureContext">;
type Connected = (error: Error | null, socket: Duplex) => void;

/** Methods of Node's agents that their types omit. */
interface AgentMethods {
  addRequest(request: http.ClientRequest, options: http.ClientRequestArgs): void;
  createConnection(options: http.ClientRequestArgs & { socket?: net.Socket }, done?: Connected): Duplex | undefined;
}

const poolOptions = { keepAlive: true, maxSockets: 50 };
/** For the tunnel and the TLS handshake in it. The SDK's timeout is longer, because its error would not name the proxy. */
const proxyTimeoutMs = 10_000;
const directTimeoutMs = 3_500;
const proxyHeadStartMs = 1_000;

/** @param ca - the trusted certificates as PEM, also for an https proxy. */
export function createAgents(ca: string | string[]): Agents {
  // Shared, because parsing a bundle takes tens of milliseconds.
  const trust = { secureContext: tls.createSecureContext({ ca }) };
  const hasProxy = Object.entries(process.env).some(([name, value]) => /^https?_proxy$/i.test(name) && value !== "");
  return {
    httpAgent: createHttpAgent(trust),
    httpsAgent: createHttpsAgent(trust),
    ...(hasProxy && { connectionTimeout: proxyTimeoutMs + 1_000 }),
  };
}

/** Tunnels through the proxy. Like quorate's other connections, it connects directly if the proxy fails. */
function createHttpsAgent(trust: Trust): https.Agent {
  const agent = new https.Agent({ ...poolOptions, ...trust });
  const methods = agent as unknown as AgentMethods;
  const connect = methods.createConnection.bind(agent);
  methods.createConnection = (options, done) => {
    const target = targetOf(options);
    const proxy = proxyFor("https", target, process.env);
    if (proxy === undefined) return connect(options, done);
    const route = firstRoute({
      preferred: () => dialProxy(proxy, trust, target),
      fallback: () => dial(net.connect(target), "connect", directTimeoutMs),
      headStartMs: proxyHeadStartMs,
      discard: (socket) => socket.destroy(),
    });
    const deadline = performance.now() + proxyTimeoutMs;
    const secure = async (socket: net.Socket): Promise<Duplex> => {
      const secured = connect({ ...options, socket }) as tls.TLSSocket;
      const timeout = `no TLS handshake in time, with proxy ${proxy.origin} configured`;
      await dial(secured, "secureConnect", Math.max(1, deadline - performance.now()), undefined, timeout);
      return secured.ref();
    };
    return deliver(route.then(secure), done!);
  };
  return agent;
}

/** Has an HTTP proxy forward each request, because most allow tunnels only to port 443. */
function createHttpAgent(trust: Trust): http.Agent {
  const agent = new http.Agent(poolOptions);
  const methods = agent as unknown as AgentMethods;
  const [connect, addRequest] = [methods.createConnection.bind(agent), methods.addRequest.bind(agent)];
  methods.addRequest = (request, options) => {
    const target = targetOf(options);
    const proxy = proxyFor("http", target, process.env);
    if (proxy !== undefined && !isSocks(proxy)) {
      request.path = `http://${joinHostPort(target.host, target.port).replace(/:80$/, "")}${request.path}`;
      for (const [name, value] of proxyFields(proxy)) request.setHeader(name, value);
    }
    addRequest(request, options);
  };
  methods.createConnection = (options, done) => {
    const target = targetOf(options);
    const proxy = proxyFor("http", target, process.env);
    if (proxy === undefined) return connect(options, done);
    return deliver(
      dialProxy(proxy, trust, isSocks(proxy) ? target : undefined).then((socket) => socket.ref()),
      done!,
    );
  };
  return agent;
}

function targetOf({ host, port }: http.ClientRequestArgs): TcpAddress {
  return { host: host ?? "", port: Number(port) };
}

function isSocks({ scheme }: Url): boolean {
  return scheme.startsWith("socks5");
}

function deliver(connecting: Promise<Duplex>, done: Connected): undefined {
  callbackify(() => connecting)(done);
  return undefined;
}

/** @param target - the end of the tunnel; undefined for a connection to the proxy itself. */
async function dialProxy(proxy: Url, trust: Trust, target: TcpAddress | undefined): Promise<net.Socket> {
  const isTls = proxy.scheme === "https";
  const address = { host: proxy.hostname, port: Number(proxy.port) || (isSocks(proxy) ? 1080 : isTls ? 443 : 80) };
  const handshake = async (socket: net.Socket): Promise<void> =>
    target && (isSocks(proxy) ? openSocksTunnel : openHttpTunnel)(socket, proxy, target);
  try {
    if (!isTls) return await dial(net.connect(address), "connect", proxyTimeoutMs, handshake);
    const servername = net.isIP(address.host) === 0 ? address.host : "";
    return await dial(tls.connect({ ...address, ...trust, servername }), "secureConnect", proxyTimeoutMs, handshake);
  } catch (cause) {
    throw new NetworkError("EPROXY", `proxy ${proxy.origin}: ${messageOf(cause)}`, { cause });
  }
}

/** The socket is unreferenced, so that the slower of two routes does not keep a command alive. */
async function dial(
  socket: net.Socket,
  event: string,
  timeoutMs: number,
  handshake?: (socket: net.Socket) => Promise<void>,
  timeoutMessage = "i/o timeout",
): Promise<net.Socket> {
  const timer = setTimeout(() => socket.destroy(new NetworkError("ETIMEDOUT", timeoutMessage)), timeoutMs).unref();
  try {
    await new Promise((resolve, reject) => socket.unref().once(event, resolve).on("error", reject));
    await handshake?.(socket.setNoDelay());
    return socket;
  } catch (error) {
    socket.destroy();
    throw error;
  } finally {
    clearTimeout(timer);
  }
}
