/**
 * Failures of quorate that the manual describes, by their signature. A seed fixes the load but not the timing, so a seed that shows
 * one of them may also pass.
 *
 * A seed that upstream does not serve needs no entry. Examples are 672559775, 337462307 and, on a busy machine, 1650.
 */
import { totalmem } from "node:os";
import { memoryBudget } from "../../src/server/contract/memory-budget.ts";
import type { Plan } from "./plan.ts";

/** What the logs, the sockets and the proxy show about the cause of failed calls. */
export interface Evidence {
  /** Who evicted clients and why, such as "proxy: memory". */
  readonly evictions: readonly string[];
  /** Set if the clients connected through HAProxy. */
  readonly haproxyVersion?: string | undefined;
  /** After the last call ended, a member's responses were still in the receive buffer of a socket. */
  readonly hasUnreadResponses?: boolean;
}

interface ExpectedFailure {
  readonly reason: string;
  /** Every failed call must match. */
  readonly call: RegExp;
  applies(plan: Plan, evidence: Evidence): boolean;
}

const expectedFailures: readonly ExpectedFailure[] = [
  {
    // Seeds 78587120, 791277537 and 129899778. HAProxy closes its connection to the member if trailers arrive while its buffers
    // are full, which also ends the bystanders' calls on that connection.
    // That happens with etcd too, but less often. Debian 12 has this version, and conda-forge has no HAProxy.
    reason: "HAProxy 2.6.12 lacks the fix of its issue 2388",
    call: /^(gets|lists|\w+'s \w+): .* = Internal desc = (unexpected EOF|server closed the stream without sending trailers)$/,
    applies: ({ burst }, { evictions, haproxyVersion }) =>
      haproxyVersion === "2.6.12" && ["gets", "lists"].includes(burst.kind) && evictions.length === 0,
  },
  {
    // Seed 857380825. HAProxy stops reading a connection while one stream's buffer is full. A request fills that of the client's
    // connection, and events fill that of the member's, so neither side's WINDOW_UPDATE is read. That happens with etcd too, but
    // less often. If the member caused a deadlock, HAProxy would have read everything.
    reason: "HAProxy 2.6.12 deadlocks on large requests and events of one client",
    call: /(: took more than 15s|context canceled|^watcher: closed or timed out before the last event)$/,
    applies: ({ burst }, { haproxyVersion, hasUnreadResponses }) =>
      haproxyVersion === "2.6.12" && burst.watchers > 0 && hasUnreadResponses === true,
  },
  {
    // Seed 92. A client reports the eviction of a partly sent response as an unexpected EOF.
    reason: "grpc-proxy evicts responses that exceed its client budget",
    call: /^(gets|lists): .* = (Internal desc = unexpected EOF$|Unavailable desc = .*the stream was evicted)/,
    applies: (plan, { evictions }) => evictions.join() === "proxy: memory" && exceedsProxyBudget(plan),
  },
];

/** Each member has its own proxy, and the connections are spread over them. */
function exceedsProxyBudget({ burst, members, limitMiB }: Plan): boolean {
  const responseBytes = burst.valueBytes * (burst.kind === "lists" ? burst.keys : 1);
  const share = Math.ceil(burst.connections / members) / burst.connections;
  const { clientBytes } = memoryBudget(limitMiB === undefined ? undefined : limitMiB * 2 ** 20, totalmem());
  return burst.callers * share * responseBytes > clientBytes;
}

/** @returns the reason of the entry that explains all of these failed calls. */
export function expectedReason(plan: Plan, failedCalls: readonly string[], evidence: Evidence): string | undefined {
  if (failedCalls.length === 0) return undefined;
  return expectedFailures.find(
    (entry) => entry.applies(plan, evidence) && failedCalls.every((message) => entry.call.test(message)),
  )?.reason;
}
