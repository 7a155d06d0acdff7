import { expect, test } from "vitest";
import { propose, put } from "../../../test/support/member.ts";
import { VirtualCluster } from "../../../test/support/virtual-cluster.ts";
import { DeleteRangeRequest } from "../../wire/gen/etcdserverpb/rpc.ts";
import { KubernetesStore } from "./kubernetes-store.ts";

type Keys = Readonly<Record<string, string>>;

const object = "k8s\0";
const application = { "/app/config": "{}", status: "ok" };
const event = { "/registry/events/default/a": object };
const compactionKey = { compact_rev_key: "0" };

function namespaces(prefix: string, value = object): Keys {
  return { [`${prefix}/namespaces/default`]: value, [`${prefix}/namespaces/kube-system`]: value };
}

function many(keyOf: (at: number) => string): Keys {
  return Object.fromEntries(Array.from({ length: 200 }, (_, at) => [keyOf(at), "v"]));
}

/** @returns the verdicts before and after the keys below `deleted` are deleted. */
async function verdicts(keys: Keys, deleted: string): Promise<boolean[]> {
  const cluster = await VirtualCluster.bootstrap(1);
  const [{ member, platform }] = cluster.members;
  const kubernetes = new KubernetesStore(member.store, platform.clock);
  const check = async (): Promise<boolean> => {
    kubernetes.tick();
    await cluster.scheduler.runFor(1_000);
    return kubernetes.isDetected;
  };
  await cluster.run(Promise.all(Object.entries(keys).map(([key, value]) => put(member, key, value))));
  const before = await check();
  const range = { key: Buffer.from(deleted), rangeEnd: Buffer.from(`${deleted}~`), prevKv: false };
  await cluster.run(propose(member, "deleteRange", DeleteRangeRequest.encode(range).finish()));
  return [before, await check()];
}

test.each<[string, Keys]>([
  ["the default prefix", namespaces("/registry")],
  ["no prefix", namespaces("")],
  ["OpenShift's prefix", namespaces("/kubernetes.io")],
  ["a deep prefix", namespaces("/clusters/eu/prod/registry")],
  ["JSON", namespaces("/registry", '{"kind":"Namespace","apiVersion":"v1"}')],
  ["encryption", namespaces("/registry", "k8s:enc:kms:v2:")],
  ["a prefix after other keys", { ...many((at) => `/a${at}`), ...many((at) => `/b/${at}/c`), ...namespaces("/z/z") }],
  ["only Events", event],
  ["one resource and the compaction key", { "/custom/pods/default/a": object, ...compactionKey }],
])("a store with %s belongs to Kubernetes until its keys are deleted", async (_, keys) => {
  expect(await verdicts(keys, "/")).toEqual([true, false]);
});

test.each<[string, Keys]>([
  ["the compaction key", compactionKey],
  ["an Event", event],
  ["a Lease", { "/registry/leases/kube-system/leader": object }],
  ["one namespace", { "/registry/namespaces/default": object }],
  ["an object as its first key", { "/a": object }],
  ["namespaces in another format", namespaces("/registry", '{"owner":"ann"}')],
  ["namespaces below two prefixes", { "/x/namespaces/default": object, "/y/namespaces/kube-system": object }],
  ["an image registry", many((at) => `/registry/images/${at}`)],
])("an application's store with %s does not belong to Kubernetes", async (_, keys) => {
  expect(await verdicts({ ...application, ...keys }, "/none")).toEqual([false, false]);
});

test.each(['{"kind":"order-placed","id":7}', '{"kind":"Order"}', '{"apiVersion":"2","kind":"Order"}'])(
  "a store with only an application's events, such as %s, does not belong to Kubernetes",
  async (value) => {
    expect(await verdicts({ "/shop/events/1": value }, "/none")).toEqual([false, false]);
  },
);

test("an application's deleted keys do not count as Events, and expired Events do not hide the others", async () => {
  expect(await verdicts({ "/z/config": "{}", ...event }, "/z/")).toEqual([false, false]);
  expect(await verdicts({ "/registry/events/a/a": object, ...event }, "/registry/events/a/")).toEqual([true, true]);
});
