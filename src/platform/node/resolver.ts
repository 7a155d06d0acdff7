/**
 * Resolves names as Go does: first the hosts file, then the name servers in resolv.conf, with its search domains for
 * short names.
 *
 * Node's `dns.lookup` calls the C library on the small thread pool that disk I/O also uses, so four lookups to an
 * unresponsive server would block all others and the WAL. Queries here use sockets instead. The C library is used only
 * for other configured sources (mDNS, LDAP, ...), one name at a time and without a queue.
 *
 * Error messages match Go's, which operators know from etcd's logs. Source: Go net/dnsclient_unix.go.
 */
import { promises as dns } from "node:dns";
import { domainToASCII } from "node:url";
import { ipVersion, parseIp } from "../../base/ip.ts";
import { NetworkError } from "../network.ts";
import { orTimeout } from "../or-timeout.ts";
import type { Resolver, ServiceRecord } from "../resolver.ts";
import { NodeClock } from "./clock.ts";
import { HostsFile } from "./hosts-file.ts";
import { NameServers, notFoundCodes } from "./name-servers.ts";
import { parsedFile } from "./parsed-file.ts";
import type { ReloadedFiles } from "./reloaded-files.ts";
import { candidateNames, parseResolvConf, type ResolvConf } from "./resolv-conf.ts";
import { SystemLookup } from "./system-lookup.ts";

/** c-ares error code → Go's message. */
const goMessages: Readonly<Record<string, string>> = {
  ENOTFOUND: "no such host",
  ENODATA: "no such host",
  ESERVFAIL: "server misbehaving",
  EREFUSED: "server misbehaving",
  ENOTIMP: "server misbehaving",
  EFORMERR: "server misbehaving",
  EBADRESP: "cannot unmarshal DNS message",
  ETIMEOUT: "i/o timeout",
  ECANCELLED: "i/o timeout",
  ECONNREFUSED: "connection refused",
};

/** How long to wait for a lookup before using the cached result. */
const cacheGraceMs = 300;
/** How long to wait for one address family once the other has resolved; some servers never respond for IPv6. */
const otherFamilyMs = 300;
/** Maximum number of cached names. */
const cacheSizeMax = 1000;

export interface NodeResolverOptions {
  /** `host:port` of the DNS servers. Defaults to the servers in {@link resolvConf}. */
  readonly servers?: readonly string[];
  /** Default `/etc/resolv.conf`. */
  readonly resolvConf?: string;
  /** Default `/etc/hosts`. */
  readonly hosts?: string;
  /** Default `/etc/nsswitch.conf`. */
  readonly nsswitch?: string;
}

/** A lookup in flight. */
interface Pending {
  readonly result: Promise<readonly string[]>;
  readonly startMs: number;
}

export class NodeResolver implements Resolver {
  readonly hostsFile: HostsFile;
  readonly #conf: ReloadedFiles<ResolvConf>;
  readonly #servers: readonly string[] | undefined;
  readonly #system: SystemLookup;
  /** Windows has no resolv.conf, and on macOS it omits VPN and mDNS domains. Go also calls getaddrinfo there. */
  readonly #usesSystemSettings: boolean;
  /** The last result for each name, used when the name servers do not respond. */
  readonly #cache = new Map<string, readonly string[]>();
  readonly #lastConnected = new Map<string, string>();
  readonly #pending = new Map<string, Pending>();
  #rotation = 0;

  constructor({ servers, resolvConf = "/etc/resolv.conf", hosts, nsswitch }: NodeResolverOptions = {}) {
    this.hostsFile = new HostsFile(hosts);
    this.#conf = parsedFile(resolvConf, (text) => parseResolvConf(text));
    this.#usesSystemSettings = process.platform !== "linux" && servers === undefined;
    const known = this.#usesSystemSettings ? dns.getServers() : [];
    this.#servers = known.length > 0 ? known : servers;
    this.#system = new SystemLookup(nsswitch);
  }

  async lookupAddresses(host: string): Promise<readonly string[]> {
    if (ipVersion(host) !== 0) return [host];
    const known = await this.#lookupLocally(host);
    if (known.length > 0) return known;
    const name = asciiName(host);
    if (name === undefined) throw failure("ENOTFOUND", host);
    let pending = this.#pending.get(name);
    if (pending === undefined) {
      const result = this.#query(name).finally(() => this.#pending.delete(name));
      this.#pending.set(name, (pending = { result, startMs: performance.now() }));
    }
    return pending.result;
  }

