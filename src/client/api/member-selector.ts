/**
 * Connects to all members and selects the one that receives requests. The selection changes only when that member is unhealthy,
 * so concurrent requests share socket writes, and an unresponsive member affects the client once instead of on every third request.
 */
import type { GrpcClient } from "../../grpc/client.ts";
import type { Timer } from "../../platform/clock.ts";
import type { Link, LinkTarget } from "../link.ts";
import { type ConnectionOptions, EndpointLinks, type LinkObserver, rotated } from "./endpoint-links.ts";
import { Member, type MemberContext } from "./member.ts";
import type { ConnectionEvent } from "./types.ts";

/** While no member is healthy, a connection is replaced after twice its silence limit. That doubles up to this many times. */
const redialDoublingsMax = 3;

export interface SelectorOptions extends ConnectionOptions {
  readonly onConnection: ((event: ConnectionEvent) => void) | undefined;
}

export class MemberSelector {
  /** Why the last connection attempt failed. */
  lastConnectionError: string | undefined;
  hasConnected = false;
  readonly #options: SelectorOptions;
  readonly #context: MemberContext;
  readonly #endpoints: EndpointLinks[];
  /** The connected members, in the order in which they connected. */
  readonly #members = new Map<Link, Member>();
  readonly #waiters = new Set<() => void>();
  #current: Member | undefined;
  /** Connections replaced since the last successful probe. */
  #redials = 0;

  constructor(options: SelectorOptions, credentials: Pick<MemberContext, "metadata" | "tokenStalled">) {
    this.#options = options;
    this.#context = {
      clock: options.clock,
      ...credentials,
      late: () => {
        this.check();
        this.#resolve();
      },
      probed: (member, failingMs) => this.#probed(member, failingMs),
      hasHealthyMember: () => this.current?.isHealthy === true,
    };
    const observer: LinkObserver = {
      ready: (...details) => this.#connected(...details),
      failed: (target, reason) => {
        this.lastConnectionError = reason;
        this.#report("failed", target, reason);
      },
      lost: (link, target, reason) => this.#disconnected(link, target, reason),
    };
    const endpoints = rotated(options.endpoints, options.random.float());
    this.#endpoints = endpoints.map((endpoint) => new EndpointLinks(options, endpoint, observer));
  }

  /** Undefined while no member is connected. */
  get current(): Member | undefined {
    if (this.#current?.isHealthy !== true || !this.#current.connection.usable) this.#select();
    return this.#current;
  }

  /** Probes all members. For a call that is late, or that was given up without a response. */
  check(): void {
    for (const member of this.#members.values()) member.check();
  }

  /** Selects another member if one is healthy. For a call that `member` could not serve. */
  avoid(member: Member): void {
    member.isHealthy = false;
    if (member === this.#current) this.#select();
    this.check();
  }

  /** Calls back once when a member connects, and never after `close`. */
  whenConnected(callback: () => void): Timer {
    this.#waiters.add(callback);
    return { cancel: () => void this.#waiters.delete(callback) };
  }

  close(): void {
    this.#waiters.clear();
    for (const member of this.#members.values()) member.close();
    this.#members.clear();
    this.#current = undefined;
    for (const endpoint of this.#endpoints) endpoint.close();
  }

  #probed(member: Member, failingMs: number | undefined): void {
    if (failingMs === undefined) {
      this.#redials = 0;
      return;
    }
    if (this.current?.isHealthy === true) return;
    this.#resolve();
    // Behind a load balancer, a new connection may reach a member that has a quorum.
    if (failingMs < 2 * member.silenceMs * 2 ** Math.min(this.#redials, redialDoublingsMax)) return;
    this.#redials++;
    member.replace("the member cannot serve requests");
  }

  #resolve(): void {
    for (const endpoint of this.#endpoints) endpoint.resolve();
  }

  /** Prefers a healthy member, and then the one that responded last. */
  #select(): void {
    let best: Member | undefined;
    for (const member of this.#members.values()) {
      if (member.connection.usable && (best === undefined || isBetter(member, best))) best = member;
    }
    this.#current = best;
  }

  #connected(link: Link, target: LinkTarget, connection: GrpcClient, setupMs: number): void {
    const replace = (reason: string): void => link.replace(reason);
    const member = new Member(this.#context, { connection, setupMs, replace });
    this.#members.set(link, member);
    this.#current ??= member;
    this.hasConnected = true;
    this.#report("connected", target);
    const waiters = [...this.#waiters];
    this.#waiters.clear();
    for (const waiter of waiters) waiter();
  }

  #disconnected(link: Link, target: LinkTarget, reason: string): void {
    const member = this.#members.get(link);
    this.#members.delete(link);
    if (member === this.#current) {
      this.#current = undefined;
      this.check();
    }
    member?.close();
    this.#report("disconnected", target, reason);
  }

  #report(type: ConnectionEvent["type"], { endpoint, ip }: LinkTarget, reason?: string): void {
    const { onConnection } = this.#options;
    if (onConnection === undefined) return;
    const event = { type, endpoint: endpoint.text, address: ip, reason, connections: this.#members.size };
    // The listener may throw or close the client, so it runs after this change is complete.
    void Promise.resolve(event).then(onConnection);
  }
}

function isBetter(member: Member, other: Member): boolean {
  if (member.isHealthy !== other.isHealthy) return member.isHealthy;
  return member.connection.lastReceivedMs > other.connection.lastReceivedMs;
}
