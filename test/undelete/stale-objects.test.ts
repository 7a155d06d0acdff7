/** What undelete does with an object that has gone stale since its deletion. Each case has a Kubernetes cluster of its own. */
import { createCipheriv } from "node:crypto";
import { afterAll, beforeAll, expect, test } from "vitest";
import { methods } from "../../src/client/methods.ts";
import type { Client } from "../../src/client/tools/client.ts";
import { SeededRandom } from "../../src/platform/virtual/index.ts";
import { ClusterHistory } from "../../src/tools/history/cluster-history.ts";
import { keyBytes, keysScope } from "../../src/tools/history/scope.ts";
import { Decryptor } from "../../src/tools/kubernetes/encryption-config.ts";
import { soleLayout } from "../../src/tools/kubernetes/layout.ts";
import { defaultLimits } from "../../src/tools/undelete/batches.ts";
import { selectKeys } from "../../src/tools/undelete/selection.ts";
import { carryOut, isComplete, propose } from "../../src/tools/undelete/undelete.ts";
import { pastOf } from "../support/undelete-model.ts";
import { VirtualFleet } from "../support/virtual-fleet.ts";

type Values = Readonly<Record<string, object | string>>;

interface Case {
  /** Exists throughout. */
  readonly before?: Values;
  readonly deleted: Values;
  readonly after?: Values;
  /** The keys of `--encryption-config`, as `NAME` or `NAME=SECRET`, or the providers `kms` and `identity`. */
  readonly keys?: readonly string[];
  /** For each deleted key: the reason to skip it, the doubt, `restored`, or `reencrypted`. */
  readonly expected: readonly string[];
}

const options = {
  keepUids: false,
  detachLeases: false,
  limits: defaultLimits,
  timeoutMs: 30_000,
  random: new SeededRandom(1),
};
let fleet: VirtualFleet;
let client: Client;
let clusters = 0;

beforeAll(async () => {
  fleet = await VirtualFleet.bootstrap(1);
  const access = fleet.access("m1");
  client = await access.connect(access.endpoints);
});

afterAll(() => {
  client.close();
  fleet.close();
});

const object = (apiVersion: string, kind: string, fields: object = {}): object => ({ apiVersion, kind, ...fields });
const secretOf = (key: string): Buffer => Buffer.alloc(16, key.split("=").at(-1));
const plainSecret = object("v1", "Secret");

function encrypted(key: string, value = plainSecret): string {
  const iv = Buffer.alloc(16);
  const cipher = createCipheriv("aes-128-cbc", secretOf(key), iv);
  const body = Buffer.concat([iv, cipher.update(JSON.stringify(value)), cipher.final()]);
  return `k8s:enc:aescbc:v1:${key.split("=")[0]}:${body.toString("latin1")}`;
}

function decryptorWith(names: readonly string[]): Decryptor {
  const providers = names.map((key) => {
    if (key === "identity") return { identity: {} };
    if (key === "kms") return { kms: { apiVersion: "v2", name: "vault" } };
    return { aescbc: { keys: [{ name: key.split("=")[0], secret: secretOf(key).toString("base64") }] } };
  });
  const resources = [{ resources: ["secrets", "widgets.example.com"], providers }];
  return new Decryptor(JSON.stringify({ kind: "EncryptionConfiguration", resources }));
}

/** The key of an API server that has started. test/control-plane/undelete-stale.test.ts restarts a real one. */
const process = (address: string): Values => ({ [`masterleases/${address}`]: object("v1", "Endpoints") });
const restart = process("10.0.0.2");
const apiService = (name: string, service?: object): Values => ({
  [`apiregistration.k8s.io/apiservices/${name}`]: object("apiregistration.k8s.io/v1beta1", "APIService", {
    spec: { service },
  }),
});
const definition = (versions: readonly string[], spec: object = {}): Values => ({
  "apiextensions.k8s.io/customresourcedefinitions/widgets.example.com": object(
    "apiextensions.k8s.io/v1beta1",
    "CustomResourceDefinition",
    {
      spec: { group: "example.com", names: { kind: "Widget" }, versions: versions.map((name) => ({ name })), ...spec },
      status: { storedVersions: versions.slice(-1) },
    },
  ),
});
const [secret, otherSecret, widgetKey] = ["secrets/shop/a", "secrets/bank/b", "example.com/widgets/shop/w"];
const widget = { [widgetKey]: object("example.com/v1beta1", "Widget", { metadata: { uid: "w" } }) };
const claim = (version: string, fields?: object): Values => ({
  "resourceclaims/shop/gpu": object(`resource.k8s.io/${version}`, "ResourceClaim", fields),
});
const service = { namespace: "shop", name: "hook" };
const webhook = (failurePolicy: string): Values => ({
  "validatingwebhookconfigurations/w": object("v1", "ValidatingWebhookConfiguration", {
    webhooks: [{ failurePolicy, clientConfig: { service } }],
  }),
});
const node = object("v1", "Node", { spec: { podCIDR: "10.244.1.0/24" } });
const old = { [secret]: encrypted("old") };
const rotated = { [otherSecret]: encrypted("new") };

