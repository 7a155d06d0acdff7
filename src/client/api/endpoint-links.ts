/**
 * The links of one endpoint. A name with several addresses, such as a headless Service, has one link for each, so that its
 * members are checked and selected separately. The name is resolved again whenever a member fails.
 */
import { ipVersion } from "../../base/ip.ts";
import type { GrpcClient } from "../../grpc/client.ts";
import type { Resolver } from "../../platform/resolver.ts";
import { type ChannelOptions, tlsFor } from "../channel.ts";
import { type Endpoint, parseEndpoint } from "../endpoint.ts";
import { Link, type LinkTarget } from "../link.ts";

const addressesMax = 16;
const resolveIntervalMsMin = 1000;

export interface ConnectionOptions extends ChannelOptions {
  readonly resolver: Resolver;
}

export interface LinkObserver {
  ready(link: Link, target: LinkTarget, connection: GrpcClient, setupMs: number): void;
  failed(target: LinkTarget, reason: string): void;
  lost(link: Link, target: LinkTarget, reason: string): void;
}

export class EndpointLinks {
  readonly #options: ConnectionOptions;
  readonly #observer: LinkObserver;
  readonly #target: LinkTarget;
  /** By IP address. The key is undefined for the link that dials the endpoint as it was given. */
  readonly #links = new Map<string | undefined, Link>();
  /** Infinity during a lookup and after `close`. */
  #resolveAfterMs = 0;
  #isClosed = false;

  constructor(options: ConnectionOptions, text: string, observer: LinkObserver) {
    const endpoint = parseEndpoint(text);
    this.#options = options;
    this.#observer = observer;
    this.#target = { endpoint, tls: endpoint.tls === "required" ? tlsFor(endpoint, options) : undefined };
    // Does not wait for the lookup, because behind a proxy the name may not resolve at all.
    this.#open(undefined);
    this.resolve();
  }

  /** Looks for new addresses, unless that was just done. */
  resolve(): void {
    const { clock, resolver } = this.#options;
    const name = nameOf(this.#target.endpoint);
    if (name === undefined || this.#isClosed || clock.monotonic() < this.#resolveAfterMs) return;
    this.#resolveAfterMs = Infinity;
    void resolver
      .lookupAddresses(name)
      .then(
        (addresses) => this.#update(addresses),
        // The known addresses stay in use, and a link without one reports the failure itself.
        () => undefined,
      )
      .finally(() => (this.#resolveAfterMs = clock.monotonic() + resolveIntervalMsMin));
  }

  close(): void {
    this.#isClosed = true;
    for (const link of this.#links.values()) link.close();
  }

  #update(addresses: readonly string[]): void {
    const isOneHost = new Set(addresses.map(ipVersion)).size === addresses.length;
    if (this.#isClosed || (isOneHost && this.#links.has(undefined))) return;
    // A connected member stays, because a Service lists only ready pods.
    for (const [ip, link] of this.#links) {
      if ((ip !== undefined && addresses.includes(ip)) || link.client !== undefined || link.isDraining) continue;
      link.close();
      this.#links.delete(ip);
    }
    for (const ip of rotated(addresses, this.#options.random.float())) {
      if (!this.#links.has(ip) && this.#links.size < addressesMax) this.#open(ip);
    }
  }

  #open(ip: string | undefined): void {
    const target = { ...this.#target, ip };
    const link: Link = new Link(this.#options, target, {
      ready: (connection, setupMs) => this.#observer.ready(link, target, connection, setupMs),
      failed: (reason) => {
        this.#observer.failed(target, reason);
        this.resolve();
      },
      lost: (reason) => {
        this.#observer.lost(link, target, reason);
        this.resolve();
      },
    });
    this.#links.set(ip, link);
  }
}

function nameOf({ address }: Endpoint): string | undefined {
  return "host" in address && address.host !== "" && !ipVersion(address.host) ? address.host : undefined;
}

/** Starts the list at a random position, which spreads clients over the members. @param random - in `[0, 1)`. */
export function rotated<T>(items: readonly T[], random: number): T[] {
  const first = Math.floor(random * items.length);
  return [...items.slice(first), ...items.slice(0, first)];
}
