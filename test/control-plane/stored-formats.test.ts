/** An API server with another `--etcd-prefix`, CBOR storage and encrypted Secrets: `get` against kubectl, and `undelete`. */
import { randomBytes } from "node:crypto";
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { afterAll, beforeAll, expect, test } from "vitest";
import { parse, parseAllDocuments } from "yaml";
import type { KubeObject } from "../kubernetes/api-client.ts";
import { removeFolder, temporaryFolder } from "../support/process.ts";
import type { UndeleteJson } from "../support/undelete-cases.ts";
import { ControlPlane } from "./control-plane.ts";
import { createShop, deleteShop, inventory, provokeCollector } from "./shop.ts";

const folder = temporaryFolder();
let plane: ControlPlane;

beforeAll(async () => {
  const encryption = join(folder, "encryption.json");
  const providers = [{ aescbc: { keys: [{ name: "key1", secret: randomBytes(32).toString("base64") }] } }];
  const resources = [{ resources: ["secrets"], providers }];
  writeFileSync(
    encryption,
    JSON.stringify({ apiVersion: "apiserver.config.k8s.io/v1", kind: "EncryptionConfiguration", resources }),
  );
  plane = await ControlPlane.start({
    apiServerFlags: [
      "--etcd-prefix=/clusters/one",
      `--encryption-provider-config=${encryption}`,
      "--feature-gates=CBORServingAndStorage=true",
    ],
  });
  await createShop(plane, "shop", { pods: 5, services: 2, configMaps: 2 });
});

afterAll(async () => {
  await plane?.stop();
  removeFolder(folder);
});

test("get shows what kubectl shows", async () => {
  await plane.stopControllers();
  const kinds =
    "pods,services,endpoints,endpointslices,configmaps,serviceaccounts,pvc,pv,deployments,replicasets,statefulsets,controllerrevisions," +
    "jobs,cronjobs,roles,rolebindings,clusterroles,namespaces,priorityclasses,flowschemas,ipaddresses,servicecidrs,widgets";
  const options = { version: "1.1", schema: "core" } as const;
  const served = parse(await plane.kubectl(["get", kinds, "-A", "-o", "yaml", "--show-managed-fields"]), options) as {
    items: KubeObject[];
  };
  const text = await plane.members.run("quorate", "get", "--prefix", "/clusters/one/", "--show-managed-fields");
  const stored = new Map(
    parseAllDocuments(text, options)
      .map((document) => document.toJS() as KubeObject | null)
      .map((object) => [object?.metadata?.uid, object]),
  );
  expect(new Set(served.items.map(({ kind }) => kind)).size).toBe(kinds.split(",").length);
  for (const object of served.items)
    expect.soft(stored.get(object.metadata.uid), `${object.kind} ${object.metadata.name}`).toEqual(object);
  expect(text).toMatch(/widgets\/shop\/gear \(example.com\/v1 Widget, cbor,/);
  expect(text).toMatch(/secrets\/shop\/login \(encrypted at rest \(aescbc, key key1\)/);
  expect(text).toContain("(apiextensions.k8s.io/v1beta1 CustomResourceDefinition, json,");
  expect(text).not.toMatch(/Cannot be decoded|"#\d+":/);
  await plane.startControllers();
});

test("with encrypted Secrets, owners keep their UIDs, and restarting the controller manager keeps the namespace whole", async () => {
  const before = await inventory(plane, "shop");
  await deleteShop(plane, "shop");
  const undelete = async (flag: string): Promise<UndeleteJson> =>
    JSON.parse(await plane.members.run("quorate", "undelete", "--namespace=shop", "-w", "json", flag)) as UndeleteJson;
  const plan = await undelete("--dry-run");
  expect(plan.requiredStep).toContain("Restart");
  expect(plan.keys.filter(({ newUid }) => newUid !== undefined)).toEqual([]);
  // No live Widget confirms the encoding, and no live Secret the key.
  expect(plan.warnings).toMatchObject([
    { code: "encoding-unconfirmed", keys: { length: 1 } },
    { code: "key-unconfirmed", keys: { length: 2 } },
    { code: "encrypted", keys: { length: 2 } },
  ]);
  await plane.stopControllers();
  await plane.startControllers();
  await undelete("--yes");
  await provokeCollector(plane, "shop");
  expect(await inventory(plane, "shop")).toEqual(before);
  expect(await undelete("--yes")).toMatchObject({ restored: 0 });
});
