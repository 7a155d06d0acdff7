/**
 * Deletes objects, changes the cluster, and undeletes them, in seeded rounds. After each round every kind lists, a restarted API
 * server becomes ready, and each selected key is back or named as skipped. `QUORATE_SEED` selects other rounds.
 */
import { randomBytes, randomUUID } from "node:crypto";
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { afterAll, beforeAll, expect, test } from "vitest";
import { SeededRandom } from "../../src/platform/virtual/index.ts";
import { retryUntil } from "../kubernetes/retry-until.ts";
import { program, removeFolder, runAsync, temporaryFolder } from "../support/process.ts";
import type { UndeleteJson } from "../support/undelete-cases.ts";
import { ControlPlane } from "./control-plane.ts";
import { pollUntil } from "./shop.ts";

const deletions = ["namespace", "widgets", "keys", "definition"] as const;
const rotations = ["none", "retire", "keep"] as const;
const upgrades = ["none", "drop version", "add version", "recreate"] as const;

interface Round {
  readonly deletion: (typeof deletions)[number];
  readonly rotation: (typeof rotations)[number];
  readonly upgrade: (typeof upgrades)[number];
  readonly provider: string;
  /** Another namespace has a Secret, which shows the key in use. */
  readonly hasWitness: boolean;
  /** A copy of the API server's file, with the retired keys at its end. */
  readonly passesConfig: boolean;
  readonly recreatesKey: boolean;
}

const random = new SeededRandom(Number(process.env["QUORATE_SEED"] ?? 1));
const pick = <Item>(items: readonly Item[]): Item => items[random.below(items.length)];
const draw = (): Round => ({
  deletion: pick(deletions),
  rotation: pick(rotations),
  upgrade: pick(upgrades),
  provider: pick(["aescbc", "aesgcm", "secretbox"]),
  hasWitness: random.below(3) > 0,
  passesConfig: random.below(2) === 0,
  recreatesKey: random.below(2) === 0,
});
const rounds: Round[] = [
  {
    ...draw(),
    deletion: "namespace",
    rotation: "retire",
    upgrade: "drop version",
    passesConfig: false,
    hasWitness: false,
  },
  { ...draw(), deletion: "widgets", rotation: "none", upgrade: "none", passesConfig: true },
  ...(process.env["QUORATE_SAMPLE"] === "1" ? ["aesgcm"] : ["aescbc", "aesgcm", "secretbox"]).map(
    (provider): Round => ({
      deletion: "keys",
      rotation: "retire",
      upgrade: "none",
      provider,
      hasWitness: true,
      passesConfig: true,
      recreatesKey: false,
    }),
  ),
  ...Array.from({ length: process.env["QUORATE_SAMPLE"] === "1" ? 0 : 6 }, draw),
];

const folder = temporaryFolder();
const configFile = join(folder, "encryption.json");
// The default reconciler, whose key shows a restart. It rejects a loopback address; this one is only published.
const reconciler = ["--endpoint-reconciler-type=lease", "--advertise-address=192.0.2.1"];
const apiServerFlags = [`--encryption-provider-config=${configFile}`, ...reconciler];
const definitions = "/apis/apiextensions.k8s.io/v1/customresourcedefinitions";
let providers: object[] = [];
let plane: ControlPlane;

const newProvider = (type: string, name: string): object => ({
  [type]: { keys: [{ name, secret: randomBytes(32).toString("base64") }] },
});

function configure(list: object[]): void {
  providers = list;
  writeConfig(configFile, list);
}

function writeConfig(file: string, list: object[]): void {
  const resources = [{ resources: ["secrets"], providers: list }];
  writeFileSync(
    file,
    JSON.stringify({ apiVersion: "apiserver.config.k8s.io/v1", kind: "EncryptionConfiguration", resources }),
  );
}

beforeAll(async () => {
  configure([newProvider("aescbc", "first")]);
  plane = await ControlPlane.start({ apiServerFlags, controllers: ["namespace", "garbagecollector"] });
  await plane.stopControllers();
});

afterAll(async () => {
  await plane?.stop();
  removeFolder(folder);
});

async function restart(): Promise<void> {
  await plane.apiServer.kill();
  await plane.apiServer.restart(apiServerFlags);
}

