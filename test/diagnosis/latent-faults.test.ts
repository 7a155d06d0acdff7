/** Faults that no client notices yet, on members in virtual time. Doctor reports each until it is repaired. */
import { afterAll, beforeAll, expect, test } from "vitest";
import { Metrics } from "../../src/base/metrics-reader.ts";
import { NetworkError } from "../../src/platform/network.ts";
import { checkConflicts, remedyFor } from "../../src/tools/diagnosis/checks/corrupt-members.ts";
import { type Draft, finish, moveLeaderSteps } from "../../src/tools/diagnosis/checks/remedies.ts";
import { diagnose } from "../../src/tools/diagnosis/diagnose.ts";
import { Inspector } from "../../src/tools/diagnosis/inspector.ts";
import type { Observation, ObservedMember } from "../../src/tools/diagnosis/observation.ts";
import type { Finding } from "../../src/tools/diagnosis/types.ts";
import { DescribeResponse } from "../../src/wire/gen/quoratepb/host.ts";
import { memberOf, withoutCpuStarvation } from "../support/lost-volumes.ts";
import { put } from "../support/member.ts";
import { VirtualFleet } from "../support/virtual-fleet.ts";
import { expectUsableSteps } from "./support.ts";

const names = ["m1", "m2", "m3"];
let fleet: VirtualFleet;
let leader: string;
let followers: string[];

beforeAll(async () => {
  fleet = await VirtualFleet.bootstrap(3, ["--wal-dir=/wal"]);
  await fleet.advance(11_000);
  leader = names.find((name) => memberOf(fleet, name).raft.isLeader)!;
  followers = names.filter((name) => name !== leader);
});

afterAll(() => fleet.close());

function observe(): Promise<Observation> {
  const access = fleet.access(leader);
  const inspector = new Inspector({
    ...access,
    connect: (endpoint) => access.connect([endpoint]),
    logIn: () => Promise.resolve(undefined),
    httpGet: () => Promise.reject(new NetworkError("ETIMEDOUT", "timeout")),
    serverCertificate: () => Promise.resolve(undefined),
  });
  return fleet.run(inspector.observe({ windowSeconds: 1 })).finally(() => inspector.close());
}

function problemsOf(observation: Observation): Finding[] {
  const problems = withoutCpuStarvation(diagnose(observation).findings).filter(({ severity }) => severity !== "info");
  problems.forEach(expectUsableSteps);
  return problems;
}

/** A write must succeed first. */
async function problemsAfter(ms: number): Promise<Finding[]> {
  await fleet.run(put(memberOf(fleet, leader), "key", "value"));
  await fleet.advance(ms);
  return problemsOf(await observe());
}

test("a setting that a member does not report is no difference, and a learner's is no warning", async () => {
  const observation = await observe();
  const hostWith = (value: string) => DescribeResponse.fromPartial({ compared: [{ name: "max-txn-ops", value }] });
  const severitiesWith = (changes: Partial<ObservedMember>): string[] => {
    const members = observation.members.map((member, at) => ({
      ...member,
      host: hostWith("500"),
      ...(at === 0 && changes),
    }));
    return diagnose({ ...observation, members }).findings.flatMap(({ check, severity }) =>
      check === "settings" ? [severity] : [],
    );
  };
  expect(severitiesWith({ host: hostWith("128") })).toEqual(["warning"]);
  expect(severitiesWith({ host: hostWith("128"), isLearner: true })).toEqual(["info"]);
  expect(severitiesWith({ host: DescribeResponse.fromPartial({}) })).toEqual([]);
  expect(severitiesWith({ host: undefined, health: undefined, access: "unsupported" })).toEqual([]);
});

test.each([
  [1e9, 0, [{ severity: "critical", summary: expect.stringMatching(/^The WAL volume of m1/) }]],
  [1e9, 200e6, [{ severity: "warning", summary: expect.stringMatching(/^The WAL volume of m1/) }]],
  [200e6, 200e6, [{ summary: expect.stringMatching(/^The volume of m1/) }]],
  [1e9, 300e6, []],
])("%d bytes free for the data and %d for the WAL", async (data, wal, expected) => {
  const { disk } = fleet.machine("m1").platform!;
  disk.volume = (path?: string) => Promise.resolve({ freeBytes: path === "/wal" ? wal : data, totalBytes: 2e9 });
  expect(await problemsAfter(6_000)).toMatchObject(expected);
});

