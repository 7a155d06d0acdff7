/** docs/operations/changes.md on three upstream members with followers, under a real API server and controller manager. */
import { spawn } from "node:child_process";
import { once } from "node:events";
import { mkdirSync, readdirSync, readFileSync, statSync, writeFileSync } from "node:fs";
import { dirname, join } from "node:path";
import { text } from "node:stream/consumers";
import { afterAll, beforeAll, expect, test } from "vitest";
import type { ChangesJson, Result, RevertJson } from "../changes/member.ts";
import { releasesOr, requireUpstreamEtcd } from "../interop/upstream-etcd.ts";
import { kubernetesProgram } from "../kubernetes/programs.ts";
import { retryUntil } from "../kubernetes/retry-until.ts";
import { eventually } from "../support/eventually.ts";
import { program, removeFolder, root, temporaryFolder } from "../support/process.ts";
import { ControlPlane } from "./control-plane.ts";
import { startFollowers } from "./followers.ts";
import { widgetDefinition } from "./shop.ts";

interface Item {
  readonly kind: string;
  readonly metadata: Record<string, unknown> & { name: string; annotations?: Record<string, string> };
  readonly [field: string]: unknown;
}

/** More than the error of a write's time, also on a busy machine. */
const marginMs = 2_000;
const patience = { limitMs: 120_000, pauseMs: 250 };
const applier = "kubectl-client-side-apply";
const folder = temporaryFolder();
const encryptionConfig = join(folder, "encryption.json");
const temporary = join(folder, "it's temporary");
let plane: ControlPlane;
let backup: Awaited<ReturnType<typeof startFollowers>>;

beforeAll(async () => {
  mkdirSync(temporary);
  const providers = [{ aescbc: { keys: [{ name: "one", secret: btoa("k".repeat(32)) }] } }];
  const resources = [{ resources: ["podtemplates"], providers }];
  writeFileSync(
    encryptionConfig,
    JSON.stringify({ apiVersion: "apiserver.config.k8s.io/v1", kind: "EncryptionConfiguration", resources }),
  );
  plane = await ControlPlane.start({
    etcd: requireUpstreamEtcd(releasesOr("3.7")[0]).etcd,
    apiServerFlags: [`--encryption-provider-config=${encryptionConfig}`],
  });
  backup = await startFollowers(plane);
  await plane.api.create("/apis/apiextensions.k8s.io/v1/customresourcedefinitions", widgetDefinition);
  await retryUntil("widgets are served", () => plane.api.list("/apis/example.com/v1/widgets"));
  await backup.backedUp();
});

afterAll(async () => {
  await Promise.all(backup?.followers.map((follower) => follower.kill()) ?? []);
  await plane?.stop();
  removeFolder(folder);
});

/** Runs commands in the shell of an operator who has set the variables for etcd and Kubernetes. */
async function shell(script: string, input = ""): Promise<Result> {
  const variables = plane.members.clientFlags.map((flag) => /^--(\w+)=(.*)/.exec(flag)!);
  const env = {
    PATH: [dirname(program("quorate")), dirname(kubernetesProgram("kubectl")), process.env["PATH"]].join(":"),
    HOME: plane.folder,
    TMPDIR: temporary,
    KUBECONFIG: plane.apiServer.kubeconfig,
    ETCDCTL_COMMAND_TIMEOUT: "30s",
    ETCDCTL_DIAL_TIMEOUT: "30s",
    ...Object.fromEntries(variables.map(([, name, value]) => [`ETCDCTL_${name.toUpperCase()}`, value])),
  };
  const child = spawn("bash", ["-ec", script], { env });
  child.stdin.on("error", () => undefined).end(input);
  const [stdout, stderr, [exit]] = await Promise.all([text(child.stdout), text(child.stderr), once(child, "exit")]);
  return { exit: exit as number, stdout, stderr };
}

async function run(script: string, { exit = 0, input = "" } = {}): Promise<string> {
  const result = await shell(script, input);
  expect(result.exit, `${script}\n${result.stderr}${result.stdout}`).toBe(exit);
  return result.stdout;
}

const printed = (output: string, start: RegExp): string[] =>
  output.split("\n").flatMap((line) => (line.startsWith("  ") && start.test(line.trim()) ? line.trim() : []));

const range = (count: number): number[] => Array.from({ length: count }, (_, at) => at);