/** The keys of the namespace's objects, and of the Namespace. */
async function keysOf(namespace: string): Promise<string[]> {
  const keys = (await plane.members.run("etcdctl", "get", "--prefix", "--keys-only", "/registry/")).split("\n");
  return keys.filter((key) => key.split("/").includes(namespace) && !key.startsWith("/registry/events/"));
}

/** @param versions - the last one is stored. */
function definition(group: string, versions: readonly string[], kind = "Widget"): object {
  const schema = { openAPIV3Schema: { type: "object" } };
  return {
    apiVersion: "apiextensions.k8s.io/v1",
    kind: "CustomResourceDefinition",
    metadata: { name: `widgets.${group}` },
    spec: {
      group,
      scope: "Namespaced",
      names: { plural: "widgets", kind },
      versions: versions.map((name) => ({ name, served: true, storage: name === versions.at(-1), schema })),
    },
  };
}

async function populate(namespace: string, group: string): Promise<void> {
  const { api } = plane;
  await api.do("POST", definitions, definition(group, ["v1beta1"]));
  await api.create("/api/v1/namespaces", { metadata: { name: namespace } });
  const type = { apiVersion: `${group}/v1beta1`, kind: "Widget" };
  const widgets = `/apis/${type.apiVersion}/namespaces/${namespace}/widgets`;
  await api.create(widgets, { ...type, metadata: { name: "w" } });
  const { uid } = (await api.do<{ metadata: { uid: string } }>("GET", `${widgets}/w`)).metadata;
  for (const resource of ["secrets", "configmaps"]) {
    for (const metadata of [{ name: "free" }, { name: "owned", ownerReferences: [{ ...type, name: "w", uid }] }])
      await api.do("POST", `/api/v1/namespaces/${namespace}/${resource}`, { metadata });
  }
  const requests = [{ name: "gpu", exactly: { deviceClassName: "gpu" } }];
  await api.do("POST", `/apis/resource.k8s.io/v1/namespaces/${namespace}/resourceclaims`, {
    metadata: { name: "gpu" },
    spec: { devices: { requests } },
  });
}

/** @returns the arguments that select the deletion, once it has finished. */
async function remove(deletion: Round["deletion"], namespace: string, group: string): Promise<string[]> {
  const widget = `/apis/${group}/v1beta1/namespaces/${namespace}/widgets/w`;
  const free = ["secrets", "configmaps"].map((resource) => `/api/v1/namespaces/${namespace}/${resource}/free`);
  const paths = {
    namespace: [`/api/v1/namespaces/${namespace}`],
    widgets: [widget],
    keys: free,
    definition: [`${definitions}/widgets.${group}`],
  };
  const collected = deletion === "keys" ? [] : free.map((path) => path.replace(/free$/, "owned"));
  const isGone = (path: string): Promise<unknown> =>
    pollUntil(`${path} is gone`, async () => (await plane.api.call("GET", path)).status === 404);
  await plane.startControllers();
  // The garbage collector must know a kind before its definition is deleted.
  const absent = { apiVersion: `${group}/v1beta1`, kind: "Widget", name: "absent", uid: randomUUID() };
  const probes = `/api/v1/namespaces/${namespace}/configmaps`;
  await plane.api.do("POST", probes, { metadata: { name: "probe", ownerReferences: [absent] } });
  await isGone(`${probes}/probe`);
  // A write separates this deletion from the next.
  await plane.api.do("POST", probes, { metadata: { name: "separator" } });
  for (const path of paths[deletion]) await plane.api.do("DELETE", path);
  for (const path of [...paths[deletion], ...collected]) await isGone(path);
  await plane.stopControllers();
  return {
    namespace: [`--namespace=${namespace}`],
    widgets: [`/registry/${group}/widgets/`],
    keys: ["secrets", "configmaps"].map((resource) => `--key=/registry/${resource}/${namespace}/free`),
    definition: [`/registry/apiextensions.k8s.io/customresourcedefinitions/widgets.${group}`],
  }[deletion];
}

