/** Lost volumes and second clusters on real processes with mutual TLS between the peers, some of them upstream etcd. */
import { cpSync } from "node:fs";
import { join } from "node:path";
import { afterEach, beforeEach, describe, expect, test } from "vitest";
import { methods } from "../../src/client/methods.ts";
import { doctor, expectFindings } from "../diagnosis/support.ts";
import { CertificateAuthority } from "../support/certificates.ts";
import { bytes, get, put, withClient } from "../support/client.ts";
import { eventually } from "../support/eventually.ts";
import { isolation } from "../support/lost-volumes.ts";
import { freePorts, program, removeFolder, runAsync, temporaryFolder } from "../support/process.ts";
import { TlsMember } from "../support/tls-member.ts";
import { upstreamEtcd, releasesOr, requireUpstreamEtcd, titleFor } from "./upstream-etcd.ts";

const all = [0, 1, 2];
const spare = 3;
let folder: string;
let ports: number[];
let tlsFlags: string[];
let commands: string[];
let members: (TlsMember | undefined)[];

beforeEach(async () => {
  folder = temporaryFolder();
  ports = await freePorts(8);
  members = [];
  const authority = new CertificateAuthority(folder);
  const { cert, key } = authority.sign("peer", { usage: ["serverAuth", "clientAuth"], names: ["IP:127.0.0.1"] });
  tlsFlags = [
    `--peer-cert-file=${cert}`,
    `--peer-key-file=${key}`,
    `--peer-trusted-ca-file=${authority.cert}`,
    "--peer-client-cert-auth",
  ];
});

afterEach(async () => {
  await stop(...all, spare);
  removeFolder(folder);
});

const endpoint = (index: number): string => `http://127.0.0.1:${ports[2 * index]}`;
const peerUrl = (index: number): string => `https://127.0.0.1:${ports[2 * index + 1]}`;
const dataDir = (index: number): string => join(folder, `m${index}`);
const initialCluster = (): string => all.map((index) => `m${index}=${peerUrl(index)}`).join(",");

async function launch(index: number, ...flags: string[]): Promise<TlsMember> {
  return (members[index] = await TlsMember.launch({
    folder,
    command: commands[index],
    name: `m${index}`,
    clientScheme: "http",
    peerScheme: "https",
    ports: [ports[2 * index], ports[2 * index + 1]],
    dataDir: dataDir(index),
    initialCluster: initialCluster(),
    flags: [...tlsFlags, ...flags],
  }));
}

async function start(...indexes: number[]): Promise<void> {
  await Promise.all(indexes.map(async (index) => (await launch(index)).ready()));
}

async function stop(...indexes: number[]): Promise<void> {
  await Promise.all(indexes.map(async (index) => await members[index]?.kill()));
}

async function wipe(...indexes: number[]): Promise<void> {
  await stop(...indexes);
  for (const index of indexes) removeFolder(dataDir(index));
}

const read = (index: number): Promise<string | undefined> =>
  withClient(endpoint(index), (client) => get(client, "key"));

async function write(value: string, count: number, readers: readonly number[]): Promise<void> {
  for (let number = 0; number < count; number++) await withClient(endpoint(0), (client) => put(client, "key", value));
  for (const index of readers) expect(await read(index)).toBe(value);
}

/** Leaves m2 stopped with the first history, after the other two members have bootstrapped a second one. */
async function bootstrapTwice(
  firstWrites: number,
  secondWrites: number,
  whileStopped?: () => Promise<void>,
): Promise<void> {
  await start(...all);
  await write("first", firstWrites, all);
  await stop(2);
  await wipe(0, 1);
  await whileStopped?.();
  await start(0, 1);
  await write("second", secondWrites, [1]);
}

async function saveSurvivorsSnapshot(): Promise<void> {
  const survivor = await launch(2, "--snapshot-count=1");
  expect(await survivor.waitForLine("saved snapshot")).toBe(true);
  await stop(2);
}

