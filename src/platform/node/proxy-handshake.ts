/** The handshakes with a proxy: HTTP (RFC 9110, section 9.3.6) and SOCKS5 (RFC 1928 and 1929). */
import type { Socket } from "node:net";
import { joinHostPort } from "../../base/host-port.ts";
import { parseIp } from "../../base/ip.ts";
import { quote } from "../../base/quote.ts";
import type { Url } from "../../base/url.ts";
import type { TcpAddress } from "../proxy-environment.ts";

const responseBytesMax = 16 << 10;

/** The header fields that every request to this HTTP proxy carries. */
export function proxyFields({ user }: Url): readonly (readonly [string, string])[] {
  if (user === undefined) return [];
  return [["Proxy-Authorization", `Basic ${Buffer.from(`${user.name}:${user.password ?? ""}`).toString("base64")}`]];
}

export function openHttpTunnel(socket: Socket, proxy: Url, target: TcpAddress): Promise<void> {
  const authority = authorityOf(target);
  return request(socket, proxy, `CONNECT ${authority}`, authority);
}

/** Checks that the proxy forwards plain HTTP requests to the member at `target`. The socket cannot be reused. */
export function probeForwarding(socket: Socket, proxy: Url, target: TcpAddress): Promise<void> {
  const authority = authorityOf(target);
  return request(socket, proxy, `GET http://${authority}/version`, authority);
}

function authorityOf({ host, port }: TcpAddress): string {
  if (!/^[\w.:-]+$/.test(host)) throw new Error(`invalid host ${quote(host)}`);
  return joinHostPort(host, port);
}

/** Rejects unless the status is 200. Bytes after the response headers stay in the socket. */
async function request(socket: Socket, proxy: Url, start: string, authority: string): Promise<void> {
  const fields = [["Host", authority], ...proxyFields(proxy)].map(([name, value]) => `${name}: ${value}\r\n`);
  socket.write(`${start} HTTP/1.1\r\n${fields.join("")}\r\n`);
  const headers = await readMessage(socket, (bytes) => {
    const end = /\n\r?\n/.exec(bytes.toString("latin1"));
    return end === null ? Infinity : end.index + end[0].length;
  });
  const [statusLine] = headers.toString("latin1").split(/\r?\n/, 1);
  if (!/^HTTP\/1\.[01] 200\b/.test(statusLine)) throw new Error(`unexpected response ${quote(statusLine)}`);
}

const socks = { version: 5, anonymous: 0, password: 2, passwordVersion: 1, connect: 1, ipv4: 1, name: 3, ipv6: 4 };

export async function openSocksTunnel(socket: Socket, proxy: Url, { host, port }: TcpAddress): Promise<void> {
  await authenticateToSocks(socket, proxy);
  const ip = parseIp(host)?.bytes;
  const address =
    ip === undefined ? [socks.name, ...withLength(host)] : [ip.length === 4 ? socks.ipv4 : socks.ipv6, ...ip];
  socket.write(Uint8Array.of(socks.version, socks.connect, 0, ...address, port >> 8, port & 0xff));
  // Version, status, reserved byte, address type, address, port.
  const [, status] = await readMessage(socket, ([, , , type, nameLength = 0]) => {
    if (type === socks.name) return 7 + nameLength;
    return type === socks.ipv6 ? 22 : 10;
  });
  if (status !== 0) throw new Error(`SOCKS5 connect failed with code ${status}`);
}

async function authenticateToSocks(socket: Socket, { user }: Url): Promise<void> {
  const methods = user === undefined ? [socks.anonymous] : [socks.anonymous, socks.password];
  socket.write(Uint8Array.of(socks.version, methods.length, ...methods));
  const [version, method] = await readMessage(socket, () => 2);
  if (version !== socks.version || !methods.includes(method))
    throw new Error("no acceptable SOCKS5 authentication method");
  if (user === undefined || method === socks.anonymous) return;
  socket.write(Uint8Array.of(socks.passwordVersion, ...withLength(user.name), ...withLength(user.password ?? "")));
  const [, status] = await readMessage(socket, () => 2);
  if (status !== 0) throw new Error("SOCKS5 authentication failed");
}

function withLength(text: string): number[] {
  const bytes = Buffer.from(text);
  if (bytes.length > 0xff) throw new Error("SOCKS5 limits hosts, user names and passwords to 255 bytes");
  return [bytes.length, ...bytes];
}

/** @param lengthOf - the message's length, as far as the bytes received so far determine it. */
function readMessage(socket: Socket, lengthOf: (received: Buffer) => number): Promise<Buffer> {
  return new Promise((resolve, reject) => {
    let received = Buffer.alloc(0);
    const fail = (): void => reject(socket.errored ?? new Error("the proxy closed the connection"));
    const read = (): void => {
      while (received.length < lengthOf(received)) {
        if (received.length > responseBytesMax) return reject(new Error("the proxy's response is too large"));
        const chunk = socket.read() as Buffer | null;
        if (chunk === null) return;
        received = Buffer.concat([received, chunk]);
      }
      const length = lengthOf(received);
      socket.off("readable", read).off("end", fail).off("close", fail);
      socket.unshift(received.subarray(length));
      resolve(received.subarray(0, length));
    };
    socket.on("readable", read).on("end", fail).on("close", fail);
    if (socket.destroyed) fail();
    else read();
  });
}
