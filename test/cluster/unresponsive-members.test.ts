/** `member replace` and `member scale-in` with members that do not respond. Complete members, in virtual time. */
import { afterEach, expect, test } from "vitest";
import { sleep } from "../../src/platform/sleep.ts";
import type { ClusterAccess } from "../../src/repair/cluster-health.ts";
import { replaceMember } from "../../src/repair/replace-member.ts";
import { scaleIn } from "../../src/repair/scale-in.ts";
import { VirtualFleet } from "../support/virtual-fleet.ts";

const names = ["m1", "m2", "m3"];
let fleet: VirtualFleet;
afterEach(() => fleet.close());

const clockOf = (name: string) => fleet.machine(name).platform!.clock;
const voters = () => fleet.machine("m1").running!.member.membership.voters().length;
const faults = {
  "refuses connections": () => fleet.kill("m3"),
  "is frozen": () => clockOf("m3").pause(),
  "drops packets": () => fleet.kill("m3", "powerFailed"),
};

async function startWith(fault: () => void): Promise<ClusterAccess> {
  fleet = await VirtualFleet.bootstrap(3);
  fault();
  await fleet.advance(6_000);
  return fleet.access(...names.toReversed());
}

function replace(access: ClusterAccess, onPlan = () => Promise.resolve()): Promise<void> {
  const replacement = { old: "m3", name: "m4", peerUrls: [fleet.machine("m4").peerUrl] };
  return fleet.run(replaceMember({ access, replacement, onPlan, print: () => undefined, isStartedByCaller: true }));
}

test.each(Object.entries(faults))("replace waits one timeout for a member that %s", async (_, fault) => {
  const access = await startWith(fault);
  const startMs = access.clock.monotonic();
  await replace(access);
  expect(Math.floor((access.clock.monotonic() - startMs) / access.timeoutMs)).toBe(1);
  expect(voters()).toBe(2);
});

test.each([
  { promptMs: 0, latencyMs: 0 },
  { promptMs: 5_000, latencyMs: 1_000 },
])("replace keeps a member that returns during the prompt: %o", async ({ promptMs, latencyMs }) => {
  const access = await startWith(faults["is frozen"]);
  const connect: ClusterAccess["connect"] = (urls) => sleep(access.clock, latencyMs).then(() => access.connect(urls));
  const prompt = (): Promise<void> => {
    clockOf("m3").resume();
    return sleep(access.clock, promptMs);
  };
  await expect(replace({ ...access, connect }, prompt)).rejects.toThrow("the cluster has changed");
  expect(voters()).toBe(3);
});

test("replace keeps a member that returns just before its removal", async () => {
  const access = await startWith(faults["is frozen"]);
  const prompt = async (): Promise<void> => void access.clock.setTimer(() => clockOf("m3").resume(), 800);
  await expect(replace(access, prompt)).rejects.toThrow("the cluster has changed");
  expect(voters()).toBe(3);
});

async function startStatefulSet(): Promise<ClusterAccess> {
  fleet = VirtualFleet.plan(3);
  const cluster = `--initial-cluster=${names.map((name, at) => `etcd-${at}=${fleet.machine(name).peerUrl}`).join()}`;
  await fleet.run(Promise.all(names.map((name, at) => fleet.restart(name, [`--name=etcd-${at}`, cluster]))));
  return fleet.access("m1");
}

async function scaleInDuringPause(paused: readonly string[], pauseMs: number): Promise<void> {
  const access = await startStatefulSet();
  for (const clock of paused.map(clockOf)) {
    clock.pause();
    access.clock.setTimer(() => clock.resume(), pauseMs);
  }
  const onPlan = () => Promise.resolve();
  await fleet.run(scaleIn({ access, replicas: 2, isDryRun: false, print: () => undefined, onPlan }));
}

test.each(["m1", "m2", "m2,m3"])("scale-in outlasts a pause of %s during its first inspection", async (paused) => {
  await scaleInDuringPause(paused.split(","), 15_000);
  expect(voters()).toBe(2);
});

test("scale-in changes nothing if a remaining member stays down", async () => {
  await expect(scaleInDuringPause(["m2"], 60_000)).rejects.toThrow("etcd-1 does not respond");
  expect(voters()).toBe(3);
});

test.each([
  { method: "MemberList", nth: 2, pauseMs: 12_000, timeoutMs: 2_000, error: "deadline exceeded" },
  { method: "Health", nth: 1, pauseMs: 3_000, timeoutMs: 2_000, error: "deadline exceeded" },
  { method: "MoveLeader", nth: 1, pauseMs: 12_000, timeoutMs: 10_000, error: "leader transfer took too long" },
])("scale-in outlasts a pause at $method request $nth", async ({ method, nth, pauseMs, timeoutMs, error }) => {
  const direct = await startStatefulSet();
  await fleet.advance(6_000);
  const members = names.map((name) => fleet.machine(name).running!.member);
  await fleet.run(members.find(({ memberId, raft }) => memberId === raft.leaderId)!.moveLeader(members[2].memberId));
  const errors: string[] = [];
  let count = 0;
  const connect: ClusterAccess["connect"] = async (urls) => {
    const client = await direct.connect(urls);
    const call = client.call.bind(client);
    client.call = (called, fields, options) => {
      if (called.path.endsWith(`/${method}`) && ++count === nth) {
        clockOf("m1").pause();
        direct.clock.setTimer(() => clockOf("m1").resume(), pauseMs);
      }
      const response = call(called, fields, options);
      response.catch((cause: unknown) => errors.push(String(cause)));
      return response;
    };
    return client;
  };
  const access = { ...direct, connect, timeoutMs };
  const onPlan = () => Promise.resolve();
  await fleet.run(scaleIn({ access, replicas: 2, isDryRun: false, print: () => undefined, onPlan }));
  expect(errors.join()).toContain(error);
  expect(voters()).toBe(2);
});
