/** Kubernetes' names, decryption and manifests, against an API server with another `--etcd-prefix` and all three ciphers. */
import { randomBytes } from "node:crypto";
import { readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import * as fc from "fast-check";
import { afterAll, beforeAll, expect, test } from "vitest";
import { parse, stringify } from "yaml";
import { closeClients } from "../../src/cli/etcdctl/connect.ts";
import { program } from "../../src/cli/quorate/program.ts";
import { isObject, type JsonObject, jsonText, parseJson } from "../../src/tools/kubernetes/json.ts";
import { manifestOf } from "../../src/tools/kubernetes/manifest.ts";
import { parseRegistryKey } from "../../src/tools/kubernetes/registry-key.ts";
import { builtInResources, resourcesNamed } from "../../src/tools/kubernetes/resources.ts";
import type { KubeObject } from "../kubernetes/api-client.ts";
import { retryUntil } from "../kubernetes/retry-until.ts";
import { runInProcess } from "../support/command-line.ts";
import { removeFolder, temporaryFolder } from "../support/process.ts";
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

async function run(...args: string[]): Promise<{ exit: number; stdout: string; stderr: string }> {
  const result = await runInProcess(program, [...args, ...plane.members.clientFlags]).finally(closeClients);
  return { exit: result.exit, stdout: result.stdout.toString(), stderr: result.stderr.toString() };
}

const quorate = (...args: string[]): Promise<string> => plane.members.run("quorate", ...args);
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
    controllers: [
      "persistentvolume-binder",
      "pvc-protection",
      "pv-protection",
      "volumeattributesclass-protection-controller",
      "resourcequota",
    ],
  });
  for (const definition of [widgetDefinition, otherDefinition]) {
    await plane.api.create("/apis/apiextensions.k8s.io/v1/customresourcedefinitions", definition);
  }
  await plane.api.create("/api/v1/namespaces", { metadata: { name: "shop" } });
  await retryUntil("widgets are served", () => plane.api.do("GET", "/apis/example.org/v2/widgets"));
  await retryUntil("the objects are created", () => kubectl(readFileSync(objects, "utf8"), "apply", "-f", "-"));
  const pod = "/api/v1/namespaces/shop/pods/scheduled";
  await plane.api.do("POST", `${pod}/binding`, { metadata: { name: "scheduled" }, target: { name: "one" } });
  const debugged = await plane.api.do("GET", pod);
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

test("every name that the API server announces leads to the keys of its objects", async () => {
  interface Announced {
    readonly name: string;
    readonly singularName: string;
    readonly kind: string;
    readonly group?: string;
    readonly namespaced: boolean;
    readonly shortNames?: string[];
  }
  const { resources } = JSON.parse(await plane.kubectl(["api-resources", "--verbs=watch", "-o", "json"])) as {
    resources: Announced[];
  };
  const paths = new Set(["ranges", "example.com/widgets", "example.org/widgets"]);
  for (const { name, singularName, kind, group = "", namespaced, shortNames = [] } of resources) {
    if (name === "widgets") continue;
    for (const type of [name, singularName, kind, `${kind}.${group}`, ...shortNames]) {
      expect(resourcesNamed(type, builtInResources()), type).toMatchObject([
        { plural: name, isNamespaced: namespaced },
      ]);
    }
    paths.add(resourcesNamed(name, builtInResources())[0].path);
  }
  const keys = (await quorate("get", "--prefix", "/clusters/one/", "--keys-only")).trim().split("\n");
  expect(keys.filter((key) => !paths.has(parseRegistryKey(key, "/clusters/one")?.resource ?? ""))).toEqual([]);

  for (const { apiVersion, kind, metadata } of (await served()) as unknown as KubeObject[]) {
    const name = `${kind}.${apiVersion?.split("/").slice(0, -1).join("")}/${metadata.name}`;
    const place = metadata.namespace === undefined ? [] : ["-n", metadata.namespace];
    expect((await run("get", name, ...place, decrypting)).stdout, name).toContain(`uid: ${metadata.uid}`);
  }
  expect(await quorate("get", "wg/lever")).toContain("example.org/widgets/lever");
  expect((await run("get", "widget/gear", "-n", "shop")).stderr).toContain("is ambiguous");
});

