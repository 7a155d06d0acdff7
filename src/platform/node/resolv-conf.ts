/**
 * `/etc/resolv.conf`: the name servers, and the search domains for short names.
 *
 *     nameserver 10.96.0.10
 *     search default.svc.cluster.local svc.cluster.local cluster.local
 *     options ndots:5 timeout:1 attempts:3
 *
 * @see Go net/dnsconfig_unix.go, net/dnsclient_unix.go (`nameList`)
 */
import { hostname } from "node:os";
import { joinHostPort } from "../../base/host-port.ts";
import { ipVersion } from "../../base/ip.ts";

export interface ResolvConf {
  /** `host:port`; three at most. */
  readonly servers: readonly string[];
  /** Without trailing dots. */
  readonly search: readonly string[];
  /** A name with at least this many dots is queried before the search domains. */
  readonly ndots: number;
  /** For one query to one server. */
  readonly timeoutMs: number;
  readonly attempts: number;
  /** Queries rotate among the servers. */
  readonly rotates: boolean;
}

const serversMax = 3;
const ndotsMax = 15;
/** Maximum length of a queried name, including dots (RFC 1035). */
const nameLengthMax = 253;

/** @param domain - this machine's domain, which is searched if the file has no search list. */
export function parseResolvConf(text: string, domain = domainOf(hostname())): ResolvConf {
  const servers: string[] = [];
  let search = domain === "" ? [] : [domain];
  let [ndots, timeout, attempts, rotates] = [1, 5, 2, false];
  for (const line of text.split("\n")) {
    if (/^[#;]/.test(line)) continue;
    const [keyword, ...values] = line.split(/\s+/).filter(Boolean);
    if (keyword === "nameserver" && values.length > 0 && ipVersion(values[0]) !== 0 && servers.length < serversMax) {
      servers.push(joinHostPort(values[0], 53));
    } else if (keyword === "domain" && values.length > 0) {
      search = [withoutDot(values[0])];
    } else if (keyword === "search") {
      search = values.map(withoutDot).filter(Boolean);
    } else if (keyword === "options") {
      for (const value of values) {
        const [, name, digits] = /^(\w+):(\d+)/.exec(value) ?? [];
        if (name === "ndots") ndots = Math.min(Number(digits), ndotsMax);
        if (name === "timeout") timeout = Math.max(Number(digits), 1);
        if (name === "attempts") attempts = Math.max(Number(digits), 1);
        if (value === "rotate") rotates = true;
      }
    }
  }
  if (servers.length === 0) servers.push("127.0.0.1:53", "[::1]:53");
  return { servers, search, ndots, timeoutMs: timeout * 1000, attempts, rotates };
}

/** The fully qualified candidates for a name, in query order. */
export function candidateNames(name: string, { search, ndots }: Pick<ResolvConf, "search" | "ndots">): string[] {
  if (name.endsWith(".")) return [withoutDot(name)];
  const longer = search.map((domain) => `${name}.${domain}`).filter((each) => each.length <= nameLengthMax);
  return name.split(".").length > ndots ? [name, ...longer] : [...longer, name];
}

function domainOf(host: string): string {
  const dot = host.indexOf(".");
  return dot < 0 ? "" : withoutDot(host.slice(dot + 1));
}

function withoutDot(name: string): string {
  return name.replace(/\.$/, "");
}
