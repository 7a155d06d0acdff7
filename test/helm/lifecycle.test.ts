/** The procedures of docs/operations/kubernetes.md on one release, in order, with authentication and under write load. */
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { generateIdentity, identityToRecipient } from "age-encryption";
import { afterAll, beforeAll, beforeEach, expect, test } from "vitest";
import type { ControlPlane } from "../control-plane/control-plane.ts";
import { awsEnvironment, bucket } from "../s3/servers.ts";
import { eventually } from "../support/eventually.ts";
import { isSample } from "../support/nightly-files.ts";
import { program, runAsync } from "../support/process.ts";
import { chart } from "./helm.ts";
import type { Kubelet } from "./kubelet/kubelet.ts";
import { type PodS3, startPodS3 } from "./pod-s3.ts";
import { image, namespace, Release, uidsOf } from "./release.ts";
import { prefix, ServiceWriter } from "./service-writer.ts";
import { startTestCluster } from "./test-cluster.ts";

const repository = `s3://${bucket}/db`;

let plane: ControlPlane;
let kubelet: Kubelet;
let s3: PodS3;
let db: Release;
let writer: ServiceWriter;
let hasFailed = false;
const cleanups: (() => unknown)[] = [];

beforeAll(async () => {
  const cluster = await startTestCluster();
  ({ plane, kubelet } = cluster);
  cleanups.push(cluster.stop);
  s3 = await startPodS3();
  cleanups.push(s3.stop);
  db = new Release("db", plane, kubelet);
});

afterAll(async () => {
  for (const cleanup of cleanups.reverse()) await cleanup();
});

beforeEach(({ onTestFailed }) => {
  if (hasFailed) throw new Error("an earlier step failed");
  onTestFailed(() => {
    hasFailed = true;
    console.error(kubelet.describe());
  });
});

const identityFile = (): string => join(plane.folder, "identity");

const logged = (pod: string, text: RegExp): Promise<unknown> =>
  eventually(`${pod} logs ${text}`, () => text.test(kubelet.container(pod).log), { pauseMs: 100 });

/** Members reject the request until they have been connected for five seconds. */
function addLearner(pod: string): Promise<string> {
  const url = `https://${pod}.db-peers.${namespace}.svc.cluster.local:2380`;
  const add = (): Promise<string> => db.exec(`etcdctl member add ${pod} --learner --peer-urls=${url}`);
  return eventually(`${pod} is added`, add, { pauseMs: 500 });
}

/** A backup is asynchronous, so only the writes that it has received can be expected. */
async function pauseUntilBackedUp(): Promise<void> {
  await writer.pause();
  const status = JSON.parse(await db.exec("etcdctl get none --write-out=json")) as { header: { revision: number } };
  const plan = [
    "restore",
    `--from=${repository}`,
    `--s3-endpoint=${s3.endpoint}`,
    `--identity-file=${identityFile()}`,
    "--dry-run",
  ];
  const isUploaded = async (): Promise<void> => {
    const target = [`--to-revision=${status.header.revision}`, `--data-dir=${join(plane.folder, "unused")}`];
    expect(await runAsync(program("quorate"), [...plan, ...target], awsEnvironment)).toMatchObject({ code: 0 });
  };
  await eventually("the backup has the last write", isUploaded, { pauseMs: 300 });
}

