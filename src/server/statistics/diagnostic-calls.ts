/**
 * Decides which calls the load statistics omit, so that the console, `top` and `doctor` do not measure themselves.
 * Any client can send their header. Therefore only their methods qualify, and only within an allowance for the whole member.
 */
import type { HandledCall } from "../../grpc/calls.ts";
import type { Clock } from "../../platform/clock.ts";
import { diagnosticHeader, kubernetesCompactionKey, probeKey } from "../../wire/diagnostic-header.ts";
import type { RangeRequest } from "../../wire/hot/types.ts";

/** The unit of cost is a kilobyte transferred, or a millisecond of a scan. */
const allowancePerSecond = 100;
const allowanceMax = 5_000;
const callCost = 5;

const status = "/etcdserverpb.Maintenance/Status";
const memberList = "/etcdserverpb.Cluster/MemberList";
const range = "/etcdserverpb.KV/Range";
const hashKv = "/etcdserverpb.Maintenance/HashKV";
const spaceUsage = "/quoratepb.Space/Usage";
const ownServices = new Set(["quoratepb.Statistics", "quoratepb.Space", "quoratepb.Host"]);
const countedKeys = [Buffer.from(probeKey), Buffer.from(kubernetesCompactionKey)];

/** True for any call that the diagnosis library does not poll with. */
function isOrdinary({ method, request }: HandledCall): boolean {
  const { path, service } = method;
  if (path !== range) return path !== status && path !== memberList && path !== hashKv && !ownServices.has(service);
  const read = request as RangeRequest | undefined;
  return read?.countOnly !== true || read.rangeEnd.length > 0 || !countedKeys.some((key) => key.equals(read.key));
}

export class DiagnosticCalls {
  readonly #clock: Pick<Clock, "monotonic">;
  #allowance = allowanceMax;
  #refilledMs: number;

  constructor(clock: Pick<Clock, "monotonic">) {
    this.#clock = clock;
    this.#refilledMs = clock.monotonic();
  }

  /** Call it once for each settled call. */
  omits(call: HandledCall, tookMs: number): boolean {
    if (isOrdinary(call)) return false;
    const { path, service } = call.method;
    if (!ownServices.has(service) && call.metadata(diagnosticHeader) === undefined) return false;
    const nowMs = this.#clock.monotonic();
    const refill = ((nowMs - this.#refilledMs) / 1000) * allowancePerSecond;
    this.#allowance = Math.min(allowanceMax, this.#allowance + refill);
    this.#refilledMs = nowMs;
    const scanMs = path === hashKv || path === spaceUsage ? tookMs : 0;
    const cost = callCost + scanMs + (call.totalReceivedBytes + call.totalSentBytes) / 1000;
    if (cost > this.#allowance) return false;
    this.#allowance -= cost;
    return true;
  }
}
