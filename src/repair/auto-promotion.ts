/**
 * `--quorate-auto-promote`: a learner requests its own promotion, as `etcdctl member promote` would, once it has stayed
 * caught up for ten seconds. It is caught up while it learns the leader's commit index within a second and has applied
 * it. Members are never removed automatically, because a partition is indistinguishable from a failure.
 */
import { AlarmType } from "../alarm/alarm-store.ts";
import { messageOf } from "../base/errors.ts";
import { HttpDialer } from "../http1/client.ts";
import { fetchWhole } from "../http1/fetch.ts";
import { type ClusterMember, formatId } from "../membership/member.ts";
import { fetchSpaceReport } from "../peer/space-handler.ts";
import { peerUrlOf } from "../peer/url-picker.ts";
import type { Logger } from "../platform/logger.ts";
import { peerDial } from "../server/cluster/peer-dial.ts";
import type { Member } from "../server/contract/member.ts";
import { readHttp } from "./cluster-health.ts";
import { caughtUpMs as usualCaughtUpMs } from "./learner-progress.ts";
import { commonQuota, quotaInMetrics, quotaObjection, quotaWarning } from "./promotion-quota.ts";

const pollMs = 1_000;
const quotaRetryMs = 10_000;
const timeoutMs = 3_000;
const metricsBytesMax = 4 << 20;

export interface PromotionOptions {
  readonly caughtUpMs?: number;
  /** The delay after the leader has rejected the promotion. */
  readonly retryMs?: number;
  /** Another way to request the promotion, tried after a rejection. */
  readonly fallback?: () => Promise<unknown>;
}

export function promoteWhenReady(member: Member, options: PromotionOptions = {}): void {
  const { caughtUpMs = usualCaughtUpMs, retryMs = 30_000, fallback } = options;
  const log = member.platform.log.withCaller("repair/auto-promotion.ts");
  const local = { "local-member-id": formatId(member.memberId) };
  const { clock } = member.platform;
  let sinceMs: number | undefined;
  let lastAppliedIndex = 0;
  const poll = async (): Promise<void> => {
    if (!isLearner(member)) return;
    const startedMs = clock.monotonic();
    // A learner that applies ahead must also have stored what it had applied at the previous poll.
    const isCaughtUp = (await reachesReadIndex(member)) && member.raft.durableIndex >= lastAppliedIndex;
    lastAppliedIndex = member.raft.appliedIndex;
    const now = clock.monotonic();
    if (!isCaughtUp || !member.integrity.isVerified || now - startedMs > pollMs) sinceMs = undefined;
    else sinceMs ??= startedMs;
    if (sinceMs === undefined || now - sinceMs < caughtUpMs) return member.lifecycle.after(pollMs, () => void poll());
    if (member.lifecycle.isStopping) return;
    const { limitBytes: quotaBytes, reserveBytes } = member.quota;
    const hasSpaceAlarm = member.alarms.isRaised(AlarmType.NoSpace);
    const space = { sizeBytes: member.backend.size, quotaBytes, reserveBytes, hasSpaceAlarm };
    const reason = await quotaObjection(space, () => quotaOfVoters(member));
    if (reason !== undefined) {
      const advice = "restart it with the voters' --quota-backend-bytes and --quorate-space-reserve-bytes";
      log.warn("not promoting this learner", { ...local, reason, advice });
      return member.lifecycle.after(quotaRetryMs, () => void poll());
    }
    try {
      await member.changes.promote(member.memberId, undefined).catch((error: unknown) => {
        if (fallback === undefined || member.lifecycle.isStopping) throw error;
        return fallback();
      });
      log.info("promoted this learner to a voting member", local);
      void warnOfLowerQuota(member, log);
    } catch (error) {
      if (member.lifecycle.isStopping) return;
      const advice =
        `run \`etcdctl member promote ${formatId(member.memberId)}\`; with authentication enabled this requires ` +
        "root, unless the leader also has --quorate-auto-promote";
      log.warn("failed to promote this learner", { ...local, error: messageOf(error), advice });
      member.lifecycle.after(retryMs, () => void poll());
    }
  };
  if (!isLearner(member)) return;
  log.info("this learner will request its promotion once it has caught up", {
    ...local,
    for: `${caughtUpMs / 1_000}s`,
  });
  void poll();
}

/** A lower quota that the database still fits may be intended, so it does not prevent the promotion. */
async function warnOfLowerQuota(member: Member, log: Logger): Promise<void> {
  const warning = quotaWarning(member.quota.limitBytes, await quotaOfVoters(member));
  if (warning !== undefined) log.warn("this member's quota limits the whole cluster", { reason: warning });
}

/** A quorate voter reports its write limit on the peer port. An upstream voter has its quota only on the client port. */
async function quotaOfVoters({ config, platform, membership, clusterId, quota }: Member): Promise<number | undefined> {
  const dialer = new HttpDialer({ platform, dialTimeoutMs: timeoutMs, dial: peerDial(config, platform) });
  const limits = { timeoutMs, bodyBytesMax: metricsBytesMax };
  const httpGet = async (url: string, path: string) =>
    fetchWhole(dialer, { method: "GET", base: peerUrlOf(url), path, fields: [] }, limits);
  const quotaOf = async (voter: ClusterMember): Promise<number | undefined> => {
    const requests = voter.peerUrls.map((url) =>
      fetchSpaceReport(dialer, { url, clusterId, method: "GET", timeoutMs }),
    );
    const report = await Promise.any(requests).catch(() => undefined);
    if (report === undefined) return readHttp({ httpGet }, voter, "/metrics", quotaInMetrics);
    // The quota with which this member would have the same write limit.
    return Math.floor((report.limit ?? Infinity) + quota.reserveBytes);
  };
  return commonQuota(await Promise.all(membership.voters().map(quotaOf)).finally(() => dialer.close()));
}

function isLearner({ membership, memberId }: Member): boolean {
  return membership.member(memberId)?.isLearner === true;
}

/** Runs a ReadIndex: true once this member has applied everything that was committed at the time of the call. */
function reachesReadIndex(member: Member): Promise<boolean> {
  return new Promise((resolve) => member.readIndex((error) => resolve(error === undefined)));
}