test("installs three members with TLS under the restricted pod security standard", async () => {
  const identity = await generateIdentity();
  writeFileSync(identityFile(), identity);
  const credentials = Object.entries(awsEnvironment).map(([name, value]) => `--from-literal=${name}=${value}`);
  await db.kubectl("create", "secret", "generic", "s3", ...credentials);
  await db.apply(
    image,
    // Nothing caches the pods' addresses here.
    "shutdownDelaySeconds=1",
    `backup.url=${repository}`,
    `backup.endpoint=${s3.podEndpoint}`,
    `backup.ageRecipients={${await identityToRecipient(identity)}}`,
    "backup.credentialsSecret=s3",
    // Avoids elections on a busy machine.
    "extraArgs={--election-timeout=3000,--heartbeat-interval=300}",
  );
  await db.waitForMembers(3);
  for (const command of [
    "user add root --no-password",
    "user grant-role root root",
    "user add client --no-password",
    "role add writer",
    `role grant-permission writer readwrite ${prefix} --prefix`,
    "user grant-role client writer",
    "auth enable",
  ]) {
    await db.exec(`etcdctl ${command}`);
  }
  const { "ca.crt": ca, "tls.crt": cert, "tls.key": key } = await db.secret("client");
  writer = new ServiceWriter(() => kubelet.addressesOf("db"), { ca, cert, key, serverName: `db.${namespace}.svc` });
  cleanups.push(() => writer.pause());
  writer.resume();
  await writer.expectNoLostWrites(3);
  await eventually(
    "the budget allows one disruption",
    async () => (await db.kubectl("get", "pdb/db", "--output=jsonpath={.status.disruptionsAllowed}")) === "1",
  );
});

test("refuses upgrades that would separate the members", async () => {
  await expect(db.apply("tls.mode=disabled")).rejects.toThrow('tls.mode cannot change from "generated" to "disabled"');
  await expect(db.apply("clusterDomain=other")).rejects.toThrow("clusterDomain cannot change");
  await expect(db.apply("tls.peerCommonName=other")).rejects.toThrow("tls.peerCommonName cannot change");
});

test("changes the claim template only after the StatefulSet is deleted, and restarts no pod", async () => {
  const pods = await db.pods();
  await expect(db.apply("persistence.storageClass=fast")).rejects.toThrow("persistence.storageClass cannot change");
  await expect(db.apply("persistence.size=16Gi")).rejects.toThrow(/from "8Gi" to "16Gi".*--cascade=orphan/);
  await db.kubectl("delete", "statefulset", "db", "--cascade=orphan");
  await db.apply("persistence.size=16Gi");
  await db.kubectl("rollout", "status", "statefulset/db");
  expect(uidsOf(await db.pods())).toEqual(uidsOf(pods));
});

test("replaces the member whose volume is deleted, despite an orphaned learner", async () => {
  const [before, pods] = [await db.waitForMembers(3), await db.pods()];
  await addLearner("db-7");
  await db.kubectl("delete", "--wait=false", "pvc/data-db-1", "pod/db-1");
  await db.waitForPods([true, true, true], [pods[1]]);
  expect(await db.exec("quorate member scale-in 3")).toMatch(/Removed .*db-7/);
  const after = await db.waitForMembers(3);
  expect(after.map((id) => before.includes(id))).toEqual([true, false, true]);
  expect(await db.kubectl("get", "pvc/data-db-1", "--output=jsonpath={.spec.resources.requests.storage}")).toBe("16Gi");
  await writer.expectNoLostWrites(3);
});

test("rolls all pods, and keeps the members and the certificates", async () => {
  const secrets = () => Promise.all(["ca", "server", "peer", "admin", "client"].map((role) => db.secret(role)));
  const [members, pods, before] = [await db.waitForMembers(3), await db.pods(), await secrets()];
  await db.kubectl("delete", "secret/db-admin");
  await db.apply("resources.limits.memory=2Gi");
  expect(await db.waitForMembers(3, pods)).toEqual(members);
  const after = await secrets();
  expect(after.map((secret, at) => secret["tls.crt"] === before[at]["tls.crt"])).toEqual([
    true,
    true,
    true,
    false,
    true,
  ]);
  await writer.expectNoLostWrites(3);
});

// The default CI run ends here. It has src/repair/scale-in-plan.test.ts and sim/auto-join/restores.test.ts for the decisions below.
const nightlyTest = isSample ? () => undefined : test;

nightlyTest("scales out to five without restarting a pod", async () => {
  const pods = await db.pods();
  await db.apply("replicas=5");
  await db.waitForMembers(5);
  expect(uidsOf(await db.pods()).slice(0, 3)).toEqual(uidsOf(pods));
  await writer.expectNoLostWrites(5);
});