async function expectSurvivorsData(): Promise<void> {
  await stop(...all);
  await (await launch(2, "--force-new-cluster")).ready();
  expect(await read(2)).toBe("first");
}

async function expectReportedConflict(): Promise<void> {
  const advice: unknown = expect.stringContaining("quorate recover");
  const evidence: unknown = expect.arrayContaining([expect.stringContaining("m0 has isolated m2")]);
  await expectFindings("different-history", [{ advice, evidence }], endpoint(0));
  await write("later", 1, [1]);
}

test("doctor reports a second cluster, and its remedy recovers the survivor's data", async () => {
  commands = all.map(() => program("etcd"));
  await bootstrapTwice(3, 3);
  expect(await (await launch(2)).waitForLine(isolation)).toBe(true);
  await expectReportedConflict();
  const { clusterId = "" } = await doctor(endpoint(0));
  await stop(...all);
  const to = join(folder, "recovered");
  const args = ["recover", `--from=${dataDir(2)}`, `--to=${to}`, `--yes=${clusterId}`];
  expect(await runAsync(program("quorate"), args)).toMatchObject({ code: 0 });
  await Promise.all(all.map(async (index) => (await launch(index, `--data-dir=${join(to, `m${index}`)}`)).ready()));
  for (const index of all) expect(await read(index)).toBe("first");
});

test("doctor names a copy of a member that runs at another URL", async () => {
  commands = [...all, spare].map(() => program("etcd"));
  await start(...all);
  await stop(2);
  cpSync(dataDir(2), dataDir(spare), { recursive: true });
  await start(2);
  await launch(spare);
  const evidence: unknown = expect.arrayContaining([`m0 rejects a copy of m2 at ${peerUrl(spare)}`]);
  await expectFindings("different-history", [{ severity: "critical", members: ["m2"], evidence }], endpoint(0));
  await write("later", 1, all);
});

test("doctor names a machine that was added before the cluster was rebuilt", async () => {
  commands = [...all, spare].map(() => program("etcd"));
  await start(...all);
  const { member } = await eventually("the learner is added", () =>
    withClient(endpoint(0), (client) =>
      client.call(methods.memberAdd, { peerURLs: [peerUrl(spare)], isLearner: true }),
    ),
  );
  await write("first", 1, all);
  const flags = ["--initial-cluster-state=existing", `--initial-cluster=${initialCluster()},m3=${peerUrl(spare)}`];
  await (await launch(spare, ...flags)).ready();
  await wipe(...all);
  await start(...all);
  const advice: unknown = expect.stringContaining(
    `outside the membership runs with this cluster ID: ${member?.ID.toString(16)}`,
  );
  await expectFindings("different-history", [{ severity: "critical", advice }], endpoint(0));
  await write("second", 1, all);
});