const cases: Readonly<Record<string, Case>> = {
  "a key in use": { before: { [otherSecret]: encrypted("old") }, deleted: old, after: restart, expected: ["restored"] },
  "a retired key": { deleted: old, after: rotated, expected: ["key-retired"] },
  "a key that only the file has": { deleted: old, after: rotated, keys: ["new", "old"], expected: ["reencrypted"] },
  "such a key, without a later value": { deleted: old, keys: ["new", "old"], expected: ["key-retired"] },
  "an earlier KMS in the file": {
    deleted: { [secret]: "k8s:enc:kms:v2:vault:x" },
    after: rotated,
    keys: ["new", "kms"],
    expected: ["key-unconfirmed"],
  },
  "such a key, after a change to a KMS": {
    deleted: old,
    after: { [otherSecret]: "k8s:enc:kms:v2:vault:x" },
    keys: ["kms", "old"],
    expected: ["key-retired"],
  },
  "two secrets of one name": {
    deleted: old,
    after: { [otherSecret]: encrypted("old=other") },
    keys: ["old", "old=other"],
    expected: ["reencrypted"],
  },
  "a plain value, with the file that enabled encryption": {
    deleted: { [secret]: plainSecret },
    after: rotated,
    keys: ["new"],
    expected: ["reencrypted"],
  },
  "the only value since encryption was enabled": {
    before: { [otherSecret]: plainSecret },
    deleted: old,
    keys: ["old", "identity"],
    expected: ["key-unconfirmed"],
  },
  "a key that is not configured": { deleted: old, keys: ["new"], expected: ["key-retired"] },
  "an outdated configuration": { deleted: old, after: rotated, keys: ["old", "new"], expected: ["key-retired"] },
  "a key name with another secret": { deleted: old, keys: ["old=other"], expected: ["key-retired"] },
  "a key name that may have another secret": {
    deleted: old,
    after: { ...restart, [otherSecret]: encrypted("old=other") },
    expected: ["key-retired"],
  },
  "a key that a running API server has used since": {
    deleted: old,
    after: { [otherSecret]: encrypted("old") },
    expected: ["restored"],
  },
  "the only encrypted value": { deleted: old, expected: ["key-unconfirmed"] },
  "the only encrypted value, after a restart": { deleted: old, after: restart, expected: ["key-retired"] },
  "a plain value, after encryption was enabled": {
    deleted: { [secret]: plainSecret },
    after: rotated,
    expected: ["key-retired"],
  },
  "the only plain value, after a restart": {
    deleted: { [secret]: plainSecret },
    after: restart,
    expected: ["key-unconfirmed"],
  },
  "an encrypted value, after encryption was disabled": {
    deleted: old,
    after: { [otherSecret]: plainSecret },
    expected: ["key-retired"],
  },
  "the contents of an unreadable Namespace": {
    deleted: { "configmaps/new/c": object("v1", "ConfigMap"), "namespaces/new": encrypted("old") },
    after: { "namespaces/shop": object("v1", "Namespace") },
    expected: ["prerequisite-skipped", "key-retired"],
  },
  "a value that is no object": { deleted: { [secret]: "\x01corrupt" }, expected: ["undecodable"] },
  "a defined version": { before: definition(["v1beta1"]), deleted: widget, expected: ["restored"] },
  "a dropped version, with its dependent": {
    deleted: {
      "configmaps/shop/c": object("v1", "ConfigMap", {
        metadata: { ownerReferences: [{ apiVersion: "example.com/v1beta1", kind: "Widget", name: "w", uid: "w" }] },
      }),
      ...widget,
    },
    after: definition(["v1"]),
    expected: ["owner-gone", "version-dropped"],
  },
  "an encrypted version, after the definition changed": {
    before: { "example.com/widgets/bank/w": encrypted("old") },
    deleted: { [widgetKey]: encrypted("old", widget[widgetKey]) },
    after: definition(["v1"]),
    expected: ["version-dropped"],
  },
  "a version that may be dropped": {
    deleted: widget,
    after: definition(["v1beta1", "v1"]),
    expected: ["version-not-stored"],
  },
  "another scope": {
    deleted: widget,
    after: definition(["v1beta1"], { scope: "Cluster" }),
    expected: ["kind-changed"],
  },
  "no definition": { deleted: widget, expected: ["definition-gone"] },
  "an aggregated API": { before: apiService("v1beta1.example.com", service), deleted: widget, expected: ["restored"] },
  "a definition with its objects": {
    deleted: { ...definition(["v1beta1"]), ...widget },
    expected: ["restored", "restored"],
  },
  "a definition without the version of live objects": {
    deleted: definition(["v1"]),
    after: widget,
    expected: ["version-dropped"],
  },
  "a removed alpha version": { deleted: claim("v1alpha2"), expected: ["version-removed"] },
  "a version of a later release": { deleted: claim("v2"), expected: ["version-removed"] },
  "a beta version that is stored but not served": { deleted: claim("v1beta2"), expected: ["restored"] },
  "such a version, after a restart": {
    before: { "resourceclaims/bank/gpu": object("resource.k8s.io/v1", "ResourceClaim") },
    deleted: claim("v1beta2"),
    after: restart,
    expected: ["version-unconfirmed"],
  },
  "an allocated claim, with its Pod": {
    deleted: {
      "pods/shop/p": object("v1", "Pod", { spec: { resourceClaims: [{ resourceClaimName: "gpu" }] } }),
      ...claim("v1", { status: { allocation: {} } }),
    },
    expected: ["prerequisite-skipped", "allocated"],
  },
  "a webhook without its Service": { deleted: webhook("Fail"), expected: ["service-gone"] },
  "a webhook that may fail": { deleted: webhook("Ignore"), expected: ["restored"] },
  "a webhook with its Service": {
    before: { "services/specs/shop/hook": object("v1", "Service") },
    deleted: webhook("Fail"),
    expected: ["restored"],
  },
  "an APIService without its Service": { deleted: apiService("v1.metrics.io", service), expected: ["service-gone"] },
  "a Pod CIDR that was assigned again": {
    deleted: { "minions/a": node },
    after: { "minions/b": node },
    expected: ["address-taken"],
  },
};