// A scale-in test failed once on an overloaded machine. The probable cause, two missing retries in `scale-in`, is fixed.
// If this test fails without "is now the leader", check the pods' logs for an election right after `move-leader`.
nightlyTest("scales in to three, but only after the members were removed", async () => {
  const members = await db.waitForMembers(5);
  await expect(db.apply("replicas=3")).rejects.toThrow("db-3 is still a member");
  expect(await db.exec("quorate member scale-in 3 --dry-run")).toMatch(/\. remove db-4\n\d\. remove db-3\n$/);

  const cluster = (await db.exec("etcdctl member list")).match(/https:\S+:2379/g)?.join(",");
  await db.exec(`env ETCDCTL_ENDPOINTS=${cluster} etcdctl move-leader ${members[4]}`);
  expect(await db.exec("quorate member scale-in 3")).toMatch(
    /db-0 is now the leader.*Removed db-4.*Removed db-3.*Done/s,
  );
  const hasExited = "jsonpath={.status.containerStatuses[0].lastState.terminated.exitCode}=1";
  await db.kubectl("wait", "pod/db-3", "pod/db-4", "--timeout=2m", `--for=${hasExited}`);
  await db.helm("upgrade", "db", chart, "--reuse-values", "--set=replicas=3", "--dry-run=server");
  await eventually("the removed members restart", async () =>
    (await db.pods()).slice(3).every(({ status }) => (status.containerStatuses?.[0].restartCount ?? 0) > 0),
  );
  await writer.expectNoLostWrites(3);
  expect(await db.exec("quorate member scale-in 3")).toContain("Nothing to do");
  await db.apply("replicas=3");
  expect(await db.waitForMembers(3)).toEqual(members.slice(0, 3));
  await writer.expectNoLostWrites(3);
});

