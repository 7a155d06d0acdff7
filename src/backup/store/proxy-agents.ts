/** HTTP agents that follow HTTPS_PROXY, HTTP_PROXY and NO_PROXY. Node.js 20 has none. */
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
}

type Connected = (error: Error | null, socket: Duplex) => void;

/** Methods of Node's agents that their types omit. */
interface AgentMethods {
  addRequest(request: http.ClientRequest, options: http.ClientRequestArgs): void;
  createConnection(options: http.ClientRequestArgs & { socket?: net.Socket }, done?: Connected): Duplex | undefined;
}

const poolOptions = { keepAlive: true, maxSockets: 50 };
/** With the head start, less than the SDK's connection timeout, whose error would not name the proxy. */
const dialTimeoutMs = 3_500;
const proxyHeadStartMs = 1_000;

/** @param ca - PEM certificates that replace the system's roots, also for an https proxy. */
export function createAgents(ca: string | undefined): Agents {
  return { httpAgent: createHttpAgent(ca), httpsAgent: createHttpsAgent(ca) };
}

/** Tunnels through the proxy. Like quorate's other connections, it connects directly if the proxy fails. */
function createHttpsAgent(ca: string | undefined): https.Agent {
  const agent = new https.Agent({ ...poolOptions, ...(ca === undefined ? {} : { ca }) });
  const methods = agent as unknown as AgentMethods;
  const connect = methods.createConnection.bind(agent);
  methods.createConnection = (options, done) => {
    const target = targetOf(options);
    const proxy = proxyFor("https", target, process.env);
    if (proxy === undefined) return connect(options, done);
    const route = firstRoute({
      preferred: () => dialProxy(proxy, ca, target),
      fallback: () => dial(net.connect(target), "connect"),
      headStartMs: proxyHeadStartMs,
      discard: (socket) => socket.destroy(),
    });
    return deliver(
      route.then((socket) => connect({ ...options, socket: socket.ref() })!),
      done!,
    );
  };
  return agent;
}

/** Has an HTTP proxy forward each request, because most allow tunnels only to port 443. */
function createHttpAgent(ca: string | undefined): http.Agent {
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
      dialProxy(proxy, ca, isSocks(proxy) ? target : undefined).then((socket) => socket.ref()),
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
async function dialProxy(proxy: Url, ca: string | undefined, target: TcpAddress | undefined): Promise<net.Socket> {
  const isTls = proxy.scheme === "https";
  const address = { host: proxy.hostname, port: Number(proxy.port) || (isSocks(proxy) ? 1080 : isTls ? 443 : 80) };
  const handshake = async (socket: net.Socket): Promise<void> =>
    target && (isSocks(proxy) ? openSocksTunnel : openHttpTunnel)(socket, proxy, target);
  try {
    if (!isTls) return await dial(net.connect(address), "connect", handshake);
    const servername = net.isIP(address.host) === 0 ? address.host : "";
    return await dial(tls.connect({ ...address, ca, servername }), "secureConnect", handshake);
  } catch (cause) {
    throw new NetworkError("EPROXY", `proxy ${proxy.origin}: ${messageOf(cause)}`, { cause });
  }
}

/** The socket is unreferenced, so that the slower of two routes does not keep a command alive. */
async function dial(
  socket: net.Socket,
  event: string,
  handshake?: (socket: net.Socket) => Promise<void>,
): Promise<net.Socket> {
  const timer = setTimeout(() => socket.destroy(new NetworkError("ETIMEDOUT", "i/o timeout")), dialTimeoutMs).unref();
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