test("a database commit that hangs", async () => {
  const { disk } = fleet.machine(followers[0]).platform!;
  await fleet.run(put(memberOf(fleet, leader), "key", "value"));
  await fleet.advance(5);
  // The WAL is durable, and the commit has not started.
  disk.times.isSyncStalled = true;
  await fleet.advance(200);
  disk.times.isSyncStalled = false;
  const finding = { check: "slow-commit", members: [followers[0]] };
  expect(await problemsAfter(6_000)).toMatchObject([{ ...finding, severity: "warning" }]);
  expect(await problemsAfter(25_000)).toMatchObject([{ ...finding, severity: "critical" }]);
  disk.resumeSyncs();
  expect(await problemsAfter(1_000)).toEqual([]);
});

test("a broken link between the followers, but not a member that is down or restarts", async () => {
  const [one, other] = followers.map((name) => fleet.machine(name).host);
  const expected = [{ check: "broken-link", members: followers }];
  fleet.internet.cut(one, other);
  expect(await problemsAfter(15_000)).toMatchObject(expected);
  const observation = await observe();
  const withoutStatistics = observation.members.map((member) => ({ ...member, health: undefined }));
  expect(problemsOf({ ...observation, members: withoutStatistics })).toMatchObject(expected);

  fleet.kill(followers[0]);
  expect((await problemsAfter(6_000)).map(({ check }) => check)).toEqual(["quorum", "unreachable-member"]);
  await fleet.run(fleet.restart(followers[0]));
  expect(await problemsAfter(15_000), "never connected since the restart").toMatchObject(expected);

  fleet.internet.heal(one, other);
  expect(await problemsAfter(15_000)).toEqual([]);
  fleet.kill(followers[1]);
  await fleet.run(fleet.restart(followers[1]));
  expect(await problemsAfter(0)).toEqual([]);
});

test.each(["slow-commit", "broken-link", "inconsistent-data", "different-history", "second-cluster"] as const)(
  "leadership is not transferred to a member with the finding %s",
  async (check) => {
    const observation = await observe();
    const member = observation.members.find(({ name }) => name === leader)!;
    const steps = moveLeaderSteps(member, observation, [member]);
    const slow: Draft = {
      check: "slow-disk",
      severity: "warning",
      summary: "",
      members: [leader],
      evidence: [],
      advice: "",
      steps,
    };
    expect(finish([slow], observation)[0].commands).toEqual([expect.stringContaining("move-leader")]);
    expect(finish([slow, { ...slow, check, members: followers, steps: [] }], observation)[0].commands).toEqual([]);
  },
);

test.each(["the leader", "a follower", "the other follower", "no member"])(
  "while CORRUPT names %s, only a comparison of the data justifies a leadership transfer",
  async (named) => {
    const healthy = await observe();
    const idOf = (name: string): string => healthy.members.find((member) => member.name === name)!.id;
    const name = { "the leader": leader, "a follower": followers[0], "the other follower": followers[1] }[named];
    const alarm = name === undefined ? "alarm:CORRUPT" : `memberID:${BigInt(`0x${idOf(name)}`)} alarm:CORRUPT`;
    const rejection = new Metrics(
      `quorate_server_snapshot_conflict{From="${idOf(leader)}",verified="true"} 1\nquorate_network_snapshot_backoff_seconds 5\n`,
    );
    const hashes = names.map((name) => ({ id: idOf(name), name, revision: 1, hash: Number(name === leader) }));
    const transfersWith = (errors: string[]): Record<string, boolean> => {
      const members = healthy.members.map((member) => ({
        ...member,
        status: { ...member.status!, errors },
        metrics: member.name === followers[0] ? rejection : member.metrics,
      }));
      const observation = { ...healthy, members };
      const slow = members.find(({ name }) => name === leader)!;
      const hasTransfer = (steps: Draft["steps"]): boolean =>
        steps.some(({ commands }) => commands.join().includes("move-leader"));
      return {
        slowLeader: hasTransfer(moveLeaderSteps(slow, observation, [slow])),
        rejectedSnapshot: hasTransfer(checkConflicts(observation, true)[0].steps),
        outvotedLeader: hasTransfer(remedyFor(hashes, observation).steps),
      };
    };
    expect(transfersWith([])).toEqual({ slowLeader: true, rejectedSnapshot: true, outvotedLeader: true });
    expect(transfersWith([alarm])).toEqual({ slowLeader: false, rejectedSnapshot: false, outvotedLeader: true });
  },
);
