/** Parses `host:port` like Go's `net` package: `10.0.0.1:2379`, `[fe80::1%eth0]:2379`, `:2379`. */

/** An invalid address, with Go's message: `address 10.0.0.1: missing port in address`. */
export class HostPortError extends Error {
  override readonly name = "HostPortError";
}

export interface HostPort {
  /** Without brackets. Empty means all interfaces when listening, and the local host when dialing. */
  readonly host: string;
  /** Unparsed; see {@link parsePort}. */
  readonly port: string;
}

/** Go's `net.SplitHostPort`. @throws {HostPortError} */
export function splitHostPort(text: string): HostPort {
  const fail = (reason: string): never => {
    throw new HostPortError(`address ${text}: ${reason}`);
  };
  const colon = text.lastIndexOf(":");
  if (colon < 0) fail("missing port in address");
  let host = text.slice(0, colon);
  let [openFrom, closeFrom] = [0, 0];
  if (text.startsWith("[")) {
    const end = text.indexOf("]");
    if (end < 0) fail("missing ']' in address");
    if (end + 1 !== colon) fail(text[end + 1] === ":" ? "too many colons in address" : "missing port in address");
    host = text.slice(1, end);
    [openFrom, closeFrom] = [1, end + 1];
  } else if (host.includes(":")) {
    fail("too many colons in address");
  }
  if (text.includes("[", openFrom)) fail("unexpected '[' in address");
  if (text.includes("]", closeFrom)) fail("unexpected ']' in address");
  return { host, port: text.slice(colon + 1) };
}

export function isHostPort(text: string): boolean {
  try {
    splitHostPort(text);
    return true;
  } catch {
    return false;
  }
}

/** Go's `net.JoinHostPort`. */
export function joinHostPort(host: string, port: string | number): string {
  return host.includes(":") ? `[${host}]:${port}` : `${host}:${port}`;
}

/** Parses a port number, `http` or `https`. @throws {HostPortError} with Go's message. */
export function parsePort(port: string): number {
  if (port === "") return 0;
  const known = { http: 80, https: 443 }[port.toLowerCase()];
  if (known !== undefined) return known;
  if (!/^[+-]?\d+$/.test(port)) throw new HostPortError(`lookup tcp/${port}: unknown port`);
  const number = Number(port);
  if (number < 0 || number > 0xffff) throw new HostPortError(`address ${port}: invalid port`);
  return number;
}
