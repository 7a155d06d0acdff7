/**
 * The end of a scale-down from two members to one. If the removed member exits before the last member durably knows that the
 * removal is committed, the last member waits for its vote forever, as in upstream etcd. The remedy is `--force-new-cluster`.
 */
import type { RecordingClient } from "../history/recorder.ts";
import type { Machine } from "../world/machine.ts";
import type { World } from "../world/world.ts";

const quorumTimeoutMs = 20_000;
const retryMs = 1_000;

interface LastMemberParts {
  readonly world: World;
  readonly logEvent: (line: string) => void;
  readonly recorderOf: (machine: Machine) => RecordingClient;
}

/** Resolves when the last member has committed an entry on its own, which also makes its commit index durable. */
export async function ensureQuorum({ world, logEvent, recorderOf }: LastMemberParts, last: Machine): Promise<void> {
  const deadlineMs = world.nowMs + quorumTimeoutMs;
  while (world.nowMs < deadlineMs) {
    const { kind } = await recorderOf(last).perform({ kind: "delete", key: "never-written" });
    if (kind === "ok") return;
    await world.sleep(retryMs);
  }
  // It has applied the removal, so it must elect itself once the faults end.
  if (last.member?.membership.voters().length === 1) return ensureQuorum({ world, logEvent, recorderOf }, last);
  logEvent(`[${world.nowMs.toFixed(1)}] operator: ${last.name} has no quorum and restarts with --force-new-cluster`);
  const { flags } = last;
  last.flags = [...flags, "--force-new-cluster"];
  last.kill();
  void last.boot();
  while (!last.isServing) await world.sleep(retryMs);
  last.flags = flags;
}