function object(apiVersion: string, kind: string, name: string, fields: object): Item {
  return { apiVersion, kind, metadata: { name, labels: { release: "shop" } }, ...fields };
}

function deployment(name: string, container: object): Item {
  const labels = { app: name };
  const template = { metadata: { labels }, spec: { containers: [{ name: "app", ...container }] } };
  // The Pods stay pending, so a rollout must not wait for them.
  const strategy = { type: "RollingUpdate", rollingUpdate: { maxUnavailable: "100%" } };
  return object("apps/v1", "Deployment", name, { spec: { selector: { matchLabels: labels }, strategy, template } });
}

const configMap = (name: string, data: object): Item => object("v1", "ConfigMap", name, { data });
const secret = (name: string, password: string): Item => object("v1", "Secret", name, { stringData: { password } });
const service = (name: string, spec: object): Item =>
  object("v1", "Service", name, { spec: { selector: { app: name }, ports: [{ port: 80 }], ...spec } });

/** 50 objects that differ between the two releases, five of each release alone, and one that is the same. */
function release(isBad: boolean): Item[] {
  const version = isBad ? "bad" : "good";
  const added = isBad ? { env: [{ name: "DEBUG", value: "1" }], imagePullPolicy: "Never" } : {};
  return [
    ...range(5).map((at) => deployment(`web-${at}`, { image: `example.invalid/app:${version}`, ...added })),
    ...range(28).map((at) => configMap(`settings-${at}`, { version, [version]: "only here" })),
    ...range(5).map((at) => secret(`password-${at}`, `${version}-hunter2`)),
    ...range(5).map((at) => service(`web-${at}`, isBad ? { type: "NodePort", sessionAffinity: "ClientIP" } : {})),
    ...range(5).map((at) => object("example.com/v1", "Widget", `gear-${at}`, { spec: { [version]: at + 0.5 } })),
    ...["reader", "it's $(odd) é:role?"].map((name) =>
      object("rbac.authorization.k8s.io/v1", "Role", name, {
        rules: [{ apiGroups: [""], resources: ["pods"], verbs: [isBad ? "*" : "get"] }],
      }),
    ),
    deployment(`${version}-only`, { image: "example.invalid/app:1" }),
    service(`${version}-only`, {}),
    secret(`${version}-only`, "hunter2"),
    ...range(2).map((at) => configMap(`${version}-only-${at}`, { version })),
    configMap("same", { same: "yes" }),
  ];
}

function apply(namespace: string, items: readonly Item[], ...flags: string[]): Promise<string> {
  const list = JSON.stringify({ apiVersion: "v1", kind: "List", items });
  return plane.kubectl(["apply", "-n", namespace, "-f", "-", ...flags], list);
}

async function itemsOf(namespace: string, kinds: string): Promise<Item[]> {
  return (JSON.parse(await plane.kubectl(["get", kinds, "-n", namespace, "-o", "json"])) as { items: Item[] }).items;
}

/** By kind and name, without what counts or identifies writes. Undelete gives an owner a new UID. */
async function stateOf(namespace: string): Promise<Record<string, unknown>> {
  const items = await itemsOf(namespace, "deployments,configmaps,secrets,services,widgets,roles,podtemplates");
  const entries = items.map(({ metadata, ...fields }) => {
    const annotations = { ...metadata.annotations, "deployment.kubernetes.io/revision": undefined };
    const uid = /Deployment|Service/.test(fields.kind) && metadata.name.endsWith("-only") ? undefined : metadata["uid"];
    const kept = { ...metadata, annotations, uid, resourceVersion: undefined, generation: undefined };
    return [`${fields.kind}/${metadata.name}`, { ...fields, status: undefined, metadata: kept }];
  });
  return Object.fromEntries(entries) as Record<string, unknown>;
}

function podsHave(images: Record<string, number>): Promise<unknown> {
  const check = async (): Promise<void> => {
    const { items } = await plane.api.list("/api/v1/namespaces/shop/pods");
    const found = items.map(
      ({ spec }) => (spec as { containers: { image: string }[] }).containers[0].image.split(":")[1],
    );
    expect(found.sort()).toEqual(Object.entries(images).flatMap(([tag, count]) => range(count).map(() => tag)));
  };
  return eventually("the controllers have finished", check, patience);
}

async function quietMoment(): Promise<string> {
  const timeMs = Date.now() + marginMs;
  await eventually("the moment has passed", () => Date.now() > timeMs + marginMs);
  return new Date(timeMs).toISOString();
}

