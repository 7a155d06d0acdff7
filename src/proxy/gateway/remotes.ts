/**
 * Selects the gateway's endpoint for the next connection. Among the active endpoints with the best priority, it picks
 * by weight, or round-robin if there are no weights (RFC 2782).
 *
 * @see etcd server/proxy/tcpproxy/userspace.go, `pick`
 */
import { joinHostPort } from "../../base/host-port.ts";
import type { Random } from "../../platform/random.ts";

/** An endpoint, with the priority and weight of its SRV record. */
export interface RemoteAddress {
  readonly host: string;
  readonly port: number;
  /** Lower values are preferred. Default: 0. */
  readonly priority?: number;
  /** Default: 0. */
  readonly weight?: number;
}

export class Remote {
  readonly host: string;
  readonly port: number;
  readonly priority: number;
  readonly weight: number;
  /** False from a failed connection attempt until the next successful one. */
  isActive = true;

  constructor({ host, port, priority = 0, weight = 0 }: RemoteAddress) {
    this.host = host;
    this.port = port;
    this.priority = priority;
    this.weight = weight;
  }

  /** `host:port`. */
  get text(): string {
    return joinHostPort(this.host, this.port);
  }
}

/** Probability of picking a record with weight 0 when others have weights. RFC 2782 says that it should be very small. */
const zeroWeightProbability = 0.01;

export class Remotes {
  readonly all: readonly Remote[];
  readonly #random: Pick<Random, "float">;
  #nextIndex = 0;

  constructor(addresses: readonly RemoteAddress[], random: Pick<Random, "float">) {
    this.all = addresses.map((address) => new Remote(address));
    this.#random = random;
  }

  /** Undefined when all are down. */
  pick(): Remote | undefined {
    const active = this.all.filter((remote) => remote.isActive);
    const best = Math.min(...active.map(({ priority }) => priority));
    const candidates = active.filter(({ priority }) => priority === best);
    const weighted = candidates.filter(({ weight }) => weight > 0);
    const weightless = candidates.filter(({ weight }) => weight === 0);
    if (weighted.length === 0) return this.#roundRobin(weightless);
    if (weightless.length > 0 && this.#random.float() < zeroWeightProbability) return this.#roundRobin(weightless);
    return this.#byWeight(weighted);
  }

  #roundRobin(remotes: readonly Remote[]): Remote | undefined {
    return remotes.length === 0 ? undefined : remotes[this.#nextIndex++ % remotes.length];
  }

  #byWeight(remotes: readonly Remote[]): Remote | undefined {
    let left = this.#random.float() * remotes.reduce((sum, { weight }) => sum + weight, 0);
    return remotes.find(({ weight }) => (left -= weight) < 0) ?? remotes.at(-1);
  }
}
