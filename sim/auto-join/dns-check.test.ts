import { expect, test } from "vitest";
import type { Machine } from "../world/machine.ts";
import { Fleet } from "./fleet.ts";

const flags = ["--quorate-auto-join-dns-name=peers"];

function publish({ world }: Fleet, name: string, addresses: readonly string[]): void {
  world.internet.names.addresses.set(name, addresses);
}

async function expectWaiting(fleet: Fleet, machine: Machine, reason: RegExp): Promise<void> {
  await fleet.runFor(12_000);
  expect(fleet.problems).toEqual([]);
  expect(machine.isServing).toBe(false);
  expect(machine.log.lines().findLast((line) => line.includes("waiting to join a cluster"))).toMatch(reason);
}

async function expectOneCluster(fleet: Fleet): Promise<void> {
  await fleet.requireSettled();
  await fleet.runFor(1_000);
  expect(await fleet.finish()).toEqual([]);
  expect(fleet.acknowledged.size).toBe(1);
}

test("the only listed member loses its volume, and waits for unlisted members that dial late", async () => {
  const fleet = new Fleet({ seed: 1, size: 1, flags });
  const [m1] = fleet.machines;
  publish(fleet, "peers", [m1.host]);
  fleet.start(m1);
  await fleet.requireSettled();
  const unlisted = [fleet.addMachine(), fleet.addMachine()];
  publish(fleet, "peers", [m1.host, ...unlisted.map(({ host }) => host)]);
  fleet.start(...unlisted);
  await fleet.requireSettled();

  for (const { host } of unlisted) fleet.world.internet.cut(m1.host, host);
  fleet.wipe(m1);
  await expectWaiting(fleet, m1, /peers resolves to 10\.0\.0\.2, 10\.0\.0\.3, where a member/);
  fleet.world.internet.healAll();
  await expectOneCluster(fleet);
});

test("a failed lookup, or a response that is older than the member's address, is no evidence", async () => {
  const fleet = new Fleet({ seed: 1, size: 1, flags });
  const [m1] = fleet.machines;
  const url = "http://m1.peers:2380";
  m1.flags = [...m1.flags, `--initial-cluster=m1=${url}`, `--initial-advertise-peer-urls=${url}`];
  fleet.start(m1);
  await expectWaiting(fleet, m1, /lookup peers: no such host/);
  publish(fleet, "peers", ["10.0.0.9"]);
  await expectWaiting(fleet, m1, /lookup m1\.peers: no such host/);
  publish(fleet, "m1.peers", ["10.0.0.9"]);
  await expectWaiting(fleet, m1, /no address of peers leads to this member/);

  publish(fleet, "m1.peers", [m1.host, "fd00::1"]);
  publish(fleet, "peers", [m1.host, "fd00::1", "fd00::2"]);
  await expectWaiting(fleet, m1, /peers resolves to fd00::2, where/);
  publish(fleet, "peers", [m1.host, "fd00:0::1"]);
  await expectOneCluster(fleet);
});

test("one member that finds an unlisted address prevents the bootstrap", async () => {
  const fleet = new Fleet({ seed: 1, size: 3, flags });
  const [m1, , m3] = fleet.machines;
  const hosts = fleet.machines.map(({ host }) => host);
  m3.flags = [...m3.flags, "--quorate-auto-join-dns-name=other"];
  publish(fleet, "peers", hosts);
  publish(fleet, "other", [...hosts, "10.0.0.9"]);
  fleet.start(...fleet.machines);
  await expectWaiting(fleet, m1, /m3 has not agreed to a bootstrap/);
  publish(fleet, "other", hosts);
  await expectOneCluster(fleet);
});
