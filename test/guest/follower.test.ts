/**
 * The backup follower beside upstream etcd, installed from the files of `npm run package -- --tools` as the manual says.
 * Each form has its own guest, and its tests build on each other. A client writes during the whole sequence.
 */
import { afterAll, beforeAll, describe, expect, test } from "vitest";
import { until } from "./commands.ts";
import { addPod, addUnit, FollowerSetup } from "./follower-setup.ts";
import { guestAddress } from "./layout.ts";
import { isReady, KubernetesNode, type Pod } from "./node.ts";
import { unitState } from "./service.ts";

const pki = "/etc/kubernetes/pki/etcd";
const download = "downloading a snapshot";

describe("the static pod beside kubeadm's etcd", () => {
  const manifest = "/etc/kubernetes/manifests/quorate-backup.yaml";
  let setup: FollowerSetup;
  let node: KubernetesNode;

  beforeAll(async () => {
    setup = new FollowerSetup("follower-pod");
    node = new KubernetesNode(setup.guest);
    await setup.start();
    await node.start();
    await setup.guest.run("cp /share/etcd.yaml /etc/kubernetes/manifests/");
    await setup.write();
  });

  afterAll(async () => {
    await node.stop();
    await setup.stop();
  });

  const containerOf = (pod?: Pod) => pod?.status.containerStatuses?.[0];
  const find = async (name: string) => (await node.pods()).find(({ metadata }) => metadata.name === `${name}-guest`);
  const log = () => node.kubectl("logs --namespace=kube-system quorate-backup-guest");

  /** Waits until the follower is ready, in another container than that of `previous`. */
  function readyPod(previous?: Pod): Promise<Pod> {
    return until("the follower's pod is ready", async () => {
      const found = await find("quorate-backup");
      const isNew = containerOf(found)?.containerID !== containerOf(previous)?.containerID;
      return found !== undefined && isNew && isReady(found) && found;
    });
  }

  async function waitForFollower(previous?: Pod): Promise<Pod> {
    const pod = await readyPod(previous);
    await setup.waitUntilHealthy();
    await setup.write();
    return pod;
  }

  test("the README's commands install the tools, and doctor finds the member", () => setup.installTools());

  test("the kubelet starts the follower from the imported image, and etcd keeps running", async () => {
    await setup.configure();
    await setup.guest.run(
      `sed -i '/^      env:/a\\        - { name: AWS_EC2_METADATA_DISABLED, value: "true" }' /opt/quorate/deploy/quorate-backup.yaml`,
    );
    await setup.onMember(addPod);
    expect(containerOf(await waitForFollower())?.restartCount).toBe(0);
    expect(await log()).toContain(download);
    expect(containerOf(await find("etcd"))?.restartCount).toBe(0);
  });

  test("the follower stops cleanly, and its next pod continues with the replica", async () => {
    const pod = await readyPod();
    await setup.guest.run(`mv ${manifest} /root/`);
    await until("the pod is removed", async () => (await find("quorate-backup")) === undefined);
    await node.expectCleanExit(pod);
    await setup.write();
    await setup.guest.run(`mv /root/quorate-backup.yaml ${manifest}`);
    await waitForFollower(pod);
    expect(await log()).not.toContain(download);
  });

  test("the rehearsal restores every acknowledged write", () => setup.expectRestorable());

  test("the kubelet restarts the follower after a certificate is renamed into place", async () => {
    const pod = await readyPod();
    await setup.guest.run(`cd ${pki}; cp -p healthcheck-client.crt renewed; mv renewed healthcheck-client.crt`);
    await waitForFollower(pod);
    await node.expectCleanExit(pod);
    expect(await log()).not.toContain(download);
  });

  test("the follower returns after a power cut", async () => {
    const pod = await readyPod();
    await setup.guest.cutPower();
    await setup.guest.boot();
    await waitForFollower(pod);
  });

  test("after these faults, the rehearsal restores every acknowledged write", () => setup.expectRestorable());
});