async function rotate({ rotation, provider }: Round, name: string): Promise<void> {
  if (rotation === "none") return;
  configure([newProvider(provider, name), ...providers]);
  await restart();
  for (const secret of (await plane.api.list("/api/v1/secrets")).items) {
    const { namespace, name: own } = secret.metadata as { namespace: string; name: string };
    await plane.api.do("PUT", `/api/v1/namespaces/${namespace}/secrets/${own}`, secret);
  }
  if (rotation === "keep") return;
  configure(providers.slice(0, 1));
  await restart();
}

async function upgrade({ upgrade: kind, deletion }: Round, group: string): Promise<void> {
  const name = `widgets.${group}`;
  const apply = (object: object): Promise<string> =>
    plane.kubectl(["apply", "--validate=false", "-f", "-"], JSON.stringify(object));
  // With the deletion of other keys, the Widget is live, and an operator would migrate it first.
  if (kind === "none" || deletion === "keys") return;
  if (kind === "recreate") {
    await plane.kubectl(["delete", "crd", name, "--ignore-not-found"]);
    return void (await apply(definition(group, ["v2"], "Gadget")));
  }
  await apply(definition(group, ["v1beta1", "v1"]));
  if (kind === "add version") return;
  await plane.kubectl([
    "patch",
    "crd",
    name,
    "--subresource=status",
    "--type=merge",
    "-p",
    '{"status":{"storedVersions":["v1"]}}',
  ]);
  await apply(definition(group, ["v1"]));
}

test.each(rounds.map((round, index) => [index, JSON.stringify(round), round] as const))(
  "round %i: %s",
  async (index, _, round) => {
    const { api, members } = plane;
    const [namespace, group] = [`shop-${index}`, `g${index}.example.com`];
    await plane.kubectl(["delete", "secrets", "--all", "--all-namespaces"]);
    if (round.hasWitness) await api.do("POST", "/api/v1/namespaces/default/secrets", { metadata: { name: "witness" } });
    await populate(namespace, group);
    const before = await keysOf(namespace);
    const selection = await remove(round.deletion, namespace, group);
    const left = await keysOf(namespace);
    const deleted = before.filter((key) => !left.includes(key));
    expect(deleted.length).toBeGreaterThan(1);

    const earlier = providers;
    await rotate(round, `key-${index}`);
    const copy = join(folder, "copy.json");
    writeConfig(copy, [...new Set([...providers, ...earlier])]);
    await upgrade(round, group);
    if (round.recreatesKey && round.deletion === "keys")
      await api.do("POST", `/api/v1/namespaces/${namespace}/configmaps`, { metadata: { name: "free" } });
    const config = round.passesConfig ? [`--encryption-config=${copy}`] : [];
    const args = [
      "undelete",
      ...selection,
      ...config,
      "--yes",
      "-w",
      "json",
      "--command-timeout=30s",
      ...members.clientFlags,
    ];
    const { code, stdout, stderr } = await runAsync(program("quorate"), args);
    expect(stdout, stderr).not.toBe("");
    const { skipped, warnings } = JSON.parse(stdout) as UndeleteJson;

    const present = await keysOf(namespace);
    const absent = deleted.filter((key) => !present.includes(key));
    const unknown = warnings.flatMap((warning) => (warning.code === "dependents-unknown" ? warning.keys : []));
    expect([...skipped.map(({ key }) => key), ...unknown]).toEqual(expect.arrayContaining(absent));
    expect(code, stderr).toBe(absent.length === 0 ? 0 : 3);
    // Nothing is skipped without a cause.
    const readsSecrets = round.rotation === "none" || (round.passesConfig && round.hasWitness);
    const readsWidgets = round.deletion === "keys" || ["none", "add version"].includes(round.upgrade);
    const mayBeAbsent = (key: string): boolean =>
      (key.includes("/secrets/") && (!readsSecrets || unknown.includes(key))) ||
      (!readsWidgets && (key.includes("/widgets/") || key.endsWith("/owned")));
    expect(absent.filter((key) => !mayBeAbsent(key))).toEqual([]);

    await restart();
    const kinds = (await plane.kubectl(["api-resources", "--verbs=list", "-o", "name"])).trim().split("\n");
    await retryUntil("every kind lists", () =>
      plane.kubectl(["get", kinds.join(","), "--all-namespaces", "-o", "name"]),
    );
  },
);
