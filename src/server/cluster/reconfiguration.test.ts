/**
 * A table test of the strict reconfiguration check. Each member is one letter, and the first member receives the request:
 *
 *     M, +   a voter that has been connected for a long time        o   a voter that connected less than 5 s ago
 *     -      a voter that has started and is now down               ?   a voter that was added and never started
 *     l      a learner that is up to date                           z   a lagging learner
 *
 * Source of the rules: etcd server/etcdserver/server.go (`mayAddMember`, `mayRemoveMember`, `mayPromoteMember`).
 */
import { expect, test } from "vitest";
import type { ClusterMember } from "../../membership/member.ts";
import { MemberTable } from "../../membership/member-table.ts";
import { EtcdError } from "../../wire/errors.ts";
import type { ConfChange } from "../../wire/raft/types.ts";
import { createStderrLogger } from "../../platform/node/stderr-logger.ts";
import { ManualClock } from "../../../test/support/manual-clock.ts";
import { Reconfiguration } from "./reconfiguration.ts";

const nowMs = 100_000;
const leaderMatch = 1_000;

/** Maps the table's abbreviations to outcomes. */
const reasons: Record<string, string> = {
  ok: "proposed",
  started: "notEnoughStartedMembers",
  unhealthy: "unhealthy",
  lagging: "learnerNotReady",
  unknown: "memberNotFound",
};

/** Builds the cluster of a table row, as seen by its first member. */
function clusterOf(letters: string, { strict = true, isLeader = true } = {}) {
  const ids = Array.from(letters, (_, at) => BigInt(at + 1));
  const letterOf = (id: bigint): string => letters[Number(id) - 1] ?? "";
  const members = ids.map((id): ClusterMember => ({
    id,
    peerUrls: [`http://127.0.0.1:${id}`],
    isLearner: "lz".includes(letterOf(id)),
    name: letterOf(id) === "?" ? "" : `m${id}`,
    clientUrls: [],
  }));
  const membership = new MemberTable(members);
  const activeSince = (id: bigint): number | undefined => {
    if (id === 1n || "-?".includes(letterOf(id))) return undefined;
    return letterOf(id) === "o" ? nowMs - 4_999 : nowMs - 5_001;
  };
  const matchOf = (id: bigint): number => leaderMatch * (letterOf(id) === "z" ? 0.89 : 0.9);
  const clock = new ManualClock();
  clock.advance(nowMs);
  const changes: Omit<ConfChange, "id">[] = [];
  const warnings: unknown[] = [];
  const member = new Reconfiguration({
    memberId: 1n,
    clusterId: 0xc1n,
    strict,
    node: {
      id: 1n,
      isLeader,
      committed: 0,
      status: () => ({
        progress: new Map(ids.map((id) => [id, { match: id === 1n ? leaderMatch : matchOf(id) }])),
      }),
    },
    membership: {
      member: (id) => membership.get(id),
      members: () => members,
      voters: () => membership.voters(),
      maxLearners: 1,
    },
    peers: {
      activeSince,
      countConnectedSince: (among, sinceMs) =>
        among.filter(({ id }) => id === 1n || (activeSince(id) ?? Infinity) < sinceMs).length,
    },
    client: { promoteMember: () => Promise.reject(new EtcdError("noLeader")) },
    leaderRequests: { send: ({ serveLocally }) => serveLocally() ?? Promise.reject(new EtcdError("noLeader")) },
    clock,
    log: createStderrLogger("warn", (line) => void warnings.push(JSON.parse(line))),
    requestTimeoutMs: 7_000,
    waitApplied: () => Promise.resolve(),
    propose: (change, callback) => {
      changes.push(change);
      callback(undefined, { kind: "confChange" });
    },
  });
  /** Returns "proposed", or the reason for which the request was rejected. */
  const outcome = async (request: Promise<unknown>): Promise<string> => {
    try {
      await request;
    } catch (error) {
      expect(changes).toEqual([]);
      return (error as EtcdError).reason;
    }
    expect(changes).toHaveLength(1);
    return "proposed";
  };
  return { member, changes, warnings, outcome };
}

type Cluster = ReturnType<typeof clusterOf>;

/** Sends `add`, `learner`, `remove 2` or `promote 2`. The number is the member's position in its row. */
function request({ member }: Cluster, text: string): Promise<unknown> {
  const [verb, position] = text.split(" ");
  if (verb === "remove") return member.remove(BigInt(position));
  if (verb === "promote") return member.promote(BigInt(position), undefined);
  return member.add(["http://127.0.0.1:2380"], verb === "learner");
}

