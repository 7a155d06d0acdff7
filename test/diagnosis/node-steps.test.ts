/** The steps that doctor derives from the files of a Kubernetes node. */
import { mkdirSync, renameSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { afterAll, expect, onTestFinished, test, vi } from "vitest";
import type { Context } from "../../src/cli/etcdctl/connect.ts";
import { shellOf } from "../../src/cli/quorate/doctor/shell.ts";
import { keepHistorySteps } from "../../src/tools/diagnosis/checks/consistency.ts";
import { relocated } from "../../src/tools/diagnosis/chart-pods.ts";
import { inspect, logStep, replaceStep, restartStep, startStep } from "../../src/tools/diagnosis/checks/remedies.ts";
import type { Observation, ObservedMember } from "../../src/tools/diagnosis/observation.ts";
import { removeFolder, temporaryFolder } from "../support/process.ts";
import { PasteShell } from "./paste.ts";

const folder = temporaryFolder();
const member = { name: "m1", peerUrls: [] } as unknown as ObservedMember;

afterAll(() => removeFolder(folder));

function observationOf(distribution: string, caFile: string): Observation {
  const context = { distribution, security: { caFile }, endpoints: ["https://127.0.0.1:2379"], connectionFlags: [] };
  return { members: [member], shell: shellOf(context as unknown as Context) } as unknown as Observation;
}

test("RKE2's etcd pod is read and restarted with the crictl in its data directory", async () => {
  const dataDir = join(folder, "data dir");
  const shell = new PasteShell(folder);
  shell.standIn("crictl", "echo abc");
  mkdirSync(join(dataDir, "bin"), { recursive: true });
  renameSync(join(shell.folder, "bin/crictl"), join(dataDir, "bin/crictl"));
  const observation = observationOf("RKE2", join(dataDir, "server/tls/etcd/server-ca.crt"));
  const steps = [logStep(member, observation), restartStep(member, observation, "now")];
  const { calls } = await shell.run(steps.flatMap(({ commands }) => commands));
  expect(calls).toEqual(
    [
      "ps --all --latest --quiet --name ^etcd$",
      "logs --tail 50 abc",
      "ps --quiet --name ^etcd$",
      "stop --timeout 30 abc",
    ].map((args) => `crictl --runtime-endpoint unix:///run/k3s/containerd/containerd.sock ${args}`),
  );
});

test("a kubeadm node without etcd.yaml is told to restore it, unless its etcd is external", () => {
  for (const name of ["manifests", "pki/etcd"]) mkdirSync(join(folder, name), { recursive: true });
  const action = (): string => startStep(member, observationOf("kubeadm", join(folder, "pki/etcd/ca.crt"))).action;
  expect(action()).not.toContain("etcd.yaml");
  writeFileSync(join(folder, "pki/etcd/server.crt"), "");
  expect(action()).toContain("etcd.yaml");
});

test("in a pod of the chart, saved data leaves the pod, and kubectl controls the members", () => {
  onTestFinished(() => void vi.unstubAllEnvs());
  const url = (name: string): string => `https://${name}.db-peers.shop.svc.cluster.local:2380`;
  vi.stubEnv("POD_NAME", "db-2");
  vi.stubEnv("ETCD_INITIAL_CLUSTER", `db-0=${url("db-0")},db-1=${url("db-1")}`);
  const peer = { id: "a", name: "db-1", peerUrls: [url("db-1")], status: {} } as unknown as ObservedMember;
  const observation = { ...observationOf("", "ca.crt"), at: 1, members: [peer] };
  expect(
    keepHistorySteps(observation)
      .flatMap(({ commands }) => commands)
      .slice(2),
  ).toEqual([
    "etcdctl snapshot save /tmp/quorate-backups/a-1.db",
    "kubectl --namespace shop cp --retries=3 db-2:/tmp/quorate-backups quorate-backups",
  ]);
  expect(restartStep(peer, observation, "now").commands).toEqual(["kubectl --namespace shop delete pod/db-1"]);
  expect(replaceStep(peer, observation, "then")).toMatchObject({
    action: expect.stringContaining("delete pvc/data-db-1 pod/db-1"),
    commands: [],
  });
  expect(restartStep(member, observation, "now").commands.join()).not.toContain("kubectl");
});

test("in a pod of the chart, a step runs on the node, or is omitted if it needs the pod's sockets", () => {
  const steps = ["vmstat 1 3", "ss -tn"].flatMap((command) => relocated(inspect("db-1", "Look.", command)));
  expect(steps).toMatchObject([{ host: "the node of db-1", commands: ["vmstat 1 3"] }]);
});