  /**
   * Like {@link lookupAddresses}, for dialing. If the servers fail or do not respond, it uses their last result. The
   * last address that worked comes first. A response that arrives after `timeoutMs` is cached for the next call.
   */
  async addressesToDial(host: string, timeoutMs: number): Promise<readonly string[]> {
    const name = asciiName(host) ?? host;
    const cached = this.#cache.get(name);
    const lookup = this.lookupAddresses(host);
    // A caller that joins a pending lookup waits only for the rest of the grace period.
    const waitedMs = performance.now() - (this.#pending.get(name)?.startMs ?? Infinity);
    const remainingMs = Math.max(0, cacheGraceMs - Math.max(0, waitedMs));
    const found = await (cached === undefined
      ? withTimeout(lookup, timeoutMs, host)
      : resultOrCached(lookup, cached, remainingMs));
    const preferred = this.#lastConnected.get(name);
    return preferred === undefined || !found.includes(preferred)
      ? found
      : [preferred, ...found.filter((each) => each !== preferred)];
  }

  /** Records that a connection to this address succeeded. */
  recordConnected(host: string, address: string): void {
    cacheSet(this.#lastConnected, asciiName(host) ?? host, address);
  }

  async lookupServices(name: string): Promise<readonly ServiceRecord[]> {
    const records = await this.#queryCandidates(name, (resolver, each) => resolver.resolveSrv(each));
    return records
      .sort((a, b) => a.priority - b.priority || b.weight - a.weight)
      .map(({ name: target, port, priority, weight }) => ({
        target: `${target.replace(/\.$/, "")}.`,
        port,
        priority,
        weight,
      }));
  }

  /** Reverse lookup: the names from the hosts file, or else from DNS. Never empty. */
  async lookupNames(address: string): Promise<readonly string[]> {
    const known = await this.hostsFile.namesOf(address);
    if (known.length > 0) return known;
    const names = await this.#queryCandidates(reverseName(address), (resolver, each) => resolver.resolvePtr(each));
    return names.map((name) => name.replace(/\.$/, ""));
  }

  /** Looks up the hosts file. `localhost` always has both loopback addresses, whatever the file contains. */
  async #lookupLocally(host: string): Promise<readonly string[]> {
    const found = ipv4First(await this.hostsFile.addressesOf(host));
    return /^localhost\.?$/i.test(host) ? [...new Set([...found, "127.0.0.1", "::1"])] : found;
  }

  async #query(name: string): Promise<readonly string[]> {
    let found: readonly string[];
    try {
      found = await (this.#usesSystemSettings ? lookupWithSystem(name) : this.#queryCandidates(name, bothFamilies));
    } catch (error) {
      const others = await this.#system.lookup(name.replace(/\.$/, ""));
      if (others.length === 0) throw error;
      found = ipv4First(others);
    }
    cacheSet(this.#cache, name, found);
    return found;
  }

  /** Queries each candidate for `name` until one resolves. @throws {NetworkError} */
  async #queryCandidates<T>(name: string, query: (resolver: dns.Resolver, name: string) => Promise<T>): Promise<T> {
    const conf = await this.#conf.current();
    const servers = this.#rotatedServers(conf);
    const nameServers = new NameServers({ servers, timeoutMs: conf.timeoutMs * conf.attempts });
    let code: string | undefined;
    try {
      for (const each of candidateNames(name, conf)) {
        try {
          return await nameServers.query((resolver) => query(resolver, each));
        } catch (error) {
          // Prefer the error for the name as given over errors for its search domains.
          if (code === undefined || each === name) code = (error as NodeJS.ErrnoException).code ?? "EIO";
        }
      }
    } finally {
      nameServers.close();
    }
    throw failure(code ?? "ENOTFOUND", name, servers[0]);
  }

  #rotatedServers({ servers, rotates }: ResolvConf): readonly string[] {
    const all = this.#servers ?? servers;
    const first = rotates ? this.#rotation++ % all.length : 0;
    return [...all.slice(first), ...all.slice(0, first)];
  }
}