describe("the unit beside Debian's etcd", () => {
  let setup: FollowerSetup;

  beforeAll(async () => {
    setup = new FollowerSetup("follower-unit");
    await setup.start();
    const variables = [
      "ETCD_LISTEN_CLIENT_URLS=https://0.0.0.0:2379",
      `ETCD_ADVERTISE_CLIENT_URLS=https://${guestAddress}:2379`,
      "ETCD_CERT_FILE=/etc/etcd/pki/server.crt",
      "ETCD_KEY_FILE=/etc/etcd/pki/server.key",
      "ETCD_TRUSTED_CA_FILE=/etc/etcd/pki/ca.crt",
      "ETCD_CLIENT_CERT_AUTH=true",
    ];
    await setup.guest.write("/etc/default/etcd", variables.join("\n"));
    await setup.guest.write(
      "/etc/systemd/system/quorate-backup.service.d/tests.conf",
      "[Service]\nEnvironment=AWS_EC2_METADATA_DISABLED=true",
    );
    await setup.guest.run(`
      for file in ca.crt {server,healthcheck-client}.{crt,key}; do
        install -D -m 0600 -o etcd ${pki}/$file /etc/etcd/pki/\${file#*-}
      done
      # Otherwise the tools would take this machine for a kubeadm node.
      rm -r /etc/kubernetes
      systemctl enable --now etcd`);
    await setup.write();
  });

  afterAll(() => setup.stop());

  const state = () => unitState(setup.guest, "quorate-backup");
  const log = () => setup.guest.run("journalctl -u quorate-backup --invocation=0 -o cat");

  async function waitForFollower(): Promise<void> {
    await setup.waitUntilHealthy();
    await setup.write();
  }

  test("the README's commands install the tools, and doctor reaches the member with etcdctl's variables", () => {
    const files = ["CACERT=/etc/etcd/pki/ca.crt", "CERT=/etc/etcd/pki/client.crt", "KEY=/etc/etcd/pki/client.key"];
    return setup.installTools(
      ["ENDPOINTS=https://127.0.0.1:2379", ...files].map((each) => `ETCDCTL_${each}`).join(" "),
    );
  });

  test("systemd starts the follower, and etcd keeps running", async () => {
    const member = await unitState(setup.guest);
    await setup.configure();
    await setup.onMember(addUnit.replace("DATA_DIR=/var/lib/etcd", "$&/default"));
    await waitForFollower();
    expect(await state()).toMatchObject({ ActiveState: "active", NRestarts: "0" });
    expect(await log()).toContain(download);
    expect(await unitState(setup.guest)).toEqual(member);
  });

  test("the follower stops cleanly, and continues with the replica", async () => {
    await setup.guest.run("systemctl stop quorate-backup");
    expect(await state()).toMatchObject({ ActiveState: "inactive", Result: "success", ExecMainStatus: "0" });
    await setup.write();
    await setup.guest.run("systemctl start quorate-backup");
    await waitForFollower();
    expect(await log()).not.toContain(download);
  });

  test("the rehearsal restores every acknowledged write", () => setup.expectRestorable());

  test("systemd restarts a killed follower, which outlasts a restart of etcd", async () => {
    await setup.guest.run(`kill -9 ${(await state())["MainPID"]}`);
    await until("the follower has restarted", async () =>
      expect(await state()).toMatchObject({ ActiveState: "active", NRestarts: "1" }),
    );
    await waitForFollower();
    const follower = await state();
    await setup.guest.run("systemctl restart etcd");
    await setup.write();
    await waitForFollower();
    expect(await state()).toEqual(follower);
  });

  test("the follower returns after a power cut", async () => {
    await setup.guest.cutPower();
    await setup.guest.boot();
    await waitForFollower();
  });

  test("after these faults, the rehearsal restores every acknowledged write", () => setup.expectRestorable());
});