test("values of all three ciphers are decrypted, a Secret stays masked, and a wrong key is an error", async () => {
  const wrong = join(folder, "wrong.yaml");
  writeFileSync(wrong, encryptionConfig());
  const ciphers = {
    "secret/login": "aescbc",
    "cm/settings": "aesgcm",
    "cj/report": "aesgcm",
    "widget.example.com/gear": "secretbox",
  };
  for (const [name, cipher] of Object.entries(ciphers)) {
    expect((await run("get", name, "-n", "shop")).stdout).toContain(`encrypted at rest (${cipher}, key key1)`);
    expect((await run("get", name, "-n", "shop", decrypting)).stdout).toContain("\n  namespace: shop\n");
    const failed = await run("get", name, "-n", "shop", "--show-secrets", `--encryption-config=${wrong}`);
    expect(failed).toMatchObject({ exit: 1, stderr: expect.stringContaining(`the ${cipher} key named key1`) });
    for (const command of ["history", "changes"]) {
      expect((await run(command, name, "-n", "shop", `--encryption-config=${wrong}`)).stderr).toContain("is wrong");
    }
    expect(failed.stdout).toMatch(/^(#.*\n)+$/);
  }
  const login = ["secret/login", "-n", "shop", decrypting];
  for (const command of [["get"], ["get", "-w", "json"], ["history"], ["changes", "--diff"]]) {
    expect((await run(...command, ...login)).stdout).not.toMatch(/hunter2|aHVudGVyMg/);
    expect((await run(...command, ...login, "--show-secrets")).stdout).toContain("aHVudGVyMg");
  }
  const stderr = expect.stringContaining("--show-secrets");
  expect(await run("get", "-w", "manifest", ...login)).toMatchObject({ exit: 1, stdout: "", stderr });
});

test("--kind selects by the same names, within a namespace or everywhere", async () => {
  const changed = async (...flags: string[]): Promise<string[]> => {
    const { stdout } = await run("changes", "-w", "json", ...flags);
    return Array.from(stdout.matchAll(/"key":"\/clusters\/one\/([^"]+)"/g), ([, key]) => key).sort();
  };
  expect(await changed("--kind=no,ing", "--kind=wg")).toEqual([
    "example.org/widgets/lever",
    "ingress/shop/web",
    "minions/one",
  ]);
  expect(await changed("--kind=Endpoints,rc,no", "-n", "shop")).toEqual([
    "controllers/shop/old",
    "services/endpoints/shop/db",
  ]);
  expect(await changed("--kind=svc", "-n", "default")).toEqual(["services/specs/default/kubernetes"]);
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
    ...Array.from("0178_+-.:eExXoObB~yn=<#%!&*|>'\" \t\n\r\u0085\u2028\ufeff\ufffeé"),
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

  await kubectl("", "delete", "-f", objects, "--cascade=background", "--force", "--grace-period=0", "--timeout=60s");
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

test("a deleted object is named in history and undelete", async () => {
  await kubectl("", "delete", "deploy/web", "ing/web", "sc/fast");
  expect(await quorate("history", "deploy/web", "-n", "shop")).toMatch(/^revision \d+.*deleted/);
  await quorate("undelete", "deploy/web", "-n", "shop", "--yes");
  await quorate("undelete", "--key=sc/fast", "--yes");
  await expect(kubectl("", "get", "ing/web")).rejects.toThrow("not found");
  await quorate("undelete", "--kind=ing", "-n", "shop", "--yes");
  await kubectl("", "get", "deploy/web", "ing/web", "sc/fast");
});

test("revert takes a name", async () => {
  const { metadata } = await plane.api.do("GET", "/api/v1/namespaces/shop/secrets/login");
  for (const name of ["secret/login", "sa/robot"]) await kubectl("", "label", name, "mistake=yes");
  const plan = await quorate(
    "revert",
    "secret/login",
    "-n",
    "shop",
    `--since=${metadata.resourceVersion}`,
    decrypting,
    "--dry-run",
  );
  expect(plan).toContain("login");
  expect(plan).not.toMatch(/robot|aHVudGVyMg/);
});
