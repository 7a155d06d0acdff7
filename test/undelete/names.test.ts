/** Kubernetes' names and plain keys of the same form, in a cluster, a snapshot and a backup. */
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { expect, test } from "vitest";
import { methods } from "../../src/client/methods.ts";
import { bytes, get, put } from "../support/client.ts";
import { message, protobufObject } from "../support/kubernetes-values.ts";
import { startPastMember } from "../support/past-member.ts";

const definitions = "apiextensions.k8s.io/customresourcedefinitions";

async function start() {
  const member = await startPastMember();
  const { client } = member;
  const object = (key: string, apiVersion: string, kind: string): Promise<unknown> => {
    const value = protobufObject(apiVersion, kind, [1, message([1, key.split("/").at(-1)!], [5, key])]);
    return client.call(methods.put, { key: bytes(key), value });
  };
  return {
    ...member,
    object,
    addCluster: (prefix: string) => object(`${prefix}/namespaces/kube-system`, "v1", "Namespace"),
    remove: (key: string) => client.call(methods.deleteRange, { key: bytes(key) }),
    compact: () => member.play("other=1 compact"),
    /** The key that `history` selects, or its error. */
    selected: async (...args: string[]): Promise<string> => {
      const { stdout, stderr } = await member.quorate("history", "-w", "json", ...args);
      return stdout === "" ? stderr : (JSON.parse(stdout) as { key: string }).key;
    },
    define: (group: string, plural: string, kind: string, shortNames: string[] = []) => {
      const spec = { group, scope: "Namespaced", names: { plural, kind, shortNames } };
      const definition = { apiVersion: "apiextensions.k8s.io/v1beta1", kind: "CustomResourceDefinition", spec };
      return put(client, `/k8s/${definitions}/${plural}.${group}`, JSON.stringify(definition));
    },
  };
}

test("a key that looks like a name stays a key, also beside an object of that name and after its deletion", async () => {
  const { client, quorate, object, addCluster, remove, selected } = await start();
  expect((await quorate("get", "service/db")).stderr).toMatch(/^Error: service\/db does not exist/);
  await addCluster("/registry");
  await object("/registry/services/specs/default/db", "v1", "Service");
  expect((await quorate("get", "service/db")).stdout).toContain("kind: Service");
  await put(client, "service/db", "plain");
  await put(client, "service/db-replica", "plain");
  expect(await quorate("get", "service/db")).toMatchObject({
    stdout: expect.stringContaining("\nplain\n"),
    stderr: "",
  });
  expect(await selected("service/db", "-n", "default")).toBe("/registry/services/specs/default/db");

  await client.call(methods.deleteRange, { key: bytes("service/"), rangeEnd: bytes("service0") });
  await remove("/registry/services/specs/default/db");
  expect((await quorate("get", "service/db")).stderr).toMatch(/read as a key[^]*Error: service\/db does not exist/);
  expect(await selected("service/db")).toBe("service/db");
  expect((await quorate("undelete", "service/db", "--yes")).exit).toBe(0);
  expect([await get(client, "service/db"), await get(client, "service/db-replica")]).toEqual(["plain", "plain"]);
  expect(await get(client, "/registry/services/specs/default/db")).toBeUndefined();
});

test("a deleted key that only the backup has stays a key", async () => {
  const { client, quorate, repository, play, addCluster, remove, selected } = await start();
  await addCluster("/registry");
  await put(client, "node/1", "plain");
  await play("save");
  await remove("node/1");
  await play("other=1 compact save other=2 compact save other=3 compact");
  expect(await selected("node/1", `--from=${repository}`)).toBe("node/1");
  await quorate("undelete", "node/1", "--yes", `--from=${repository}`);
  expect(await get(client, "node/1")).toBe("plain");
});

