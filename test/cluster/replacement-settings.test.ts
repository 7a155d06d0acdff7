/** A new member gets the cluster's settings, and is promoted only with enough quota. Complete members, in virtual time. */
import { execFileSync } from "node:child_process";
import { afterEach, expect, test, vi } from "vitest";
import { readStartFlags } from "../../src/cli/quorate/member/start-flags.ts";
import { replaceMember } from "../../src/repair/replace-member.ts";
import { put } from "../support/member.ts";
import { VirtualFleet } from "../support/virtual-fleet.ts";

const join = "--join=http://10.0.0.1:2380";
const smallQuota = "--quota-backend-bytes=300000";
let fleet: VirtualFleet;
afterEach(() => fleet.close());

const first = () => fleet.machine("m1").running!.member;
const voters = () => first().membership.voters().length;

/** Writes 400 kB, and then m3 loses its disk. */
async function start(...flags: string[]): Promise<void> {
  fleet = await VirtualFleet.bootstrap(3, flags);
  await fleet.run(put(first(), "a", "x".repeat(200_000)).then(() => put(first(), "b", "x".repeat(200_000))));
  await fleet.advance(1_000);
  fleet.wipe("m3");
  await fleet.advance(5_000);
}

/** @returns the output, including any error. */
async function replace(old = "m3", waitTimeoutMs = 15_000): Promise<string> {
  const lines: string[] = [];
  const access = fleet.access("m1");
  const job = replaceMember({
    access,
    replacement: { old, name: "m4", peerUrls: [fleet.machine("m4").peerUrl] },
    readStartFlags: (members) => readStartFlags(access, members),
    print: (line) => void lines.push(line),
    waitTimeoutMs,
  });
  await fleet.run(job).catch((error: unknown) => lines.push(String(error)));
  return lines.join("\n");
}

function printedFlags(output: string): string[] {
  const script = `printf '%s\\n' ${/^ {2}etcd (.*)/m.exec(output)![1]}`;
  return execFileSync("sh", ["-c", script], { encoding: "utf8" }).trimEnd().split("\n");
}

test("the printed command has the cluster's settings, and works after an interruption", async () => {
  const shared = [
    "--quota-backend-bytes=-1",
    "--max-txn-ops=500",
    "--grpc-keepalive-timeout=30s",
    "--host-whitelist=it's $HOME",
  ];
  await start(...shared, "--auth-token=simple,key=SECRET", "--wal-dir=/wal");
  const output = await replace("m3", 1);
  expect(printedFlags(output).slice(4).sort()).toEqual([...shared, "--auth-token=simple"].sort());
  expect(output).toMatch(/Not included, but set on m\d: --wal-dir/);
  await fleet.run(fleet.start("m4", printedFlags(output)));
  fleet.wipe("m4");
  expect(await replace("m3", 1)).toMatch(/its existing data directory[^]*`quorate member replace m4 --with m4=/);
  await fleet.run(fleet.start("m4", printedFlags(await replace("m4", 1))));
  expect(await replace()).toContain("Done");
});

test("neither the command nor the learner promotes until the quota is raised", async () => {
  await start("--quota-backend-bytes=9000000");
  await replace("m3", 1);
  await fleet.run(fleet.start("m4", [join, smallQuota, "--quorate-auto-promote"]));
  expect(await replace()).toMatch(/stays a learner, .* restart it with --quota-backend-bytes=9000000/);
  expect([voters(), fleet.machine("m4").hasLogged("not promoting this learner")]).toEqual([2, true]);
  fleet.kill("m4");
  await fleet.run(fleet.start("m4", printedFlags(await replace("m3", 1))));
  expect(await replace()).toContain("Done");
});

test("a manual promotion ignores the quota", async () => {
  await start();
  await replace("m3", 1);
  await fleet.run(fleet.start("m4", [join, smallQuota]));
  await fleet.run(first().changes.promote(fleet.machine("m4").running!.member.memberId, undefined));
  await fleet.advance(500);
  expect(voters()).toBe(3);
});

/** A member imports auto-join during its start, which takes real time. */
const loadAutoJoin = () => fleet.advance(100).then(() => vi.dynamicImportSettled());

test("auto-join waits until the quota is raised", async () => {
  await start();
  fleet.restart("m3", ["--quorate-auto-join", smallQuota]).catch(() => undefined);
  await loadAutoJoin();
  await fleet.advance(20_000);
  expect([voters(), fleet.machine("m3").hasLogged("not promoting this learner")]).toEqual([2, true]);
  fleet.kill("m3");
  const restarted = fleet.restart("m3", ["--quorate-auto-join"]);
  await loadAutoJoin();
  await fleet.run(restarted);
  await fleet.advance(500);
  expect(voters()).toBe(3);
});

test.each([true, false])("a cluster over its common quota replaces a member (auto-promotion: %s)", async (isAuto) => {
  await start(smallQuota);
  expect(first().backend.size).toBeGreaterThan(first().quota.limitBytes);
  await replace("m3", 1);
  await fleet.run(fleet.start("m4", [join, `--quorate-auto-promote=${isAuto}`]));
  if (!isAuto) await replace();
  await fleet.advance(15_000);
  expect(voters()).toBe(3);
});
