/** Kubernetes' names, decryption and manifests, against an API server with another `--etcd-prefix` and all three ciphers. */
import { randomBytes } from "node:crypto";
import { readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import * as fc from "fast-check";
import { afterAll, beforeAll, expect, test } from "vitest";
import { parse, stringify } from "yaml";
import { isObject, type JsonObject, jsonText, parseJson } from "../../src/tools/kubernetes/json.ts";
import { manifestOf } from "../../src/tools/kubernetes/manifest.ts";
import type { KubeObject } from "../kubernetes/api-client.ts";
import { retryUntil } from "../kubernetes/retry-until.ts";
import { program, removeFolder, runAsync, type RunResult, temporaryFolder } from "../support/process.ts";
import { ControlPlane } from "./control-plane.ts";
import { widgetDefinition } from "./shop.ts";

const folder = temporaryFolder();
const config = join(folder, "encryption.yaml");
const decrypting = `--encryption-config=${config}`;
const objects = join(import.meta.dirname, "many-kinds.yaml");
let plane: ControlPlane;

const schema = { openAPIV3Schema: { type: "object", "x-kubernetes-preserve-unknown-fields": true } };
const column = { name: "Size", type: "integer", jsonPath: ".spec.size" };
/** The same plural in a second group. Its versions share a schema and differ in their columns. */
const otherDefinition = {
  ...widgetDefinition,
  metadata: { name: "widgets.example.org" },
  spec: {
    group: "example.org",
    scope: "Cluster",
    names: { plural: "widgets", kind: "Widget", shortNames: ["wg"] },
    versions: [
      { name: "v1", served: true, storage: true, schema, subresources: { status: {} } },
      {
        name: "v2",
        served: true,
        storage: false,
        schema,
        subresources: { status: {} },
        additionalPrinterColumns: [column],
      },
    ],
  },
};

function encryptionConfig(): string {
  const provider = (name: string, size: number): object => ({
    [name]: { keys: [{ name: "key1", secret: randomBytes(size).toString("base64") }] },
  });
  const resources = [
    { resources: ["secrets"], providers: [provider("aescbc", 32), { identity: {} }] },
    { resources: ["configmaps", "*.batch"], providers: [provider("aesgcm", 16)] },
    { resources: ["*.example.com"], providers: [provider("secretbox", 32)] },
  ];
  return stringify({ apiVersion: "apiserver.config.k8s.io/v1", kind: "EncryptionConfiguration", resources });
}

const quorate = (...args: string[]): Promise<string> => plane.members.run("quorate", ...args);
const run = (...args: string[]): Promise<RunResult> =>
  runAsync(program("quorate"), [...args, ...plane.members.clientFlags]);
const kubectl = (input: string, ...args: string[]): Promise<string> => plane.kubectl([...args, "-n", "shop"], input);

async function served(): Promise<JsonObject[]> {
  const list = parseJson(await kubectl("", "get", "-f", objects, "-o", "json", "--show-managed-fields"));
  return (list as { items: JsonObject[] }).items;
}

const isBound = async (): Promise<boolean> =>
  (await plane.api.do("GET", "/api/v1/namespaces/shop/persistentvolumeclaims/data")).status?.["phase"] === "Bound";

beforeAll(async () => {
  writeFileSync(config, encryptionConfig());
  plane = await ControlPlane.start({
    apiServerFlags: ["--etcd-prefix=/clusters/one", `--encryption-provider-config=${config}`],
    controllers: ["persistentvolume-binder", "pvc-protection", "pv-protection", "resourcequota"],
  });
  for (const definition of [widgetDefinition, otherDefinition]) {
    await plane.api.create("/apis/apiextensions.k8s.io/v1/customresourcedefinitions", definition);
  }
  await plane.api.create("/api/v1/namespaces", { metadata: { name: "shop" } });
  await retryUntil("widgets are served", () => plane.api.do("GET", "/apis/example.org/v2/widgets"));
  await retryUntil("the objects are created", () => kubectl(readFileSync(objects, "utf8"), "apply", "-f", "-"));
  const pod = "/api/v1/namespaces/shop/pods/scheduled";
  await plane.api.do("POST", `${pod}/binding`, { metadata: { name: "scheduled" }, target: { name: "one" } });
  const debugged = (await plane.api.do("GET", pod)) as KubeObject & { spec: object };
  const ephemeralContainers = [{ name: "debug", image: "example.invalid/shell" }];
  await plane.api.do("PUT", `${pod}/ephemeralcontainers`, {
    ...debugged,
    spec: { ...debugged.spec, ephemeralContainers },
  });
  await retryUntil("the claim is bound", isBound);
});

afterAll(async () => {
  await plane?.stop();
  removeFolder(folder);
});

/** What users set. Applying a manifest to an existing object must leave it unchanged. */
function contentOf({ metadata, status, ...fields }: JsonObject): JsonObject {
  const { name, labels } = metadata as JsonObject;
  return { ...fields, name, labels, ...(fields["kind"] === "Widget" && { status }) };
}

async function manifestsOf(items: readonly JsonObject[], ...flags: string[]): Promise<string> {
  const names = items.map(({ kind, metadata }) => `${kind as string} ${(metadata as JsonObject)["name"] as string}`);
  const { stdout } = await run(
    "get",
    "--prefix",
    "/clusters/one/",
    "-w",
    "manifest",
    "--show-secrets",
    decrypting,
    ...flags,
  );
  const documents = stdout.split(/^(?=---$)/m).filter((text) => {
    const { kind, metadata } = parse(text) as KubeObject;
    return names.includes(`${kind} ${metadata.name}`);
  });
  expect(documents).toHaveLength(items.length);
  return documents.join("");
}

test("the API server accepts the manifests of the objects that it has created itself", async () => {
  const { stdout, stderr } = await run(
    "get",
    "--prefix",
    "/clusters/one/",
    "-w",
    "manifest",
    "--show-secrets",
    decrypting,
  );
  expect(stderr.match(/one\/\w+/g)).toEqual(["one/ranges"]);
  expect(stdout).toMatch(/kind: APIService[^]*kind: FlowSchema/);
  await plane.kubectl(["apply", "--dry-run=server", "-f", "-"], stdout);
});

test("a definition, which is stored in v1beta1, has the manifest of v1", async () => {
  for (const name of ["widgets.example.com", "widgets.example.org"]) {
    const key = `/clusters/one/apiextensions.k8s.io/customresourcedefinitions/${name}`;
    const { spec } = await plane.api.do("GET", `/apis/apiextensions.k8s.io/v1/customresourcedefinitions/${name}`);
    const manifest = {
      apiVersion: "apiextensions.k8s.io/v1",
      kind: "CustomResourceDefinition",
      metadata: { name },
      spec,
    };
    expect(parse(await quorate("get", key, "-w", "manifest"))).toEqual(manifest);
  }
});

test("kubectl reads every string of a manifest as it is stored", async () => {
  const pieces = [
    ..."0178_+-.:eExXoObB~yn=<#%!&*|>'\" \t\n\r\u0085\u2028\ufeffé",
    "inf",
    "NaN",
    "null",
    "2001-1-1",
    "---",
  ];
  const text = fc.string({ unit: fc.constantFrom(...pieces), maxLength: 4 });
  const known = [
    "0o14",
    "0X1F",
    "-_1",
    "1e3",
    "1_0.0",
    "<<",
    "1:20",
    "2001-1-1T1:1:1Z",
    " a\nb",
    "a\n\n",
    "\n ",
    "x".repeat(2000),
  ];
  const texts = [...known, ...(await fc.sample(text, { numRuns: 3000, seed: 1 }))];
  const spec = { texts, byText: Object.fromEntries(texts.map((each) => [each, each])) };
  const widgets = "/apis/example.com/v1/namespaces/default/widgets";
  await plane.api.create(widgets, { apiVersion: "example.com/v1", kind: "Widget", metadata: { name: "texts" }, spec });
  const manifest = await quorate(
    "get",
    "/clusters/one/example.com/widgets/default/texts",
    "-w",
    "manifest",
    decrypting,
  );
  const read = await plane.kubectl(["create", "--dry-run=client", "-o", "json", "-f", "-"], manifest);
  expect((JSON.parse(read) as KubeObject).spec).toEqual(spec);
});

test("manifests apply to the objects, recreate them after a deletion, and apply to and replace the new ones", async () => {
  const before = await served();
  const manifests = await manifestsOf(before);
  await kubectl(manifests, "apply", "-f", "-");
  expect((await served()).map(contentOf)).toEqual(before.map(contentOf));
  const replace = async (): Promise<void> => {
    const items = (await served()).map((live, index) => manifestOf(before[index], live));
    await kubectl(jsonText({ apiVersion: "v1", kind: "List", items }), "replace", "-f", "-");
  };
  await replace();
  expect((await served()).map(contentOf)).toEqual(before.map(contentOf));

  await kubectl("", "delete", "-f", objects, "--cascade=background", "--force", "--grace-period=0");
  const { clusterIP, ports } = before.find(({ spec }) => isObject(spec) && spec["type"] === "LoadBalancer")![
    "spec"
  ] as JsonObject;
  await plane.api.create("/api/v1/namespaces/shop/services", {
    metadata: { name: "taker" },
    spec: { type: "NodePort", clusterIP, ports },
  });
  await kubectl(manifests, "apply", "-f", "-");
  await retryUntil("the claim is bound", isBound);
  const assigned = /"(uid|resourceVersion|nodePort|healthCheckNodePort|clusterIPs?|[\w./]*controller-uid)":[^,}]*/g;
  const comparable = (object: JsonObject): string => jsonText(contentOf(object)).replace(assigned, "$1");
  const after = await served();
  const differing = after.filter((object, index) => comparable(object) !== comparable(before[index]));
  // The scheduler places this Pod again, and its debug container is gone.
  expect(differing).toMatchObject([{ metadata: { name: "scheduled" } }]);
  expect(differing[0]["spec"]).not.toHaveProperty("nodeName");
  const chosen = await plane.api.do("GET", "/api/v1/namespaces/shop/services/chosen");
  expect(chosen.spec).toMatchObject({ clusterIP: "10.96.0.10", ports: [{ nodePort: 30053 }] });

  await kubectl(manifests, "apply", "-f", "-");
  await replace();
  expect((await served()).map(contentOf)).toEqual(after.map(contentOf));
});
