/**
 * `--quorate-auto-promote`: a learner requests its own promotion, as `etcdctl member promote` would, once it has stayed
 * caught up for ten seconds. It is caught up while it learns the leader's commit index within a second and has applied
 * it. Members are never removed automatically, because a partition is indistinguishable from a failure.
 */
import { messageOf } from "../base/errors.ts";
import { formatId } from "../membership/member.ts";
import type { Member } from "../server/contract/member.ts";
import { caughtUpMs } from "./learner-progress.ts";

const lookMs = 1_000;
/** After a refusal; the leader has the last word. */
const refusedMs = 30_000;

export function promoteWhenReady(member: Member): void {
  const log = member.platform.log.withCaller("repair/auto-promotion.ts");
  const local = { "local-member-id": formatId(member.memberId) };
  const { clock } = member.platform;
  let sinceMs: number | undefined;
  const look = async (): Promise<void> => {
    if (!isLearner(member)) return;
    const startedMs = clock.monotonic();
    const isWithLeader = await hasAll(member);
    const now = clock.monotonic();
    if (!isWithLeader || !member.integrity.isVerified || now - startedMs > lookMs) sinceMs = undefined;
    else sinceMs ??= startedMs;
    if (sinceMs === undefined || now - sinceMs < caughtUpMs) return member.lifecycle.after(lookMs, () => void look());
    try {
      await member.changes.promote(member.memberId, undefined);
      log.info("promoted this learner to a voting member", local);
    } catch (error) {
      if (member.lifecycle.isStopping) return;
      const advice =
        `run \`etcdctl member promote ${formatId(member.memberId)}\`; with authentication enabled this requires ` +
        "root, unless the leader also has --quorate-auto-promote";
      log.warn("the leader does not promote this learner", { ...local, error: messageOf(error), advice });
      member.lifecycle.after(refusedMs, () => void look());
    }
  };
  if (!isLearner(member)) return;
  log.info("this learner will request its promotion once it has caught up", {
    ...local,
    for: `${caughtUpMs / 1_000}s`,
  });
  void look();
}

function isLearner({ membership, memberId }: Member): boolean {
  return membership.member(memberId)?.isLearner === true;
}

/** Whether everything is applied here that was committed when it was asked. */
function hasAll(member: Member): Promise<boolean> {
  return new Promise((resolve) => member.readIndex((error) => resolve(error === undefined)));
}
