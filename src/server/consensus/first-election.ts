/**
 * Advances the election timer at startup once peers are connected, so that the first election does not wait a full
 * election timeout. An existing leader still has time to send a heartbeat. Source: etcd server/etcdserver/server.go,
 * `adjustTicks`.
 */
import type { Clock } from "../../platform/clock.ts";
import type { RawNode } from "../../raft/raw-node.ts";
import { NONE } from "../../wire/raft/types.ts";
import { electionTicksOf, type MemberConfig } from "../contract/config.ts";
import type { MemberLifecycle } from "../contract/lifecycle.ts";

const CHECK_INTERVAL_MS = 50;
/** After this many checks the regular election timeout has normally expired. */
const CHECKS_MAX = 100;
/** Ticks left on the timer, in which an existing leader can send a heartbeat. */
const TICKS_LEFT = 2;

export interface FirstElectionParts {
  readonly config: MemberConfig;
  readonly clock: Clock;
  readonly node: RawNode;
  readonly peers: { readonly activeCount: number };
  readonly lifecycle: MemberLifecycle;
}

export function advanceFirstElection(parts: FirstElectionParts): void {
  const { config, clock, node, peers, lifecycle } = parts;
  if (!config.initialElectionTickAdvance) return;
  let checks = 0;
  const check = (): void => {
    if (lifecycle.isStopping || node.lead !== NONE || ++checks > CHECKS_MAX) return;
    if (peers.activeCount <= 1) {
      clock.setTimer(check, CHECK_INTERVAL_MS);
      return;
    }
    const electionTicks = electionTicksOf(config);
    for (let tick = 0; tick < electionTicks - TICKS_LEFT; tick++) node.tick();
  };
  clock.setTimer(check, CHECK_INTERVAL_MS);
}