for (const release of releasesOr("3.6")) {
  describe.skipIf(upstreamEtcd(release) === undefined)(titleFor(release, "lost volumes"), () => {
    /** @param layout - `q` for quorate and `u` for upstream, per member. */
    function use(layout: string): void {
      commands = all.map((index) => (layout[index] === "q" ? program("etcd") : requireUpstreamEtcd(release).etcd));
    }

    test("a member that lost its data exits until it is replaced, whether its upstream peers start before or after it", async () => {
      use("uuq");
      await start(...all);
      await write("first", 1, all);
      const expectRejected = async (member: TlsMember): Promise<void> => {
        expect(await member.waitForLine(`quorate member replace m2 --with m2=${peerUrl(2)}`)).toBe(true);
        expect(await member.waitForLine("ready to serve client requests")).toBe(false);
        expect(member.log()).toContain("has already been bootstrapped");
        await wipe(2);
      };
      await wipe(2);
      await expectRejected(await launch(2, "--initial-cluster-state=existing"));
      await stop(0, 1);
      const early = await launch(2);
      expect(await early.waitForLine("now serving peer/client/metrics")).toBe(true);
      await start(0, 1);
      await expectRejected(early);
      const args = ["member", "replace", "m2", `--with=m2=${peerUrl(2)}`, `--endpoints=${endpoint(0)}`];
      const replacing = runAsync(program("quorate"), args);
      await eventually("the learner is added", async () => {
        const list = await withClient(endpoint(0), (client) => client.call(methods.memberList, {}));
        expect(list.members.filter(({ isLearner }) => isLearner)).toHaveLength(1);
      });
      await launch(2, "--initial-cluster-state=existing");
      expect(await replacing).toMatchObject({ code: 0 });
      expect(await read(2)).toBe("first");
    });

    test.each([
      { first: 2, second: 9 },
      { first: 9, second: 2 },
    ])("a survivor with $first writes isolates a second upstream cluster with $second", async ({ first, second }) => {
      use("uuq");
      await bootstrapTwice(first, second);
      const survivor = await launch(2);
      await eventually("both are isolated", async () => expect(survivor.log().split(isolation)).toHaveLength(3));
      expect(survivor.log()).not.toContain("ready to serve client requests");
      await expectSurvivorsData();
    });

    test("a second cluster isolates an upstream survivor and keeps serving", async () => {
      use("qqu");
      // Without a Raft snapshot, 3.5 may be admitted during its WAL replay: see the limits of decision 0015.
      await bootstrapTwice(2, 9, release === "3.5" ? saveSurvivorsSnapshot : undefined);
      const survivor = await launch(2);
      await expectReportedConflict();
      expect(survivor.log()).not.toContain("ready to serve client requests");
      await expectSurvivorsData();
    });

    test("an upstream survivor without a Raft snapshot is isolated, or else doctor reports its data", async () => {
      use("qqu");
      await bootstrapTwice(2, 9);
      const survivor = await launch(2);
      const hasJoined = (): boolean => survivor.log().includes("ready to serve client requests");
      await eventually("doctor reports the survivor", async () => {
        const { findings } = await doctor(endpoint(0));
        return findings.some(({ check }) => check === (hasJoined() ? "inconsistent-data" : "different-history"));
      });
      expect(hasJoined() && release !== "3.5").toBe(false);
      await write("later", 1, [1]);
    });

    test("doctor is silent on upstream members under load, and reports those restored from different snapshots", async () => {
      use("uuu");
      await start(...all);
      const { etcdctl, etcdutl } = requireUpstreamEtcd(release);
      const load = { isRunning: true };
      const save = (name: string) =>
        runAsync(etcdctl, [`--endpoints=${endpoint(0)}`, "snapshot", "save", join(folder, name)]);
      await save("old.db");
      const writing = withClient(endpoint(0), async (client) => {
        for (let count = 1; load.isRunning; count++) {
          const { header } = await client.call(methods.put, { key: bytes("key"), value: bytes("v") });
          if (count % 50 === 0) await client.call(methods.compact, { revision: header?.revision ?? 0n });
        }
      });
      const { findings } = await doctor(endpoint(0)).finally(() => (load.isRunning = false));
      await writing;
      expect(findings.map(({ check }) => check)).not.toContain("inconsistent-data");
      await save("new.db");
      await wipe(...all);
      for (const index of all) {
        const flags = [`--name=m${index}`, `--data-dir=${dataDir(index)}`, `--initial-cluster=${initialCluster()}`];
        const args = [
          join(folder, index === 2 ? "old.db" : "new.db"),
          `--initial-advertise-peer-urls=${peerUrl(index)}`,
        ];
        expect(await runAsync(etcdutl, ["snapshot", "restore", ...args, ...flags])).toMatchObject({ code: 0 });
      }
      await start(...all);
      const evidence = [expect.stringContaining("m2 is at revision 1 after a linearizable read")];
      await expectFindings("inconsistent-data", [{ severity: "critical", evidence }], endpoint(0));
    });
  });
}
