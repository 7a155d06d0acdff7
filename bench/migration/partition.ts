/** Partitions the leader from its peers. The API servers still reach it. */
import assert from "node:assert/strict";
import { setTimeout } from "node:timers/promises";
import { type Cluster, votersExcept } from "./cluster.ts";
import type { Cut } from "./delay-line.ts";
import type { Network } from "./network.ts";

/** Longer than the controller manager's lease. */
const partitionMs = 20_000;

/** @param kind - with `one way`, the leader's messages arrive but it receives none. */
export async function partitionLeader(
  cluster: Cluster,
  network: Network,
  kind: "both ways" | "one way",
): Promise<void> {
  const { host: leader } = await cluster.leader();
  const peers = votersExcept(leader);
  const [leaderId, peerId] = [await cluster.idOf(leader), await cluster.idOf(peers[0])];
  const cutsOf = (peer: number): Cut[] =>
    kind === "one way"
      ? [{ from: peer, to: leader, drops: "data" }]
      : [
          { from: peer, to: leader, drops: "all" },
          { from: leader, to: peer, drops: "all" },
        ];
  const trafficAfter = async (delayMs: number) => {
    await setTimeout(delayMs);
    return {
      inbound: await cluster.receivedBytes(leader, peerId),
      outbound: await cluster.receivedBytes(peers[0], leaderId),
    };
  };
  cluster.log(`partition m${leader}`);
  await network.setCuts(peers.flatMap(cutsOf));
  const [early, late] = await Promise.all([
    trafficAfter(partitionMs * 0.4),
    trafficAfter(partitionMs * 0.9),
    setTimeout(partitionMs),
  ]);
  await network.setCuts([]);
  cluster.log(`healed; bytes of Raft messages: ${JSON.stringify({ early, late })}`);
  assert.deepEqual(
    { inbound: late.inbound > early.inbound, outbound: late.outbound > early.outbound },
    { inbound: false, outbound: kind === "one way" },
    `the members' traffic contradicts a partition ${kind}`,
  );
  await cluster.waitUntilHealthy(peers[0]);
}
