/**
 * Whether two lists refer to the same endpoints: `http://m1.example.com:2380` and `http://10.0.0.1:2380` do when the
 * name resolves to the address, and `http://[fd00:0::1]:2380` is `http://[fd00::1]:2380`. Of a name with several
 * addresses any one counts: which of them a resolver gives first changes. A name that does not resolve (yet) is tried
 * again for a while, since DNS is often set up at the moment in which members start.
 *
 * Source: etcd pkg/netutil/netutil.go (`URLStringsEqual`).
 */
import { messageOf } from "../../base/errors.ts";
import { joinHostPort } from "../../base/host-port.ts";
import { plainAddress } from "../../base/ip.ts";
import { Url } from "../../base/url.ts";
import type { Clock } from "../../platform/clock.ts";
import type { Logger } from "../../platform/logger.ts";
import type { Resolver } from "../../platform/resolver.ts";

const RETRY_MS = 1_000;
/** For all names of one check together. */
const RESOLVE_TIMEOUT_MS = 30_000;

export interface UrlEqualityParts {
  readonly resolver: Resolver;
  readonly clock: Clock;
  readonly log: Logger;
}

/** Every spelling of a URL with an address in place of its host name; messages show the first. */
type Places = readonly string[];

/** One check of several lists; its names are resolved once, in one span of time. */
export class UrlEquality {
  readonly #parts: UrlEqualityParts;
  readonly #deadlineMs: number;
  readonly #resolved = new Map<string, Promise<Places>>();

  constructor(parts: UrlEqualityParts) {
    this.#parts = parts;
    this.#deadlineMs = parts.clock.monotonic() + RESOLVE_TIMEOUT_MS;
  }

  /** @returns undefined when they are equal, else why they are not, with etcd's message. */
  async difference(a: readonly string[], b: readonly string[]): Promise<string | undefined> {
    if (a.length !== b.length) return `len(${quoteList(a)}) != len(${quoteList(b)})`;
    if (areSameTexts(a, b)) return undefined;
    let resolved: [Places[], Places[]];
    try {
      resolved = await Promise.all([this.#resolveAll(a), this.#resolveAll(b)]);
    } catch (error) {
      return messageOf(error);
    }
    if (areSamePlaces(...resolved)) return undefined;
    const [left, right] = resolved.map((urls) => urls.map(([first]) => first).sort());
    const unequal = left.findIndex((url, index) => url !== right[index]);
    return `resolved urls: ${JSON.stringify(left[unequal])} != ${JSON.stringify(right[unequal])}`;
  }

  async #resolveAll(urls: readonly string[]): Promise<Places[]> {
    // Resolve concurrently, so that one slow name does not use up the shared timeout.
    return Promise.all(
      urls.map((url) => {
        let pending = this.#resolved.get(url);
        if (pending === undefined) this.#resolved.set(url, (pending = this.#resolve(url)));
        return pending;
      }),
    );
  }

  async #resolve(url: string): Promise<Places> {
    const parsed = Url.parse(url);
    const { scheme, host, hostname, port } = parsed;
    if (scheme.startsWith("unix") || hostname === "localhost") return [url];
    const addresses = await this.#lookup(url, host, hostname);
    return addresses.map((address) => parsed.withHost(joinHostPort(plainAddress(address), Number(port))).toString());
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
        await new Promise<void>((resolve) => void clock.setTimer(resolve, RETRY_MS));
      }
    }
  }
}

/** Whether the URLs can be paired one to one. URLs with fewer addresses are matched first. */
function areSamePlaces(left: readonly Places[], right: readonly Places[]): boolean {
  const free = [...right];
  return [...left]
    .sort((a, b) => a.length - b.length)
    .every((places) => {
      const found = free.findIndex((other) => other.some((place) => places.includes(place)));
      if (found >= 0) free.splice(found, 1);
      return found >= 0;
    });
}

export function areSameTexts(a: readonly string[], b: readonly string[]): boolean {
  if (a.length !== b.length) return false;
  const sorted = [...b].sort();
  return [...a].sort().every((url, index) => url === sorted[index]);
}

/** Go's `%q` of a list. */
function quoteList(urls: readonly string[]): string {
  return `[${urls.map((url) => JSON.stringify(url)).join(" ")}]`;
}
