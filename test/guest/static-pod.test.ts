/** kubeadm's static pod under a real kubelet, with only its image and a label changed. A client writes during the whole sequence. */
import { afterAll, beforeAll, expect, test } from "vitest";
import { ServiceWriter } from "../helm/service-writer.ts";
import { limitMs, until } from "./commands.ts";
import { Guest } from "./guest.ts";
import { clientTls, guestAddress, images } from "./layout.ts";
import { KubernetesNode } from "./node.ts";

const guest = new Guest("static-pod");
const node = new KubernetesNode(guest);
const writer = new ServiceWriter(() => [guestAddress], clientTls, { pauseMs: 200, timeoutMs: 30_000, limitMs });

beforeAll(async () => {
  await guest.start();
  await node.start();
  await switchTo(images.upstream);
  writer.resume();
  await writer.expectNoLostWrites(1);
});

afterAll(async () => {
  await writer.pause();
  await node.stop();
  await guest.stop();
});

async function waitForContainer(image: string, restartCount: number): Promise<void> {
  const status = await until(`${image} is ready`, async () => {
    const container = (await node.pods()).at(0)?.status.containerStatuses?.[0];
    return container?.image === image && container.ready && container.restartCount >= restartCount && container;
  });
  expect(status.restartCount).toBe(restartCount);
}

let switches = 0;

/** The label gives each pod a new UID. A repeated manifest would continue the restart count of its earlier pod. */
async function switchTo(image: string): Promise<void> {
  await guest.run(`
    sed 's#image: .*#image: ${image}#; /^  labels:/a\\    switch: s${++switches}' /share/etcd.yaml >/etc/kubernetes/next
    mv /etc/kubernetes/{next,manifests/etcd.yaml}
    sync`);
  await waitForContainer(image, 0);
}

test("quorate takes over from upstream", async () => {
  await switchTo(images.quorate);
  await writer.expectNoLostWrites(1);
});

test("the image's etcdctl saves a snapshot that upstream reads", async () => {
  const pki = "/etc/kubernetes/pki/etcd";
  const flags = `--endpoints=https://127.0.0.1:2379 --cacert=${pki}/ca.crt --cert=${pki}/server.crt --key=${pki}/server.key`;
  await node.kubectl(
    `exec --namespace=kube-system etcd-guest -- etcdctl ${flags} snapshot save /var/lib/etcd/saved.db`,
  );
  const status = await guest.run("/share/upstream/etcdutl snapshot status /var/lib/etcd/saved.db -w json");
  expect((JSON.parse(status) as { totalKey: number }).totalKey).toBeGreaterThanOrEqual(20);
});

test("a power cut loses no acknowledged write", async () => {
  // From here on, only fsync makes data durable.
  await guest.run("sysctl vm.dirty_writeback_centisecs=0; touch /unsynced; sync; echo text >>/unsynced");
  await writer.expectNoLostWrites(1);
  await guest.cutPower();
  await guest.boot();
  expect(await guest.run("cat /unsynced")).not.toContain("text");
  await waitForContainer(images.quorate, 1);
  await writer.expectNoLostWrites(1);
});

test("upstream takes over from quorate", async () => {
  const [pod] = await node.pods();
  await switchTo(images.upstream);
  await node.expectCleanExit(pod);
  await writer.expectNoLostWrites(1);
});