test("types are resolved as by kubectl, and an ambiguous or unknown one is an error", async () => {
  const { addCluster, define, selected, quorate } = await start();
  await addCluster("/k8s");
  await define("example.com", "widgets", "Widget", ["wg"]);
  await define("example.org", "widgets", "Widget");
  await define("serving.knative.dev", "services", "Service", ["ksvc", "po"]);
  await define("example.com", "limits", "Limit");
  const paths = {
    "Deployments.v1.apps": "deployments",
    "events.events.k8s.io": "events",
    "pods.v1.": "pods",
    po: "pods",
    service: "services/specs",
    ksvc: "serving.knative.dev/services",
    "service.serving.knative.dev": "serving.knative.dev/services",
    limits: "example.com/limits",
    wg: "example.com/widgets",
    "widget.v1beta2.example.org": "example.org/widgets",
  };
  for (const [type, path] of Object.entries(paths)) {
    expect(await selected(`${type}/a`, "-n", "shop"), type).toBe(`/k8s/${path}/shop/a`);
  }
  expect(await selected("no/a", "-n", "shop")).toBe("/k8s/minions/a");
  for (const args of [
    ["get", "widget/a"],
    ["undelete", "--key=widgets/a", "-n", "shop"],
    ["changes", "--kind=widget"],
  ]) {
    const stderr = expect.stringContaining("is ambiguous: use widgets.example.com or widgets.example.org");
    expect(await quorate(...args)).toMatchObject({ exit: 1, stderr });
  }
  expect(await selected("deploymnt/a", "-n", "shop")).toMatch(/^Error: no resource type is named deploymnt/);
  expect(await selected("deployments.batch/a", "-n", "shop")).toMatch(/^Error: no resource type is named/);
  expect((await quorate("get", "deploymnt/a")).stderr).toContain("no resource type is named deploymnt");
  expect((await quorate("get", "/k8s/pods/shop/a", "-n", "shop")).exit).toBe(128);

  await addCluster("/second");
  expect(await selected("po/a", "-n", "shop")).toContain("select one with --etcd-prefix");
  expect(await selected("po/a", "--etcd-prefix=second/")).toBe("/second/pods/default/a");
});

test("a deleted definition is found in the cluster's history, in a snapshot and in a backup", async () => {
  const { client, folder, repository, quorate, play, snapshot, addCluster, define, remove, compact, selected } =
    await start();
  const key = "/k8s/example.com/widgets/shop/gear";
  await addCluster("/k8s");
  await define("example.com", "widgets", "Widget", ["wg"]);
  const widget = { apiVersion: "example.com/v1", kind: "Widget", metadata: { name: "gear", namespace: "shop" } };
  const revision = await put(client, key, JSON.stringify(widget));
  await remove(key);
  await remove(`/k8s/${definitions}/widgets.example.com`);
  await define("example.com", "gadgets", "Gadget");
  expect(await selected("wg/gear", "-n", "shop")).toBe(key);
  const file = join(folder, "snapshot.db");
  writeFileSync(file, await snapshot("save"));
  await compact();
  await play("later=1 save later=2 compact");

  const name = ["wg/gear", "-n", "shop"];
  expect(await selected(...name)).toContain("use PLURAL.GROUP");
  expect(await selected("widgets.example.com/gear", "-n", "shop")).toBe(key);
  expect(await selected(...name, `--from=${repository}`)).toBe(key);
  for (const source of [`--snapshot=${file}`, `--from=${repository}`]) {
    expect((await quorate("get", ...name, `--rev=${revision}`, source)).stdout, source).toContain("kind: Widget");
  }
  const window = [`--from=${repository}`, `--since=${revision}`, `--until=${revision + 3}`];
  const { stdout } = await quorate("changes", "--kind=wg", ...window);
  expect(stdout).toContain("gear");
  expect(stdout).not.toContain("gadgets");
  const plan = await quorate("undelete", ...name, `--from=${repository}`, "--dry-run", "-w", "json");
  expect(plan.stdout).toContain(key);
});
