/** Ways to install the chart, with running members: over an earlier release, as a dependency, and as Argo CD does. */
import { afterAll, beforeAll, beforeEach, expect, test } from "vitest";
import { commandsOf } from "../backup/procedure.ts";
import type { KubeObject } from "../kubernetes/api-client.ts";
import { previousRelease } from "../upgrade/previous-release.ts";
import { CaIssuer } from "./ca-issuer.ts";
import { argoCdValues, chart, ofKind, setFlags, template } from "./helm.ts";
import { parentChart, releasedChart } from "./other-charts.ts";
import { image, namespace, Release } from "./release.ts";
import { startTestCluster, type TestCluster } from "./test-cluster.ts";

const values = [image, "shutdownDelaySeconds=0", "extraArgs={--election-timeout=3000,--heartbeat-interval=300}"];
const get = "etcdctl get key --print-value-only";

let cluster: TestCluster;

beforeAll(async () => {
  cluster = await startTestCluster();
});
afterAll(() => cluster.stop());
beforeEach(({ onTestFailed }) => onTestFailed(() => console.error(cluster.kubelet.describe())));

const named = (name: string): Release => new Release(name, cluster.plane, cluster.kubelet);

const secretsOf = (release: Release) =>
  Promise.all(["ca", "server", "peer", "admin", "client"].map((role) => release.secret(role)));

async function uninstall(release: Release): Promise<void> {
  await release.helm("uninstall", release.name);
  await release.waitForPods([]);
}

test("upgrades from the released chart with a rolling restart, and reinstalls over its volumes and Secrets", async () => {
  const db = named("db");
  await db.helm("install", "db", releasedChart(cluster.plane.folder, previousRelease.commit), ...setFlags(values));
  const [members, secrets] = [await db.waitForMembers(3), await secretsOf(db)];
  await db.exec("etcdctl put key kept");
  const specs = () =>
    db.kubectl("get", "statefulset,service,pdb", "--output=jsonpath={.items[*].metadata.uid}{.items[*].spec}");
  const before = await specs();
  for (const command of [
    ["upgrade", "db", chart, "--reuse-values"],
    ["rollback", "db", "1"],
    ["upgrade", "db", chart, ...setFlags(values)],
  ]) {
    const pods = await db.pods();
    await db.helm(...command);
    const added = command[0] === "upgrade" ? '"--feature-gates=CompactHashCheck=true",' : "";
    expect(await specs()).toBe(before.replace('"--quorate-repair",', `$&${added}`));
    expect(await db.waitForMembers(3, pods)).toEqual(members);
    expect(await secretsOf(db)).toEqual(secrets);
  }

  await uninstall(db);
  await db.apply(...values);
  expect(await db.waitForMembers(3)).toEqual(members);
  expect(await secretsOf(db)).toEqual(secrets);
  expect(await db.helm("get", "manifest", "db")).not.toContain("this CA is new");

  // The members would reject the kept peer certificate.
  await uninstall(db);
  await db.apply(...values, "tls.peerCommonName=other");
  expect(await db.waitForMembers(3)).toEqual(members);
  expect(await db.secret("client")).toEqual(secrets[4]);
  expect(await db.exec(get)).toBe("kept\n");

  await uninstall(db);
  await db.kubectl("delete", "secret/db-ca");
  await expect(db.apply(...values)).rejects.toThrow("delete its other Secrets");
  await db.kubectl("delete", "pvc,secret", "--selector=app.kubernetes.io/instance=db,app.kubernetes.io/name=quorate");
  await db.helm("install", "db", chart, ...setFlags([...values, "replicas=1"]), "--dry-run=server");
});