/** Each row runs with and without `--strict-reconfig-check`. */
const table = `
  members   request     strict      not strict

  M         add         ok          ok          a one-member cluster may always grow
  M         learner     ok          ok
  M?        add         started     ok          one of two has started, and the quorum of three is two
  M?        learner     unhealthy   ok
  M+        add         ok          ok
  Mo        add         unhealthy   ok          reachable for less than five seconds
  M-        add         unhealthy   ok
  M-        learner     unhealthy   ok
  M++       add         ok          ok
  M+-       add         unhealthy   ok          the new member counts as down: two of four
  M+o       add         unhealthy   ok
  M+-       learner     unhealthy   ok
  M+?       add         started     ok
  M+?       learner     unhealthy   ok
  M+++      add         ok          ok
  M++-      add         ok          ok          three of five
  M++?      add         ok          ok
  M++?      learner     ok          ok
  M+--      add         unhealthy   ok
  M++??     add         started     ok          three have started, and the quorum of six is four
  M++??     learner     unhealthy   ok
  M+++-     add         ok          ok
  M++--     add         unhealthy   ok
  M++--     learner     unhealthy   ok
  Ml        add         ok          ok          learners do not count
  M+l       add         ok          ok
  M-l       add         unhealthy   ok

  M         remove 1    started     ok          no voter would remain
  M?        remove 1    started     ok
  M?        remove 2    ok          ok
  M+        remove 1    ok          ok
  M+        remove 2    ok          ok
  Mo        remove 2    unhealthy   ok
  M-        remove 1    unhealthy   ok
  M-        remove 2    ok          ok          a member that is down may be removed
  M++       remove 1    ok          ok
  M++       remove 2    ok          ok
  M+o       remove 2    unhealthy   ok
  M+-       remove 1    unhealthy   ok
  M+-       remove 2    unhealthy   ok
  M+-       remove 3    ok          ok
  M+?       remove 2    started     ok          one of two has started
  M+?       remove 3    ok          ok
  M+++      remove 2    ok          ok
  M++-      remove 2    ok          ok          two of three are left
  M++-      remove 4    ok          ok
  M++?      remove 2    ok          ok
  M++??     remove 2    started     ok
  M++??     remove 5    ok          ok
  M+++-     remove 2    ok          ok
  M++--     remove 2    unhealthy   ok
  M-l       remove 3    ok          ok          a learner may always be removed
  M-z       remove 3    ok          ok
  M+        remove 9    ok          ok          an unknown member is rejected when the change is applied
  M?        remove 9    started     ok

  Ml        promote 2   ok          ok
  Mz        promote 2   lagging     lagging      checked even without strict checks
  Ml        promote 9   unknown     unknown
  M?l       promote 3   ok          ok          the learner counts as started: two of three
  M-l       promote 3   ok          ok          connectivity is not checked here
  M??l      promote 4   started     ok
  M+?l      promote 4   ok          ok
  M+??l     promote 5   ok          ok
  M???l     promote 5   started     ok
  M???z     promote 5   lagging     lagging      the lag is reported first
`;

const rows = table
  .split("\n")
  .slice(2)
  .filter((line) => line.trim() !== "")
  .map((line) => line.trim().split(/ {2,}/));

test.each(rows)("%s: %s is %s when strict, else %s", async (members, text, strict, lenient) => {
  const guarded = clusterOf(members);
  expect(await guarded.outcome(request(guarded, text))).toBe(reasons[strict]);
  const open = clusterOf(members, { strict: false });
  expect(await open.outcome(request(open, text))).toBe(reasons[lenient]);
});

test.each([
  ["M++??", "add", 3, 4],
  ["M+?", "remove 2", 1, 2],
  ["M??l", "promote 4", 2, 3],
])(
  "%s: the server log reports that after %s there would be %i started of a quorum of %i",
  async (members, text, started, quorum) => {
    const cluster = clusterOf(members);
    await cluster.outcome(request(cluster, text));
    expect(cluster.warnings[0]).toMatchObject({
      msg: `rejecting member ${text.split(" ")[0]}; started member will be less than quorum`,
      "number-of-started-member": started,
      quorum,
      "cluster-id": "c1",
      "local-member-id": "1",
    });
  },
);
