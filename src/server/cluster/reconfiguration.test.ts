/**
 * The guard of a cluster's quorum, as a table. A row's members are letters, the first one is the member that is asked:
 *
 *     M, +   a voter that runs and has been reachable for long      o   one that runs and became reachable a moment ago
 *     -      a voter that has run and is down now                   ?   one that was added and never started
 *     l      a learner that is up to date                           z   a learner that is behind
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

/** Outcomes, as short as the columns. */
const reasons: Record<string, string> = {
  ok: "proposed",
  started: "notEnoughStartedMembers",
  unhealthy: "unhealthy",
  behind: "learnerNotReady",
  unknown: "memberNotFound",
};

/** The cluster of a row, asked at its first member. */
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
    leaderRequests: { send: ({ answerHere }) => answerHere() ?? Promise.reject(new EtcdError("noLeader")) },
    clock,
    log: createStderrLogger("warn", (line) => void warnings.push(JSON.parse(line))),
    requestTimeoutMs: 7_000,
    waitApplied: () => Promise.resolve(),
    propose: (change, callback) => {
      changes.push(change);
      callback(undefined, { kind: "confChange" });
    },
  });
  /** What became of a request: it went into the log, or why it did not. */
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

/** `add`, `learner`, `remove 2`, `promote 2`: the number is the place of a member in its row. */
function request({ member }: Cluster, text: string): Promise<unknown> {
  const [verb, place] = text.split(" ");
  if (verb === "remove") return member.remove(BigInt(place));
  if (verb === "promote") return member.promote(BigInt(place), undefined);
  return member.add(["http://127.0.0.1:2380"], verb === "learner");
}

/** Each row once with strict checks, and without. */
const table = `
  members   request     strict      not strict

  M         add         ok          ok          a group of one may always grow
  M         learner     ok          ok
  M?        add         started     ok          one of two has run, and three need two
  M?        learner     unhealthy   ok
  M+        add         ok          ok
  Mo        add         unhealthy   ok          reachable for less than five seconds
  M-        add         unhealthy   ok
  M-        learner     unhealthy   ok
  M++       add         ok          ok
  M+-       add         unhealthy   ok          the new one is down too at first: two of four
  M+o       add         unhealthy   ok
  M+-       learner     unhealthy   ok
  M+?       add         started     ok
  M+?       learner     unhealthy   ok
  M+++      add         ok          ok
  M++-      add         ok          ok          three of five
  M++?      add         ok          ok
  M++?      learner     ok          ok
  M+--      add         unhealthy   ok
  M++??     add         started     ok          three have run, and six need four
  M++??     learner     unhealthy   ok
  M+++-     add         ok          ok
  M++--     add         unhealthy   ok
  M++--     learner     unhealthy   ok
  Ml        add         ok          ok          learners do not count
  M+l       add         ok          ok
  M-l       add         unhealthy   ok

  M         remove 1    started     ok          nobody would be left
  M?        remove 1    started     ok
  M?        remove 2    ok          ok
  M+        remove 1    ok          ok
  M+        remove 2    ok          ok
  Mo        remove 2    unhealthy   ok
  M-        remove 1    unhealthy   ok
  M-        remove 2    ok          ok          who is down may go
  M++       remove 1    ok          ok
  M++       remove 2    ok          ok
  M+o       remove 2    unhealthy   ok
  M+-       remove 1    unhealthy   ok
  M+-       remove 2    unhealthy   ok
  M+-       remove 3    ok          ok
  M+?       remove 2    started     ok          one of two has run
  M+?       remove 3    ok          ok
  M+++      remove 2    ok          ok
  M++-      remove 2    ok          ok          two of three are left
  M++-      remove 4    ok          ok
  M++?      remove 2    ok          ok
  M++??     remove 2    started     ok
  M++??     remove 5    ok          ok
  M+++-     remove 2    ok          ok
  M++--     remove 2    unhealthy   ok
  M-l       remove 3    ok          ok          a learner may always go
  M-z       remove 3    ok          ok
  M+        remove 9    ok          ok          an unknown one is refused when the change is applied
  M?        remove 9    started     ok

  Ml        promote 2   ok          ok
  Mz        promote 2   behind      behind      never a matter of strictness
  Ml        promote 9   unknown     unknown
  M?l       promote 3   ok          ok          it counts as one that has run: two of three
  M-l       promote 3   ok          ok          who is down does not matter here
  M??l      promote 4   started     ok
  M+?l      promote 4   ok          ok
  M+??l     promote 5   ok          ok
  M???l     promote 5   started     ok
  M???z     promote 5   behind      behind      what is behind is said first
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
