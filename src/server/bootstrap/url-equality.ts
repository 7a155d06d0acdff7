/**
 * Compares two URL lists by the endpoints that they refer to. `http://m1.example.com:2380` equals
 * `http://10.0.0.1:2380` if the name resolves to that address, and `http://[fd00:0::1]:2380` equals
 * `http://[fd00::1]:2380`. Any address of a name matches, because resolvers vary the order. A name that does not
 * resolve is retried for a while, because DNS records are often created as members start.
 *
 * Source: etcd pkg/netutil/netutil.go (`URLStringsEqual`).
 */
import { messageOf } from "../../base/errors.ts";
import { joinHostPort } from "../../base/host-port.ts";
import { normalizeAddress } from "../../base/ip.ts";
import { Url } from "../../base/url.ts";
import type { Clock } from "../../platform/clock.ts";
import type { Logger } from "../../platform/logger.ts";
import type { Resolver } from "../../platform/resolver.ts";
import { sleep } from "../../platform/sleep.ts";

const RETRY_MS = 1_000;
/** Shared by all names of one check. */
const RESOLVE_TIMEOUT_MS = 30_000;

export interface UrlEqualityParts {
  readonly resolver: Resolver;
  readonly clock: Clock;
  readonly log: Logger;
}

/** One URL for each address that the host name resolves to. Messages show the first. */
type ResolvedUrls = readonly string[];

/** Compares several pairs of lists. Each URL is resolved once, and all lookups share one deadline. */
export class UrlEquality {
  readonly #parts: UrlEqualityParts;
  readonly #deadlineMs: number;
  readonly #resolved = new Map<string, Promise<ResolvedUrls>>();

  constructor(parts: UrlEqualityParts) {
    this.#parts = parts;
    this.#deadlineMs = parts.clock.monotonic() + RESOLVE_TIMEOUT_MS;
  }

  /** @returns undefined if the lists are equal, otherwise etcd's message for the difference. */
  async difference(a: readonly string[], b: readonly string[]): Promise<string | undefined> {
    if (a.length !== b.length) return `len(${quoteList(a)}) != len(${quoteList(b)})`;
    if (haveSameStrings(a, b)) return undefined;
    let resolved: [ResolvedUrls[], ResolvedUrls[]];
    try {
      resolved = await Promise.all([this.#resolveAll(a), this.#resolveAll(b)]);
    } catch (error) {
      return messageOf(error);
    }
    if (haveSameEndpoints(...resolved)) return undefined;
    const [left, right] = resolved.map((urls) => urls.map(([first]) => first).sort());
    const unequal = left.findIndex((url, index) => url !== right[index]);
    return `resolved urls: ${JSON.stringify(left[unequal])} != ${JSON.stringify(right[unequal])}`;
  }

  async #resolveAll(urls: readonly string[]): Promise<ResolvedUrls[]> {
    // Resolve concurrently, so that one slow name does not use up the shared timeout.
    return Promise.all(
      urls.map((url) => {
        let pending = this.#resolved.get(url);
        if (pending === undefined) this.#resolved.set(url, (pending = this.#resolve(url)));
        return pending;
      }),
    );
  }

  async #resolve(url: string): Promise<ResolvedUrls> {
    const parsed = Url.parse(url);
    const { scheme, host, hostname, port } = parsed;
    if (scheme.startsWith("unix") || hostname === "localhost") return [url];
    const addresses = await this.#lookup(url, host, hostname);
    return addresses.map((address) =>
      parsed.withHost(joinHostPort(normalizeAddress(address), Number(port))).toString(),
    );
  }

  async #lookup(url: string, hostPort: string, host: string): Promise<readonly string[]> {
    const { clock, log, resolver } = this.#parts;
    for (;;) {
      try {
        const addresses = await resolver.lookupAddresses(host);
        log.info("resolved URL Host", { url, host: hostPort, "resolved-addr": addresses[0] });
        return addresses;
      } catch (error) {
        const fields = { url, host: hostPort, "retry-interval": "1s", error };
        if (clock.monotonic() + RETRY_MS > this.#deadlineMs) {
          log.warn("failed to resolve URL Host; returning", fields);
          const reason = messageOf(error);
          throw new Error(`failed to resolve ${JSON.stringify(url)} (${reason})`, { cause: error });
        }
        log.warn("failed to resolve URL Host", fields);
        await sleep(clock, RETRY_MS);
      }
    }
  }
}

/** Whether the URLs can be paired one to one. URLs with fewer addresses are matched first. */
function haveSameEndpoints(left: readonly ResolvedUrls[], right: readonly ResolvedUrls[]): boolean {
  const unmatched = [...right];
  return [...left]
    .sort((a, b) => a.length - b.length)
    .every((candidates) => {
      const found = unmatched.findIndex((other) => other.some((candidate) => candidates.includes(candidate)));
      if (found >= 0) unmatched.splice(found, 1);
      return found >= 0;
    });
}

export function haveSameStrings(a: readonly string[], b: readonly string[]): boolean {
  if (a.length !== b.length) return false;
  const sorted = [...b].sort();
  return [...a].sort().every((url, index) => url === sorted[index]);
}

/** Go's `%q` of a list. */
function quoteList(urls: readonly string[]): string {
  return `[${urls.map((url) => JSON.stringify(url)).join(" ")}]`;
}