test("a bad kubectl apply among unrelated writes is listed and reverted after a compaction", async () => {
  const { api, members } = plane;
  const page = readFileSync(join(root, "docs/operations/changes.md"), "utf8");
  for (const name of ["shop", "other"]) await api.create("/api/v1/namespaces", { metadata: { name } });
  await apply("shop", release(false));
  await apply("other", [configMap("settings-0", { version: "good" })]);
  await api.create("/api/v1/namespaces/shop/configmaps", { metadata: { name: "counter" }, data: { count: "0" } });
  await podsHave({ 1: 1, good: 5 });
  const since = await quietMoment();
  const earlier = await stateOf("shop");

  const writeUnrelated = async (count: number): Promise<void> => {
    const counter = { metadata: { name: "counter" }, data: { count: String(count) } };
    await api.do("PUT", "/api/v1/namespaces/shop/configmaps/counter?fieldManager=operator", counter);
    await api.create("/apis/coordination.k8s.io/v1/namespaces/shop/leases", { metadata: { name: `lock-${count}` } });
    await apply("other", [configMap("settings-0", { version: String(count) })]);
    await members.call(0, "kv/put", { key: btoa("/plain"), value: btoa(String(count)) });
  };
  await writeUnrelated(1);
  await Promise.all([apply("shop", release(true), "--prune", "--selector=release=shop"), writeUnrelated(2)]);
  await podsHave({ 1: 1, bad: 5 });
  const until = await quietMoment();
  await writeUnrelated(3);
  const broken = await stateOf("shop");
  await members.run("etcdctl", "compact", "--physical", await backup.backedUp());

  const commands = [...page.matchAll(/```sh\n(.*)\n/g)].map(([, command]) =>
    command
      .trim()
      .replace("14:00", since)
      .replace("14:10", until)
      .replace("s3://backups/production", backup.repository),
  );
  expect(commands).toHaveLength(3);
  const [list, narrowed, revert] = commands;
  const all = await run(list);
  expect(all).toMatch(/^changed .*Z +\d+ +operator +\/registry\/configmaps\/shop\/counter \(2 writes\)$/m);
  expect(all).toMatch(
    / \/registry\/deployments\/shop\/web-0\n\w+ .* kube-controller-manager +\/registry\/replicasets\/shop\/web-0-/,
  );
  expect(all).toMatch(/^Hidden: 2 writes of Leases, \d+ writes of Events, \d+ writes of status alone/m);
  const diffs = await run(narrowed);
  expect(diffs).toMatch(/^ +\+ +image: example.invalid\/app:bad$/m);
  for (const password of ["hunter2", btoa("bad-hunter2"), btoa("good-hunter2")]) expect(diffs).not.toContain(password);

  const { changes, gaps } = JSON.parse(await run(`${narrowed} -w json`)) as ChangesJson;
  const tops = changes.filter(({ topOwner }) => topOwner === undefined);
  const names = (items: Item[]): string[] => items.map(({ kind, metadata }) => `${kind}/${metadata.name}`);
  const [good, bad] = [names(release(false)), names(release(true))];
  const expected = [
    ...good
      .filter((name) => name !== "ConfigMap/same")
      .map((name) => (bad.includes(name) ? `changed ${name} ${applier}` : `deleted ${name} `)),
    ...bad.filter((name) => !good.includes(name)).map((name) => `created ${name} ${applier}`),
  ];
  expect(expected).toHaveLength(60);
  expect(tops.map(({ type, kind, name, managers }) => `${type} ${kind}/${name} ${managers.join()}`).sort()).toEqual(
    expected.sort(),
  );
  expect(tops.filter(({ time }) => time === null || time < since || time > until)).toEqual([]);
  expect(gaps).toEqual([]);

  const revertStart = await backup.backedUp();
  const output = await run(revert, { input: "y\n" });
  // Only the deleted objects are written past the API server.
  expect(await stateOf("shop")).toMatchObject(broken);
  const [directory] = readdirSync(temporary).map((name) => join(temporary, name));
  const modes = [directory, ...readdirSync(directory).map((name) => join(directory, name))].map(
    (path) => statSync(path).mode & 0o777,
  );
  expect(modes).toEqual([0o700, ...range(55).map(() => 0o600)]);
  expect(output + (await run(printed(output, /^(kubectl (replace|delete) --raw|rm) /).join("\n")))).not.toMatch(
    /hunter2|aHVudGVy/,
  );
  expect(readdirSync(temporary)).toEqual([]);

  await podsHave({ 1: 1, good: 5 });
  expect(await stateOf("shop")).toEqual({ ...earlier, "ConfigMap/counter": broken["ConfigMap/counter"] });
  const written = JSON.parse(await run(`quorate changes --since ${revertStart} -w json`)) as ChangesJson;
  const bookkeeping = /^(compact_rev_key$|\/registry\/ranges\/)/;
  const others = written.changes.filter(({ key, topOwner }) => topOwner === undefined && !bookkeeping.test(key));
  expect(others.map(({ key }) => key).sort()).toEqual(tops.map(({ key }) => key).sort());
  expect(await run(revert)).toContain("Nothing to revert");
  // The earlier last-applied-configuration is back, so the good release has nothing to change but its write-only fields.
  expect(
    (
      await apply(
        "shop",
        release(false).filter(({ kind }) => kind !== "Secret"),
      )
    ).replaceAll(/.* unchanged\n/g, ""),
  ).toBe("");

  const undone = await run(`${printed(output, /^quorate revert /)[0]} --yes`);
  await run(printed(undone, /^(kubectl (replace|delete) --raw|rm) /).join("\n"));
  expect(await stateOf("shop")).toEqual(broken);
});

test("the API server rejects the commands after a later write, and an immutable object comes back by undelete", async () => {
  await plane.api.create("/api/v1/namespaces", { metadata: { name: "hard" } });
  const template = (image: string): Item =>
    object("v1", "PodTemplate", "encrypted", { template: { spec: { containers: [{ name: "app", image }] } } });
  const web = (tag: string): Item => deployment("web", { image: `example.invalid/app:${tag}` });
  await apply("hard", [
    configMap("edited", { a: "1" }),
    configMap("frozen", { a: "1" }),
    configMap("trimmed", { a: "1", b: "1" }),
    template("one"),
    web("1"),
  ]);
  await eventually("the namespace has its CA", () =>
    plane.api.do("GET", "/api/v1/namespaces/hard/configmaps/kube-root-ca.crt"),
  );
  const earlier = await stateOf("hard");
  const since = await backup.backedUp();
  const frozen = { ...configMap("frozen", { a: "2" }), immutable: true };
  await apply("hard", [configMap("edited", { a: "2" }), configMap("new", {}), frozen, template("two"), web("2")]);
  await plane.kubectl(["scale", "-n", "hard", "deployment/web", "--replicas=2"]);
  await plane.kubectl(["patch", "-n", "hard", "configmap/trimmed", '--patch={"data":{"b":null}}']);
  const revert = `quorate revert -n hard --since ${since} --until ${await backup.backedUp()} --yes -w json`;
  const json = async (flags: string, exit: number): Promise<RevertJson> =>
    JSON.parse(await run(`${revert} ${flags}`, { exit })) as RevertJson;
  const reasons = ({ skipped }: RevertJson): string[] =>
    skipped.map(({ key, reason }) => `${key.split("/").at(-1)} ${reason}`).sort();

  expect(reasons(await json(`--manager ${applier} --dry-run`, 3))).toEqual([
    "encrypted unreadable",
    "trimmed other-manager",
    "web other-manager",
  ]);
  const first = await json("", 3);
  expect(reasons(first)).toEqual(["encrypted unreadable"]);
  for (const name of ["edited", "new"])
    await plane.kubectl(["label", "-n", "hard", `configmap/${name}`, "later=write"]);
  const errorOf = async (name: string): Promise<string> =>
    (await shell(first.commands.find((command) => command.includes(`/configmaps/${name}`))!)).stderr;
  expect(await errorOf("edited")).toContain("Conflict");
  expect(await errorOf("new")).toContain("Conflict");
  expect(await errorOf("frozen")).toContain("field is immutable");

  const decrypts = `--encryption-config ${encryptionConfig}`;
  expect(reasons(await json(`${decrypts} --dry-run`, 3))).toEqual(["edited changed-later", "new changed-later"]);
  await plane.kubectl(["delete", "-n", "hard", "configmap/frozen"]);
  await run((await json(`${decrypts} --overwrite`, 0)).commands.join("\n"));
  expect(await stateOf("hard")).toEqual(earlier);
});