async function lookupWithSystem(name: string): Promise<readonly string[]> {
  try {
    return ipv4First((await dns.lookup(name, { all: true })).map(({ address }) => address));
  } catch (error) {
    throw failure((error as NodeJS.ErrnoException).code ?? "EIO", name);
  }
}

async function bothFamilies(resolver: dns.Resolver, name: string): Promise<readonly string[]> {
  const queries = [resolver.resolve4(name), resolver.resolve6(name)];
  let timer: NodeJS.Timeout | undefined;
  const late = new Promise<string[]>((resolve) => {
    const startTimer = (): void => void (timer ??= setTimeout(resolve, otherFamilyMs, []));
    for (const result of queries) result.then(startTimer, () => undefined);
  });
  const results = await Promise.allSettled(queries.map((result) => Promise.race([result, late])));
  clearTimeout(timer);
  const found = results.flatMap((result) => (result.status === "fulfilled" ? result.value : []));
  if (found.length > 0) return found;
  const reasons = results.map((result) => (result as PromiseRejectedResult).reason as NodeJS.ErrnoException);
  // "No such host" for one address family is inconclusive if the other query failed.
  throw reasons.find(({ code }) => !notFoundCodes.has(code ?? "")) ?? reasons[0];
}

/** @param timeoutMs - 0 = no limit. */
async function withTimeout<T>(lookup: Promise<T>, timeoutMs: number, name: string): Promise<T> {
  if (timeoutMs === 0) return lookup;
  return orTimeout(new NodeClock(), lookup, timeoutMs, () => {
    throw failure("ETIMEOUT", name);
  });
}

/** Falls back to `cached` if the lookup exceeds `remainingMs` or fails with any error but "no such host". */
async function resultOrCached(
  lookup: Promise<readonly string[]>,
  cached: readonly string[],
  remainingMs: number,
): Promise<readonly string[]> {
  const result = lookup.catch((error: unknown) => {
    if (error instanceof NetworkError && error.code === "ENOTFOUND") throw error;
    return cached;
  });
  return orTimeout(new NodeClock(), result, remainingMs, () => cached);
}

function cacheSet<T>(values: Map<string, T>, name: string, value: T): void {
  if (values.size >= cacheSizeMax && !values.has(name)) values.clear();
  values.set(name, value);
}

function ipv4First(addresses: readonly string[]): readonly string[] {
  return [...addresses].sort((a, b) => ipVersion(a) - ipVersion(b));
}

/**
 * The name to query, or undefined if it must not be sent to DNS: `127.1` and `010.0.0.1`, which the C library would
 * parse as addresses, names with spaces, `user:password@host`, and special-use domains (RFC 6761, RFC 7686).
 */
function asciiName(host: string): string | undefined {
  if (/\.(invalid|onion)\.?$/i.test(host)) return undefined;
  // oxlint-disable-next-line no-control-regex -- matches all of ASCII
  const name = /^[\x00-\x7f]*$/.test(host) ? host : domainToASCII(host);
  const isName =
    /^(?=.{1,254}$)(?!-)[\w-]{1,63}(?<!-)(\.(?!-)[\w-]{1,63}(?<!-))*\.?$/.test(name) && /[^\d.]/.test(name);
  return isName ? name : undefined;
}

/** `1.0.0.10.in-addr.arpa.` for 10.0.0.1. @throws {NetworkError} if `address` is not an IP address. */
function reverseName(address: string): string {
  const ip = parseIp(address);
  if (ip === undefined) throw failure("ENOTFOUND", address);
  const { bytes } = ip;
  if (bytes.length === 4) return `${bytes.toReversed().join(".")}.in-addr.arpa.`;
  const digits = bytes.flatMap((byte) => [byte >> 4, byte & 15]).map((digit) => digit.toString(16));
  return `${digits.reverse().join(".")}.ip6.arpa.`;
}

function failure(code: string, name: string, server?: string): NetworkError {
  const on = server === undefined ? "" : ` on ${server}`;
  const isUnknown = notFoundCodes.has(code);
  return new NetworkError(isUnknown ? "ENOTFOUND" : code, `lookup ${name}${on}: ${goMessages[code] ?? code}`);
}
