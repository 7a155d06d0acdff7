/** `quorate undelete --namespace` under a real API server and controller manager. */
import { setTimeout as delay } from "node:timers/promises";
import { afterAll, beforeAll, expect, test } from "vitest";
import { removeFolder, temporaryFolder } from "../support/process.ts";
import type { UndeleteJson } from "../support/undelete-cases.ts";
import { ControlPlane } from "./control-plane.ts";
import { createShop, deleteShop, inventory, provokeCollector, pollUntil } from "./shop.ts";

/** No event marks the point after which controllers leave a restored namespace alone, so it is observed for a time. */
const observedMs = 120_000;

const repository = temporaryFolder();
let plane: ControlPlane;

beforeAll(async () => {
  plane = await ControlPlane.start({ memberFlags: [`--quorate-backup-url=${repository}`] });
});

afterAll(async () => {
  await plane?.stop();
  removeFolder(repository);
});

async function undelete(namespace: string, ...flags: string[]): Promise<UndeleteJson> {
  const output = await plane.members.run("quorate", "undelete", "-n", namespace, "--yes", "-w", "json", ...flags);
  return JSON.parse(output) as UndeleteJson;
}

/** Deletes a Deployment, which puts it into the garbage collector's cache of absent owners, and undeletes it. */
async function replicaSetSurvives(namespace: string, ...flags: string[]): Promise<boolean> {
  const { api } = plane;
  const replicaSets = async (): Promise<string[]> =>
    (await api.list(`/apis/apps/v1/namespaces/${namespace}/replicasets`)).items.map(
      ({ metadata }) => (metadata as { creationTimestamp: string }).creationTimestamp,
    );
  const pods = async (): Promise<number> => (await api.list(`/api/v1/namespaces/${namespace}/pods`)).items.length;
  await api.create("/api/v1/namespaces", { metadata: { name: namespace } });
  await plane.kubectl(["create", "deployment", "web", "--image=example.invalid/app", "--replicas=3", "-n", namespace]);
  await pollUntil("the Pods exist", async () => (await pods()) === 3);
  const [created] = await replicaSets();
  // Creation times have one-second resolution, and must distinguish the ReplicaSet from a replacement.
  await pollUntil("a second has passed", async () => Date.now() > Date.parse(created) + 1000);
  await api.do("DELETE", `/apis/apps/v1/namespaces/${namespace}/deployments/web`);
  await pollUntil("the Pods are collected", async () => (await pods()) === 0);
  expect(await undelete(namespace, ...flags)).toMatchObject({ restored: 5, transactions: 1 });
  await pollUntil("the collector has examined the ReplicaSet", () => provokeCollector(plane, namespace));
  return (await replicaSets()).includes(created);
}

test("a namespace of 500 objects is deleted, compacted and undeleted, and is still whole two minutes later", async () => {
  const { api, members } = plane;
  await createShop(plane, "shop", { pods: 200, services: 10, configMaps: 205 });
  await api.do("DELETE", "/api/v1/namespaces/shop/configmaps/settings-0");
  const before = await inventory(plane, "shop");
  expect(Object.keys(before).length).toBeGreaterThanOrEqual(500);

  await deleteShop(plane, "shop", () => expect(undelete("shop")).rejects.toThrow("still terminating"));
  const { revision } = (await members.call(0, "kv/put", { key: btoa("marker") })).header;
  await members.run("etcdctl", "compact", "--physical", revision);
  await expect(undelete("shop")).rejects.toThrow("compacted");

  const result = await undelete("shop", `--from=${repository}`);
  const observed = delay(observedMs);
  expect(result).toMatchObject({ source: "repository", restored: Object.keys(before).length + 1, warnings: [] });
  expect.soft(result).toMatchObject({ ownersKeepingUids: [] });
  expect.soft(result.requiredStep).toBeUndefined();
  await provokeCollector(plane, "shop");
  // Meanwhile, the reason for new UIDs: with the old ones, the collector deletes what was restored.
  expect.soft(await replicaSetSurvives("new-uids")).toBe(true);
  expect.soft(await replicaSetSurvives("old-uids", "--keep-uids")).toBe(false);
  await observed;

  expect(await inventory(plane, "shop")).toEqual(before);
  expect((await api.do("GET", "/api/v1/namespaces/shop")).status).toMatchObject({ phase: "Active" });
  expect((await api.do("GET", "/api/v1/persistentvolumes/shop-data")).status).toMatchObject({ phase: "Bound" });
  for (const { spec } of (await api.list("/api/v1/namespaces/shop/services")).items) {
    await api.do("GET", `/apis/networking.k8s.io/v1/ipaddresses/${spec?.["clusterIP"] as string}`);
  }
  expect(await undelete("shop", `--from=${repository}`)).toMatchObject({ restored: 0 });
});
