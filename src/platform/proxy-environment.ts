/**
 * Selects the proxy for an address from HTTPS_PROXY, HTTP_PROXY and NO_PROXY.
 *
 * @see golang.org/x/net/http/httpproxy
 */
import { isHostPort, splitHostPort } from "../base/host-port.ts";
import { parseIp, normalizeAddress } from "../base/ip.ts";
import { Url } from "../base/url.ts";

type Environment = Readonly<Record<string, string | undefined>>;

export interface TcpAddress {
  readonly host: string;
  readonly port: number;
}

/** @returns undefined for a direct connection. As in Go, a value that is not a URL is ignored. */
export function proxyFor(scheme: "http" | "https", target: TcpAddress, environment: Environment): Url | undefined {
  const read = (name: string): string => environment[name.toUpperCase()] || environment[name] || "";
  const text = read(`${scheme}_proxy`);
  if (text === "") return undefined;
  // Under CGI, a request's `Proxy` header becomes HTTP_PROXY.
  if (scheme === "http" && (environment["REQUEST_METHOD"] ?? "") !== "") return undefined;
  const host = normalizeAddress(target.host.toLowerCase().replace(/%.*/, ""));
  const exclusions = [...localRanges, ...read("no_proxy").toLowerCase().split(",")];
  if (host === "" || host === "localhost") return undefined;
  if (exclusions.some((entry) => matches(entry.trim(), { host, port: target.port }))) return undefined;
  return parseProxy(text) ?? parseProxy(`http://${text}`);
}

/** Never proxied, because the proxy would connect to itself. */
const localRanges = ["127.0.0.0/8", "::1", "0.0.0.0", "::"];

function parseProxy(text: string): Url | undefined {
  try {
    const url = Url.parse(text);
    return url.scheme === "" || url.host === "" ? undefined : url;
  } catch {
    return undefined;
  }
}

/** `example.com` matches that name and its subdomains; `.example.com` and `*.example.com` only the subdomains. */
function matches(entry: string, target: TcpAddress): boolean {
  if (entry === "*") return true;
  if (entry.includes("/")) return isInRange(entry, target.host);
  const { host, port } = isHostPort(entry) ? splitHostPort(entry) : { host: entry, port: "" };
  if (host === "" || (port !== "" && port !== String(target.port))) return false;
  if (parseIp(target.host) !== undefined) return normalizeAddress(host) === target.host;
  return target.host === host || target.host.endsWith(host.replace(/^(\*?\.)?/, "."));
}

function isInRange(cidr: string, host: string): boolean {
  const [, prefix = "", length] = /^(.+)\/(\d+)$/.exec(cidr) ?? [];
  const [network, address] = [parseIp(prefix)?.bytes, parseIp(host)?.bytes];
  const bits = Number(length);
  if (network === undefined || address?.length !== network.length || bits > 8 * network.length) return false;
  return network.every((byte, index) => {
    const hostBits = Math.min(8, Math.max(0, 8 * (index + 1) - bits));
    return byte >> hostBits === address[index] >> hostBits;
  });
}