test("runs twice in a parent chart, once as in OpenShift, and keeps the data and the CA of a disabled or renamed dependency", async () => {
  const [shop, events] = [named("shop"), named("shop-events")];
  const common = { enabled: true, image: "x", replicas: 1, shutdownDelaySeconds: 0 };
  const parent = parentChart(cluster.plane.folder, chart, {
    mainStore: common,
    events: { ...common, fullnameOverride: events.name, openshift: true },
  });
  const apply = (...changes: string[]) => shop.helm("upgrade", "--install", "shop", parent, ...setFlags(changes));
  await apply();
  for (const release of [shop, events]) {
    await release.waitForMembers(1);
    await release.exec(`etcdctl put key ${release.name}`);
  }
  for (const { name } of [shop, events]) expect(cluster.kubelet.addressesOf(`${name}-peers`)).toHaveLength(1);
  expect(await events.exec("id -u")).toBe("1000680000\n");
  await expect(apply("events.tls.mode=disabled")).rejects.toThrow("tls.mode cannot change");
  await expect(apply("events.persistence.size=9Gi")).rejects.toThrow("shop-events --cascade=orphan");

  const secrets = await secretsOf(events);
  await apply("events.enabled=false");
  await events.waitForPods([]);
  await apply("events.fullnameOverride=renamed");
  await named("renamed").waitForMembers(1);
  expect(await named("renamed").exec(get)).toBe("");
  await apply("events.enabled=true");
  await events.waitForMembers(1);
  expect(await secretsOf(events)).toEqual(secrets);
  for (const release of [shop, events]) expect(await release.exec(get)).toBe(`${release.name}\n`);
  await uninstall(shop);
});

test("runs from `helm template` with the values for Argo CD, through renewals of the CA and the deletion of its Secrets", async () => {
  const { plane, kubelet } = cluster;
  const db = named("argo");
  const apply = (items: readonly KubeObject[]) =>
    plane.kubectl(["apply", "--filename=-"], JSON.stringify({ apiVersion: "v1", kind: "List", items }));
  const sync = async (): Promise<KubeObject[]> => {
    const flags = [`--namespace=${namespace}`, argoCdValues, ...setFlags(values)];
    const objects = await template(plane.folder, [db.name, chart, ...flags]);
    await apply(objects.filter(({ kind }) => kind !== "Certificate"));
    return ofKind(objects, "Certificate");
  };
  const certificates = await sync();
  const issueAll = (from: CaIssuer) => apply(certificates.map((certificate) => from.issue(certificate)));
  const issuer = new CaIssuer(plane.folder);
  await issueAll(issuer);
  const members = await db.waitForMembers(3);
  await sync();
  expect(await db.kubectl("get", "statefulset/argo", "--output=jsonpath={.metadata.generation}")).toBe("1");

  const restartLast = async (): Promise<void> => {
    const last = (await db.pods()).slice(2);
    await db.kubectl("delete", "--wait=false", "pod/argo-2");
    await db.waitForPods([true, true, true], last);
  };
  const health = "etcdctl endpoint health --cluster";

  // Only the restarted pod gets the renewed files.
  issuer.renewWithSameKey();
  await issueAll(issuer);
  await restartLast();
  await db.exec(health, 0);
  await db.exec(health, 2);

  await issueAll(new CaIssuer(plane.folder));
  const pods = await db.pods();
  await kubelet.updateSecrets(pods[2]);
  await expect(db.exec(health)).rejects.toThrow("unknown authority");
  expect(await db.exec("etcdctl put key renewed", 2)).toBe("OK\n");
  for (const pod of pods) await kubelet.updateSecrets(pod);
  await db.exec(health);
  await restartLast();
  expect(await db.waitForMembers(3)).toEqual(members);
  expect(await db.exec(get, 2)).toBe("renewed\n");

  const cleanup = commandsOf("kubernetes.md", "Install")[2].replaceAll("db-", "argo-");
  expect((await db.kubectl(...cleanup.split(" ").slice(1))).match(/deleted/g)).toHaveLength(certificates.length);
  expect(await db.kubectl("get", "secrets", "--output=name")).not.toContain("argo-");
});
