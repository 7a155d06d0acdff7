/** Volume losses that the member list or the quorum does not cover, on one release, in order. */
import { afterAll, beforeAll, beforeEach, expect, test } from "vitest";
import { eventually } from "../support/eventually.ts";
import { chart } from "./helm.ts";
import { image, namespace, Release } from "./release.ts";
import { ServiceWriter } from "./service-writer.ts";
import { startTestCluster, type TestCluster } from "./test-cluster.ts";

const recover = "quorate recover --from /var/lib/etcd/data";

let cluster: TestCluster;
let db: Release;
let writer: ServiceWriter;
const cleanups: (() => unknown)[] = [];

beforeAll(async () => {
  cluster = await startTestCluster();
  cleanups.push(cluster.stop);
  db = new Release("db", cluster.plane, cluster.kubelet);
});

afterAll(async () => {
  for (const cleanup of cleanups.reverse()) await cleanup();
});

beforeEach(({ onTestFailed }) => onTestFailed(() => console.error(cluster.kubelet.describe())));

async function setMaintenance(isOn: boolean): Promise<void> {
  await db.apply(`maintenance=${isOn}`);
  await db.kubectl("delete", "pod", "--selector=app.kubernetes.io/instance=db,app.kubernetes.io/name=quorate");
}

test("after kubectl scale, the only listed member rejoins the unlisted ones", async () => {
  const { kubelet } = cluster;
  const avoidsElections = "extraArgs={--election-timeout=3000,--heartbeat-interval=300}";
  await db.apply(image, "replicas=1", "shutdownDelaySeconds=1", avoidsElections);
  await db.waitForMembers(1);
  const { "ca.crt": ca, "tls.crt": cert, "tls.key": key } = await db.secret("client");
  writer = new ServiceWriter(() => kubelet.addressesOf("db"), { ca, cert, key, serverName: `db.${namespace}.svc` });
  cleanups.push(() => writer.pause());
  writer.resume();

  await db.kubectl("scale", "statefulset/db", "--replicas=3");
  await db.waitForMembers(3);
  await writer.expectNoLostWrites(3);
  const pods = await db.pods();
  await db.kubectl("delete", "--wait=false", "pvc/data-db-0", "pod/db-0");
  await db.waitForMembers(3, [pods[0]]);
  await writer.expectNoLostWrites(3);
});

test("recovers from the loss of three volumes of five, from the newer of the other two", async () => {
  await db.helm("upgrade", "db", chart, "--reuse-values", "--set=replicas=5", "--force-conflicts");
  await db.waitForMembers(5);
  await writer.expectNoLostWrites(5);

  // The rolling update stops only the last member, whose data then becomes outdated.
  const pods = await db.pods();
  await db.apply("maintenance=true");
  await db.waitForPods([true, true, true, true, false], [pods[4]]);
  await writer.expectNoLostWrites(4);
  await writer.pause();
  await db.exec("etcdctl get none", 3);

  const before = await db.pods();
  await db.kubectl("delete", "--wait=false", "pvc/data-db-0", "pvc/data-db-1", "pvc/data-db-2");
  await setMaintenance(true);
  await db.waitForPods([false, false, false, false, false], before);
  const describe = (ordinal: number): Promise<string> =>
    eventually(`db-${ordinal} runs`, async () => (await db.exec(`${recover} --describe`, ordinal)).trim());
  const [newer, older] = [await describe(3), await describe(4)];
  await expect(db.exec(`${recover} --from ${newer} --initial-cluster db-4`, 4)).rejects.toThrow("on another machine");
  const command = `${recover} --from ${older} --initial-cluster db-3`;
  const { clusterId } = JSON.parse(await db.exec(`${command} --write-out=json`, 3)) as { clusterId: string };
  expect(await db.exec(`${command} --yes ${clusterId}`, 3)).toContain("The new cluster is ready");

  await setMaintenance(false);
  writer.resume();
  await db.waitForPods([true, true, true, true, false]);
  await db.kubectl("delete", "--wait=false", "pvc/data-db-4", "pod/db-4");
  await db.waitForMembers(5);
  await writer.expectNoLostWrites(5);
});

test("retained claims do not revive their cluster after a smaller installation", async () => {
  const { kubelet } = cluster;
  await writer.pause();
  await db.helm("uninstall", "db");
  await db.waitForPods([]);
  await db.kubectl("delete", "pvc/data-db-0");
  const values = [image, "replicas=1", "shutdownDelaySeconds=1"];
  await expect(db.apply(...values)).rejects.toThrow("the claim data-db-4 of an earlier installation");
  await db.apply(...values, "forceScaleIn=5-to-1-at-revision-1");
  await db.waitForMembers(1);
  await db.exec("etcdctl put cluster new");

  await setMaintenance(true);
  await expect(db.apply("replicas=4")).rejects.toThrow(/no pod is ready.*forceScaleOut=1-to-4-at-revision-3/);
  const forced = "--set=replicas=4,forceScaleOut=1-to-4-at-revision-3";
  await db.helm("upgrade", "db", chart, "--reuse-values", forced, "--dry-run=server");
  await setMaintenance(false);
  await db.waitForMembers(1);

  await db.apply("replicas=4");
  const retained = ["db-1", "db-2", "db-3"];
  const isWaiting = (pod: string): boolean => /waiting to join.*has a quorum at db-0=/.test(kubelet.container(pod).log);
  await eventually("the old members wait", () => retained.every(isWaiting), { pauseMs: 200, limitMs: 120_000 });
  for (const pod of retained) expect(kubelet.container(pod).log).not.toContain("ready to serve client requests");
  await expect(db.apply("replicas=1", "forceScaleIn=4-to-1-at-revision-5")).rejects.toThrow("may be joining");
  await db.kubectl("delete", "--wait=false", ...retained.flatMap((pod) => [`pvc/data-${pod}`, `pod/${pod}`]));
  await db.waitForMembers(4);
  expect(await db.exec("etcdctl get cluster --print-value-only", 3)).toBe("new\n");
});
