/** docs/operations/auto-join.md on three members with mutual TLS. The orders of faults are in sim/auto-join. */
import { mkdirSync, readdirSync, renameSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { generateX25519Identity, identityToRecipient } from "age-encryption";
import { afterEach, beforeEach, describe, expect, test } from "vitest";
import { methods } from "../../src/client/methods.ts";
import { formatId } from "../../src/membership/member.ts";
import type { Diagnosis } from "../../src/tools/diagnosis/types.ts";
import { AutoJoinCluster } from "../support/auto-join-cluster.ts";
import { CertificateAuthority, certificatesMissing } from "../support/certificates.ts";
import { get, put } from "../support/client.ts";
import { eventually } from "../support/eventually.ts";
import { program, runAsync } from "../support/process.ts";
import { titleOf } from "../support/tls-fixture.ts";
import { clientFlags, httpsRequest } from "../support/tls-member.ts";

const all = [0, 1, 2];
let cluster: AutoJoinCluster;

function backedUp(repository: string, revision: number): Promise<void> {
  return eventually("the write is in the backup", async () => {
    const args = ["restore", `--from=${repository}`, `--to-revision=${revision}`, "--dry-run"];
    expect((await runAsync(program("quorate"), args)).code).toBe(0);
  });
}

async function findingsAt(index: number): Promise<Diagnosis["findings"]> {
  const connection = [
    `--endpoints=${cluster.endpoint(index)}`,
    ...clientFlags(cluster.tls.authority, cluster.tls.client),
  ];
  const { stdout } = await runAsync(program("quorate"), ["doctor", "--write-out=json", ...connection]);
  return (JSON.parse(stdout) as Diagnosis).findings;
}

describe.skipIf(certificatesMissing !== undefined)(titleOf("--quorate-auto-join"), { timeout: 240_000 }, () => {
  beforeEach(async () => {
    cluster = await AutoJoinCluster.create();
  });
  afterEach(() => cluster.close());

  test("a member waits live but not ready, and only a peer certificate reaches it", async () => {
    const { authority, server: pair } = cluster.tls;
    const member = cluster.launch(0);
    expect(await member.waitForLine("no response from m1")).toBe(true);
    const probe = (path: string) => httpsRequest({ port: member.port, path, authority, pair });
    expect([(await probe("/livez")).status, (await probe("/readyz")).status]).toEqual([200, 503]);

    const headers = { "Content-Type": "application/json" };
    const claim = { port: Number(new URL(member.peerUrl).port), path: "/quorate/join/claim", authority, headers };
    const foreign = new CertificateAuthority(cluster.folder, "foreign").sign("member");
    for (const each of [undefined, foreign]) {
      await expect(httpsRequest({ ...claim, pair: each, body: '{"token":"t"}' })).rejects.toThrow();
    }
    for (const body of ["{", "[]", "{}", '{"token":1}']) {
      expect((await httpsRequest({ ...claim, pair, body })).status).toBe(400);
    }
    expect(readdirSync(cluster.dataDir(0))).not.toContain("member");
  });

  test("with authentication, members replace a lost volume, scale out, and rejoin after a removal", async () => {
    await cluster.start(all);
    await put(cluster.connect(0), "key", "value");
    await cluster.enableAuth();
    const before = await cluster.list(0);

    await cluster.wipe(0);
    const interrupted = cluster.launch(0);
    expect(await interrupted.waitForLine("joining the cluster as a learner")).toBe(true);
    await interrupted.kill();
    await cluster.start([0]);
    await cluster.start([3]);
    const after = await cluster.list(0);
    expect(after.map(({ name, isLearner }) => [name, isLearner])).toEqual(
      ["m0", "m1", "m2", "m3"].map((name) => [name, false]),
    );
    expect(all.map((index) => after[index].ID === before[index].ID)).toEqual([false, true, true]);

    await cluster.members[3]?.kill();
    const client = cluster.connect(0);
    await eventually("m3 is removed", () => client.call(methods.memberRemove, { ID: after[3].ID }));
    await cluster.start([3]);
    expect(readdirSync(cluster.dataDir(3)).filter((name) => name.endsWith(".broken"))).toHaveLength(1);
    for (const index of [0, 3]) expect(await get(cluster.connect(index), "key")).toBe("value");
  });

  test("the old majority waits and is reported when it returns after a recovery", async () => {
    await cluster.start(all);
    await put(cluster.connect(0), "key", "old");
    for (const member of cluster.members) await member?.kill();
    const recover = ["recover", `--from=${cluster.dataDir(0)}`, "--initial-cluster=m0", "--write-out=json"];
    const { clusterId } = JSON.parse((await runAsync(program("quorate"), recover)).stdout) as { clusterId: string };
    expect((await runAsync(program("quorate"), [...recover, `--yes=${clusterId}`])).code).toBe(0);
    await cluster.start([0]);
    await put(cluster.connect(0), "key", "new");

    const old = [1, 2].map((index) => cluster.launch(index));
    for (const member of old) expect(await member.waitForLine("has a quorum at m0=")).toBe(true);
    const { header } = await cluster.connect(0).call(methods.status, {});
    const [oldId, newId] = [clusterId, formatId(header?.clusterId ?? 0n)];
    for (const [index, evidence] of [
      `of cluster ${newId} has found m1=${cluster.peerUrl(1)} of cluster ${oldId}, which has a quorum and waits`,
      `of cluster ${oldId} has found m0=${cluster.peerUrl(0)} of cluster ${newId}, which serves clients`,
    ].entries()) {
      const findings = await findingsAt(index);
      expect(findings[0]).toMatchObject({ check: "second-cluster", severity: "critical" });
      expect(findings[0].evidence.join("\n")).toContain(evidence);
      expect(findings.flatMap(({ steps }) => steps.map(({ risk }) => risk))).not.toContain("destructive");
    }
    for (const member of old) expect(member.logged("ready to serve client requests")).toEqual([]);

    await cluster.wipe(1, 2);
    await cluster.start([1]);
    expect(await get(cluster.connect(1), "key")).toBe("new");
    expect(await cluster.members[0]?.waitForLine("a member of a second cluster no longer responds")).toBe(true);
    await eventually("the finding ends", async () => {
      expect((await findingsAt(0)).map(({ check }) => check)).not.toContain("second-cluster");
    });
  });

  test("a restore takes the newest of two repositories, once every member has it", async () => {
    const [repository, saved] = ["continuous", "saved"].map((name) => join(cluster.folder, name));
    const continuous = `--quorate-backup-url=${repository}`;
    await cluster.start(all, { flags: [continuous] });
    await backedUp(repository, await put(cluster.connect(0), "key", "old"));
    for (const member of cluster.members) await member?.kill();
    await cluster.start(all);
    await put(cluster.connect(0), "key", "new");
    const connection = [
      `--endpoints=${cluster.endpoint(0)}`,
      ...clientFlags(cluster.tls.authority, cluster.tls.client),
    ];
    const save = await runAsync(program("quorate"), ["backup", "save", `--dir=${saved}`, ...connection]);
    expect(save.code, save.stderr).toBe(0);

    await cluster.wipe(...all);
    const common = [continuous, "--quorate-auto-join-restore", "--quorate-backup-schedule=@yearly"];
    const first = cluster.launch(0, { flags: [...common, `--quorate-backup-dir=${saved}-missing`] });
    const flags = [...common, `--quorate-backup-dir=${saved}`];
    const others = [1, 2].map((index) => cluster.launch(index, { flags }));
    expect(await first.waitForLine(`but m1 from ${saved}/etcd-`)).toBe(true);
    await first.kill();
    await cluster.start([0], { flags });
    for (const member of others) await member.ready();
    expect(await get(cluster.connect(1), "key")).toBe("new");
  });

  test.each(["missing", "empty"])("members that are to restore wait while the directory is %s", async (state) => {
    const [repository, volume] = ["backups", "volume"].map((name) => join(cluster.folder, name));
    await cluster.start(all, { flags: [`--quorate-backup-url=${volume}`] });
    await backedUp(volume, await put(cluster.connect(0), "key", "value"));
    await cluster.wipe(...all);

    if (state === "empty") mkdirSync(repository);
    const flags = [`--quorate-backup-url=${repository}`, "--quorate-auto-join-restore"];
    const members = all.map((index) => cluster.launch(index, { flags }));
    for (const member of members) expect(await member.waitForLine(`${repository} holds no backup`)).toBe(true);
    renameSync(volume, repository);
    for (const member of members) await member.ready();
    expect(await get(cluster.connect(1), "key")).toBe("value");
  });

  test("after the loss of all volumes, the members restore an encrypted backup only when told to", async () => {
    const identity = await generateX25519Identity();
    const [identityFile, repository] = ["identity", "backups"].map((name) => join(cluster.folder, name));
    writeFileSync(identityFile, `${identity}\n`);
    const recipient = await identityToRecipient(identity);
    const flags = [`--quorate-backup-url=${repository}`, `--quorate-backup-age-recipients=${recipient}`];
    await cluster.start(all, { flags });
    await backedUp(repository, await put(cluster.connect(0), "key", "value"));

    await cluster.wipe(...all);
    for (const member of all.map((index) => cluster.launch(index, { flags }))) {
      expect(await member.waitForLine("--quorate-auto-join-restore;")).toBe(true);
    }
    for (const member of cluster.members) await member?.kill();
    const restore = ["--quorate-auto-join-restore", `--quorate-auto-join-identity-file=${identityFile}`];
    await cluster.start(all, { flags: [...flags, ...restore] });
    for (const index of all) expect(await get(cluster.connect(index), "key")).toBe("value");
    expect(await put(cluster.connect(2), "key", "later")).toBeGreaterThan(1_000_000_000);
  });
});
