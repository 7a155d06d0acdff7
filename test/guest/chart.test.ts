/**
 * The chart's three TLS members under a real kubelet, scheduler and DNS server. Only the image and the anti-affinity differ
 * from the defaults. A client writes during the whole sequence.
 */
import { join } from "node:path";
import { afterAll, beforeAll, expect, test } from "vitest";
import type { Finding } from "../../src/tools/diagnosis/types.ts";
import { commandsOf } from "../backup/procedure.ts";
import { helm } from "../helm/helm.ts";
import { ServiceWriter } from "../helm/service-writer.ts";
import { root } from "../support/process.ts";
import { limitMs, shell, until } from "./commands.ts";
import { Guest } from "./guest.ts";
import { built, images, toolPath } from "./layout.ts";
import { isReady, KubernetesNode, type Pod } from "./node.ts";
import { metric } from "./service.ts";

const guest = new Guest("chart");
const node = new KubernetesNode(guest);
const chart = join(built.archive, "deploy/helm/quorate");
const names = ["db-0", "db-1", "db-2"];

/** As last polled. Without kube-proxy, the client uses their addresses. */
let readyPods: Pod[] = [];
const addresses = (): string[] => readyPods.flatMap(({ status }) => status.podIP ?? []);
let writer: ServiceWriter;
let stopWriter: (() => Promise<void>) | undefined;

beforeAll(async () => {
  await guest.start();
  await node.start();
  await node.kubectl("label namespace default pod-security.kubernetes.io/enforce=restricted");
  for (const name of ["a", "b", "c", "d"]) await createVolume(name);
  await helm(guest.folder, ["install", "db", chart, `--set=image=${images.quorate},antiAffinity=preferred`]);
  const secret = JSON.parse(await node.kubectl("get secret/db-client --output=jsonpath={.data}")) as Record<
    string,
    string
  >;
  const tls = { ca: secret["ca.crt"], cert: secret["tls.crt"], key: secret["tls.key"], serverName: "db.default.svc" };
  writer = new ServiceWriter(addresses, tls, { pauseMs: 2_000, timeoutMs: 60_000, limitMs });
  stopWriter = () => writer.pause();
  writer.resume();
});

afterAll(async () => {
  await stopWriter?.();
  await node.stop();
  await guest.stop();
});

async function createVolume(name: string): Promise<void> {
  await guest.run(`mkdir -p /volumes/${name}`);
  const anyNode = { matchExpressions: [{ key: "kubernetes.io/hostname", operator: "Exists" }] };
  const spec = {
    capacity: { storage: "8Gi" },
    accessModes: ["ReadWriteOnce"],
    local: { path: `/volumes/${name}` },
    nodeAffinity: { required: { nodeSelectorTerms: [anyNode] } },
  };
  await node.kubectl(
    "create -f -",
    JSON.stringify({ apiVersion: "v1", kind: "PersistentVolume", metadata: { name }, spec }),
  );
}

/** Waits until the pod has a ready successor, and checks that it stopped gracefully. */
async function waitForReplacement(pod: Pod): Promise<void> {
  const old = pod.metadata;
  await until(`${old.name} is replaced`, async () => {
    readyPods = (await node.pods()).filter(isReady);
    return readyPods.some(({ metadata }) => metadata.name === old.name && metadata.uid !== old.uid);
  });
  await node.expectCleanExit(pod);
}

/** Checks that three voters have every acknowledged write, and that no container has restarted. @returns their IDs. */
async function expectHealthyMembers(): Promise<string[]> {
  await until("three pods are ready", async () => (readyPods = (await node.pods()).filter(isReady)).length === 3);
  await writer.expectNoLostWrites(3);
  expect((await node.pods()).map(({ status }) => status.containerStatuses?.[0].restartCount)).toEqual([0, 0, 0]);
  const listed = await node.kubectl("exec db-0 -- etcdctl member list --hex --write-out=json");
  const { members } = JSON.parse(listed) as { members: { ID: string; name: string; isLearner?: boolean }[] };
  members.sort((a, b) => a.name.localeCompare(b.name));
  expect(members.map(({ name, isLearner }) => (isLearner === true ? "a learner" : name))).toEqual(names);
  return members.map(({ ID }) => ID);
}

/** Runs commands on a machine with kubectl. */
function paste(commands: string): Promise<string> {
  const PATH = [toolPath("kubernetes-server", "bin"), join(root, "bin"), process.env["PATH"]].join(":");
  const { folder } = guest;
  return shell(commands, { cwd: folder, env: { PATH, HOME: folder, KUBECONFIG: join(folder, "kubeconfig") } });
}

const memoryLimits = () => Promise.all(addresses().map((address) => metric("quorate_memory_limit_bytes", address)));
let ids: string[];

test("the members start in a restricted namespace, and see their memory limit", async () => {
  ids = await expectHealthyMembers();
  expect(await memoryLimits()).toEqual(names.map(() => 1 << 30));
});

test("a rolling update keeps the members and their data", async () => {
  const values = "--set=resources.limits.memory=256Mi,resources.requests.memory=256Mi";
  await helm(guest.folder, ["upgrade", "db", chart, "--reuse-values", values]);
  for (const pod of readyPods.toReversed()) await waitForReplacement(pod);
  expect(await expectHealthyMembers()).toEqual(ids);
  expect(await memoryLimits()).toEqual(names.map(() => 256 << 20));
});

test("doctor's commands bring back a paused member", async () => {
  await guest.run(`
    for pid in $(pgrep --exact etcd); do
      if grep -qzx POD_NAME=db-2 /proc/$pid/environ; then kill -STOP $pid; fi
    done`);
  const { commands } = await until("doctor reports the member", async () => {
    const report = await paste("kubectl exec db-0 -- quorate doctor --write-out=json || true");
    const { findings } = JSON.parse(report) as { findings: Finding[] };
    return findings.find(({ check, members }) => check === "unreachable-member" && members.includes("db-2")) ?? false;
  });
  expect(await paste(commands.join("\n"))).toMatch(/"level":[^]*"db-2" deleted/);
  expect(await expectHealthyMembers()).toEqual(ids);
});

test("the manual's commands download a backup from a pod, and it verifies", async () => {
  const [commands] = commandsOf("kubernetes.md", "Follow doctor's advice");
  const output = await paste(commands);
  const [, name] = /^Saved (\S+)/m.exec(output) ?? [];
  expect(await paste("ls quorate-backups")).toContain(`${name}\n`);
});

test("a pod that has lost its volume replaces its member", async () => {
  await node.kubectl("delete --wait=false pvc/data-db-1 pod/db-1");
  await waitForReplacement(readyPods[1]);
  expect((await expectHealthyMembers()).map((id) => ids.includes(id))).toEqual([true, false, true]);
});