async function judge({ before = {}, deleted, after = {}, keys }: Case): Promise<[string[], boolean]> {
  const prefix = `/cluster-${++clusters}`;
  const keyOf = (path: string): string => `${prefix}/${path}`;
  const store = async (values: Values): Promise<void> => {
    for (const [path, value] of Object.entries(values)) {
      const text = typeof value === "string" ? value : JSON.stringify(value);
      await client.call(methods.put, { key: keyBytes(keyOf(path)), value: keyBytes(text) });
    }
  };
  await store({
    ...apiService("v1."),
    ...apiService("v1.resource.k8s.io"),
    ...process("10.0.0.1"),
    ...before,
    ...deleted,
  });
  const selected = Object.keys(deleted).map(keyOf);
  for (const key of selected) await client.call(methods.deleteRange, { key: keyBytes(key) });
  await store(after);
  const scope = {
    ...keysScope(selected, soleLayout(prefix), { isExact: true }),
    decryptor: keys && decryptorWith(keys),
  };
  const past = pastOf(await ClusterHistory.open(client, scope.range.key, options.timeoutMs));
  const proposal = await propose(client, await selectKeys(scope, past, {}), options);
  const { skipped, doubtful, reencrypted } = proposal.plan;
  if (reencrypted.size > 0) {
    await carryOut(client, proposal, options, { isStale: false });
    const [{ key, value }] = (await client.call(methods.range, { key: keyBytes(keyOf(secret)) })).kvs;
    // An API server that has only the key of the later value.
    const running = decryptorWith(keys!.filter((name) => encrypted(name) === after[otherSecret]));
    expect(Buffer.from(value).toString("latin1")).toMatch(/^k8s:enc:aescbc:/);
    expect(running.decrypt(key, value)).toEqual({ value: Buffer.from(JSON.stringify(plainSecret)) });
  }
  const verdictOf = (key: string): string =>
    skipped.find(({ candidate }) => candidate.key === key)?.reason ??
    doubtful.find(({ candidate }) => candidate.key === key)?.doubt ??
    (reencrypted.keys().some((candidate) => candidate.key === key) ? "reencrypted" : "restored");
  return [selected.map(verdictOf), isComplete(proposal, undefined) === (skipped.length === 0)];
}

test.each(Object.entries(cases))("%s", async (_, each) => {
  expect(await fleet.run(judge(each))).toEqual([each.expected, true]);
});