nightlyTest("scales out again on a retained volume, and checks a scale-in against the live StatefulSet", async () => {
  await db.kubectl("scale", "statefulset/db", "--replicas=4");
  // This ends the wait of 10 minutes after the removal.
  await logged("db-3", /to rejoin now, run `etcdctl member add db-3 --learner/);
  await addLearner("db-3");
  await db.waitForMembers(4);
  expect(await db.exec("ls data", 3)).toMatch(/member.*broken/);
  await writer.expectNoLostWrites(4);
  await expect(db.apply()).rejects.toThrow("from 4 to 3: db-3 is still a member");
  await db.kubectl("delete", "statefulset", "db", "--cascade=orphan");
  const { version } = JSON.parse(await db.helm("status", "db", "--output=json")) as { version: number };
  await expect(db.apply(`forceScaleIn=4-to-3-at-revision-${version + 1}`)).rejects.toThrow("db-3 is still a member");
});

nightlyTest("refuses a scale-in that it cannot check, unless the override names this revision", async () => {
  await db.apply("replicas=4");
  await db.kubectl("scale", "statefulset/db", "--replicas=3");
  await db.waitForPods([true, true, true]);
  const refusal = await db.apply("replicas=3").catch(String);
  expect(refusal).toContain("db-3 may still be a member");
  // The first poll of the missing member takes the whole timeout, so a short timeout with retries is faster.
  await eventually("db-3 is removed", () => db.exec("env ETCDCTL_COMMAND_TIMEOUT=4s quorate member scale-in 3"));
  const revision = Number(/forceScaleIn=4-to-3-at-revision-(\d+)/.exec(refusal)?.[1]);
  await expect(db.apply("replicas=3", `forceScaleIn=4-to-3-at-revision-${revision - 1}`)).rejects.toThrow("may still");
  await db.apply("replicas=3", `forceScaleIn=4-to-3-at-revision-${revision}`);
  await db.waitForMembers(3);
  await writer.expectNoLostWrites(3);
});

nightlyTest("waits after the loss of all volumes, and restores the backup when told to", async () => {
  await pauseUntilBackedUp();
  const lost = await db.pods();
  await db.kubectl("delete", "--wait=false", "pvc,pod", "--selector=app.kubernetes.io/instance=db");
  await db.waitForPods([false, false, false], lost);
  writer.resume();
  await logged("db-0", /restart the members with --quorate-auto-join-restore/);
  await db.waitForPods([false, false, false]);

  const waiting = await db.pods();
  await db.kubectl("create", "secret", "generic", "age", `--from-file=${identityFile()}`);
  await db.apply("restore.enabled=true", "restore.identitySecret=age");
  await db.kubectl("delete", "--wait=false", "pod", "--selector=app.kubernetes.io/instance=db");
  await db.waitForMembers(3, waiting);
  await writer.expectNoLostWrites(3);
  expect(await db.exec("etcdctl auth status")).toContain("Authentication Status: true");
});

nightlyTest("a restore value that stays set does not affect a replacement", async () => {
  const pods = await db.pods();
  await db.kubectl("delete", "--wait=false", "pvc/data-db-0", "pod/db-0");
  await db.waitForMembers(3, [pods[0]]);
  await writer.expectNoLostWrites(3);
  // A busy machine causes warnings, and with them another exit code.
  const report = await db.exec("quorate doctor").catch(String);
  expect(report).toMatch(/db-0.*db-1.*db-2/s);
});

nightlyTest("recovers the writes that only the backup has, with the command that the chart prints", async () => {
  // The rolling update stops only the last member, whose data then becomes outdated.
  const pods = await db.pods();
  const notes = await db.apply("maintenance=true", "restore.enabled=false");
  await db.waitForPods([true, true, false], [pods[2]]);
  await writer.expectNoLostWrites(2);
  await pauseUntilBackedUp();
  await db.kubectl("delete", "--wait=false", "pvc/data-db-0", "pvc/data-db-1", "pod/db-0", "pod/db-1");
  await db.waitForPods([false, false, false], pods);

  const [printed = ""] = /quorate recover .*/.exec(notes) ?? [];
  const command = printed.replaceAll("'", "").replace("POD", "db-2");
  const plan = await eventually("db-2 runs", () => db.exec(`${command} --write-out=json`, 2));
  const { clusterId } = JSON.parse(plan) as { clusterId: string };
  expect(await db.exec(`${command} --yes=${clusterId}`, 2)).toContain("alone it would lose");
  await db.apply("maintenance=false");
  await db.kubectl("delete", "--wait=false", "pod", "--selector=app.kubernetes.io/instance=db");
  writer.resume();
  await db.waitForMembers(3);
  await writer.expectNoLostWrites(3);
});

nightlyTest("runs a single member without TLS, and with existing Secrets", async () => {
  const plain = new Release("etcd", plane, kubelet);
  await plain.apply(image, "replicas=1", "tls.mode=disabled");
  const own = new Release("own", plane, kubelet);
  // The chart's own Secrets have the required names and keys.
  const secrets = await own.helm(
    "template",
    "own",
    chart,
    `--set=${image}`,
    "--show-only=templates/tls-generated.yaml",
  );
  await plane.kubectl(["create", "--filename=-"], secrets.replaceAll("name: own-", "name: issued-"));
  const existing = ["server", "peer", "admin"].map((role) => `tls.existing.${role}=issued-${role}`);
  await own.apply(image, "replicas=1", "tls.mode=existing", ...existing);
  for (const release of [plain, own]) {
    await release.waitForMembers(1);
    expect(await release.exec("etcdctl put key value")).toBe("OK\n");
  }
});

nightlyTest("a terminating pod leaves the client Service, but keeps its DNS name and its member", async () => {
  const plain = new Release("etcd", plane, kubelet);
  await plain.kubectl("delete", "--wait=false", "pod/etcd-0");
  await eventually("the client Service has no ready endpoint", () => kubelet.addressesOf("etcd").length === 0);
  expect(kubelet.addressesOf("etcd-peers")).toHaveLength(1);
  expect(await plain.exec("etcdctl put key other")).toBe("OK\n");
  expect(await plain.pods()).toMatchObject([{ metadata: { deletionTimestamp: expect.any(String) as unknown } }]);
});
