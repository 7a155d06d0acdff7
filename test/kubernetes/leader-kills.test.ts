/**
 * The leader of five members with mutual TLS is killed and restarted repeatedly. Controller managers with the default
 * timing renew their leases every 2 s, and exit if a renewal takes 10 s.
 */
import { afterAll, beforeAll, expect, test } from "vitest";
import { removeFolder, type ServerProcess, temporaryFolder } from "../support/process.ts";
import { ApiServer } from "./api-server.ts";
import { controllerManagerLease, spawnControllerManager } from "./controller-manager.ts";
import { Counter } from "./counter.ts";
import { leases } from "./kinds.ts";
import { Members } from "./members.ts";
import { retryUntil } from "./retry-until.ts";
import { WatchChecker } from "./watch-checker.ts";

const memberCount = 5;
const kills = Number(process.env["QUORATE_LEADER_KILLS"] ?? 20);
/** Each controller manager has its own lease, so that more renewals coincide with an election. */
const leaseSuffixes = ["-1", "-2", "-3"];

const folder = temporaryFolder();
const [writing, reading] = [new AbortController(), new AbortController()];
const controllers: ServerProcess[] = [];
let members: Members;
let server: ApiServer;

beforeAll(async () => {
  members = await Members.start(folder, [], {}, memberCount);
  server = await ApiServer.start(folder, members);
  for (const suffix of leaseSuffixes) {
    const flags = ["--controllers=ttl-controller", `--leader-elect-resource-name=kube-controller-manager${suffix}`];
    controllers.push(spawnControllerManager(server.kubeconfig, flags));
    await retryUntil("the lease is acquired", () => readLease(suffix));
  }
});

afterAll(async () => {
  for (const each of [writing, reading]) each.abort();
  await Promise.all(controllers.map((controller) => controller.kill()));
  await server?.close();
  await members?.stop();
  removeFolder(folder);
});

test(`${kills} leader kills lose no controller lease`, async () => {
  expect(kills).toBeGreaterThan(0);
  const counter = new Counter(server.client, leases, "counter");
  const watchChecker = new WatchChecker(server.client, leases.path);
  void watchChecker.run(reading.signal);
  const writes = counter.run(writing.signal, 50);
  const acquired = await Promise.all(leaseSuffixes.map(readLease));

  for (let kill = 0; kill < kills; kill++) {
    const killed = await killLeader();
    await expectRenewals();
    await members.restart(killed);
  }
  await expectRenewals();

  expect(await Promise.all(leaseSuffixes.map(readLease))).toMatchObject(
    acquired.map(({ holderIdentity, acquireTime }) => ({
      holderIdentity,
      acquireTime,
      leaseDurationSeconds: 15,
      leaseTransitions: 0,
    })),
  );
  writing.abort();
  await writes;
  await retryUntil("the last write is seen", () => watchChecker.hasSeen(counter));
  expect(watchChecker.violations).toEqual([]);
  const errors = controllers.flatMap(({ lines }) => lines.filter((line) => /^E.* leaderelection\.go/.test(line)));
  console.log(
    `${counter.writes} writes, the slowest in ${Math.round(counter.slowestMs)} ms; ${errors.length} failed lease requests`,
  );
});

/** Waits until another member leads in a later term. @returns the index of the killed member. */
async function killLeader(): Promise<number> {
  const statusOf = (index: number) =>
    members.call<{ leader?: string; raftTerm: string }>(index, "maintenance/status", {});
  const index = await members.leader();
  const before = await statusOf(index);
  expect(before.leader).toBe(before.header.member_id);
  await members.kill(index);
  await expect(statusOf(index)).rejects.toThrow(/ECONNREFUSED|ECONNRESET|EPIPE|socket hang up/);
  await retryUntil("another member leads", async () => {
    const { leader, raftTerm } = await statusOf((index + 1) % memberCount);
    return leader !== undefined && leader !== before.leader && Number(raftTerm) > Number(before.raftTerm);
  });
  return index;
}

/** Each controller manager completes a renewal that it starts after this call. */
async function expectRenewals(): Promise<void> {
  const sinceMs = Date.now();
  const exited = () => controllers.filter(({ hasExited }) => hasExited);
  for (const suffix of leaseSuffixes) {
    await retryUntil(
      "the lease is renewed or lost",
      async () => exited().length > 0 || Date.parse(String((await readLease(suffix))["renewTime"])) > sinceMs,
    );
  }
  expect(
    exited().map(({ lines }) => lines.slice(-10)),
    "the last log lines of controller managers that exited",
  ).toEqual([]);
}

async function readLease(suffix: string): Promise<Readonly<Record<string, unknown>>> {
  return (await server.client.do("GET", controllerManagerLease + suffix)).spec ?? {};
}
