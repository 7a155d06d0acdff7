/** The console's API against a real member. test/console drives the page in a browser. */
import { createCipheriv } from "node:crypto";
import { writeFile } from "node:fs/promises";
import * as fc from "fast-check";
import { afterAll, beforeAll, expect, onTestFinished, test } from "vitest";
import type { Client } from "../../src/client/tools/client.ts";
import { methods } from "../../src/client/methods.ts";
import type { Entry, Listing, ListRequest } from "../../src/tools/console/api.ts";
import { RequestOp } from "../../src/wire/gen/etcdserverpb/rpc.ts";
import { bytes, connect, get, put } from "../support/client.ts";
import { TestCluster } from "../support/cluster.ts";
import { restrictUsers, secretValue } from "../support/console-data.ts";
import { ConsoleProcess } from "../support/console-process.ts";
import { fullOr } from "../support/counts.ts";

const longTimeout = "--command-timeout=60s";
let cluster: TestCluster;
let client: Client;
let served: ConsoleProcess;

beforeAll(async () => {
  cluster = await TestCluster.bootstrap([undefined], ["--bcrypt-cost=4"]);
  client = connect(cluster.members[0].endpoint);
  served = await ConsoleProcess.start(client.endpoints, ["--allow-writes", longTimeout]);
});

afterAll(async () => {
  client.close();
  await served.stop();
  await cluster.close();
});

const latin1 = (text: string): Uint8Array => Buffer.from(text, "latin1");

async function putAll(keys: readonly string[]): Promise<void> {
  for (let at = 0; at < keys.length; at += 128) {
    const success = keys.slice(at, at + 128).map((key) => RequestOp.create({ requestPut: { key: latin1(key) } }));
    await client.call(methods.txn, { success });
  }
}

/** All pages, as `KEY` or `FOLDER COUNT`. */
async function listAll(request: Partial<ListRequest>, via = served): Promise<string[]> {
  const entries: Entry[] = [];
  for (let from: string | undefined = ""; from !== undefined;) {
    const page: Listing = await via.call("list", { ...request, from });
    expect(page.entries.length).toBeLessThanOrEqual(request.limit ?? 200);
    entries.push(...page.entries);
    from = page.next;
  }
  return entries.map((entry) => (entry.type === "folder" ? `${entry.name.id} ${entry.keys}` : entry.name.id));
}

test("the pages of a folder list each child once, with exact counts", async () => {
  const names = fc.string({ unit: fc.constantFrom("a", "b", "/", "0", "\0", "\xff"), maxLength: 6, size: "max" });
  const keySets = fc.uniqueArray(names, { maxLength: 300, size: "max" });
  let run = 0;
  const property = fc.property(keySets, fc.integer({ min: 5, max: 60 }), async (keys, limit) => {
    const prefix = `/tree/${run++}/`;
    // A folder with more keys than one batch is skipped and counted separately.
    const large = ["a/", "ab/", "ab\xff/"].flatMap((folder) =>
      Array.from({ length: 130 }, (_, index) => `${folder}x${index}`),
    );
    const all = [...keys, ...large];
    await putAll(all.map((key) => prefix + key));
    const children = new Set(all.toSorted().map((key) => key.replace(/\/.*/s, "/")));
    const expected = [...children].map((child) =>
      child.endsWith("/") ? `${prefix}${child} ${all.filter((key) => key.startsWith(child)).length}` : prefix + child,
    );
    expect(await listAll({ prefix, limit })).toEqual(expected);
  });
  await fc.assert(property, { numRuns: fullOr(10, 3), endOnFailure: true });
});

test("the top level has the first and the last possible keys, and a leading slash is not a folder", async () => {
  await putAll(["\0", "/", "/top", "/dir/a", "\xff\xff/a"]);
  expect(await listAll({ limit: 2 })).toEqual(expect.arrayContaining(["\0", "/", "/dir/ 1", "/top", "\xff\xff/ 1"]));
  expect(await listAll({ prefix: "\xff\xff/" })).toEqual(["\xff\xff/a"]);
  expect((await served.call("list", { prefix: "/a/b/c" })).folders.map(({ text }) => text)).toEqual([
    "/a/",
    "b/",
    "c*",
  ]);
});

test("a search finds keys at any depth, ignoring case and the folder's own name", async () => {
  for (const key of ["x/Ärger", "y/z/ärgerlich", "y/other"]) await put(client, `/ärger/${key}`, "");
  const prefix = Buffer.from("/ärger/").toString("latin1");
  const found = await listAll({ prefix, contains: "ÄRGER", limit: 1 });
  expect(found.map((id) => latin1(id).toString())).toEqual(["/ärger/x/Ärger", "/ärger/y/z/ärgerlich"]);
});

test("no response contains a Secret's content until it is revealed", async () => {
  const key = "/registry/secrets/default/db";
  const first = await put(client, key, secretValue("old-password"));
  const revision = await put(client, key, secretValue("new-password"));
  const write = { key, modRevision: revision };
  const everything = async (revealSecrets: boolean): Promise<string[]> => {
    const responses = await Promise.all([
      served.call("value", { key, revision, revealSecrets }),
      served.call("value", { key, revision: first, revealSecrets }),
      served.call("diff", { key, revision, revealSecrets }),
      served.call("preview", { ...write, type: "delete", revealSecrets }),
      served.call("preview", { ...write, type: "restore", fromRevision: first, revealSecrets }),
      served.call("draft", { key, revision, revealSecrets }).catch(String),
    ]);
    return responses.map((response) => JSON.stringify(response));
  };
  const content = new RegExp(["-password", btoa("old-password"), btoa("new-password")].join("|"));
  for (const response of await everything(false)) expect(response).not.toMatch(content);
  for (const response of await everything(true)) expect(response).toMatch(content);
  expect(await served.call("value", { key, revision, isRaw: true })).toMatchObject({ text: "", isMasked: true });
  expect((await served.call("value", { key, revision, isRaw: true, revealSecrets: true })).text).toContain("7b 22");
});

test("a write is applied only to the revision that the operator saw", async () => {
  const key = "/write/a";
  const edit = { key, type: "put", encoding: "text", text: "mine" } as const;
  const seen = await put(client, key, "one");
  const current = await put(client, key, "two");
  for (const modRevision of [seen, 0]) {
    await expect(served.call("write", { ...edit, modRevision })).rejects.toThrow("conflict");
  }
  await expect(served.call("write", { key, type: "delete", modRevision: seen })).rejects.toThrow("conflict");
  expect(await get(client, key)).toBe("two");
  const racing = await Promise.allSettled(
    [1, 2, 3, 4].map(() => served.call("write", { ...edit, modRevision: current })),
  );
  expect(racing.filter(({ status }) => status === "fulfilled")).toHaveLength(1);
  expect(await get(client, key)).toBe("mine");
});

test("a write to /registry, or to a Kubernetes object elsewhere, needs a second confirmation", async () => {
  for (const [key, value] of [
    ["/registry/plain", "text"],
    ["/kubernetes.io/secrets/a", secretValue("a")],
  ]) {
    const deletion = { key, type: "delete", modRevision: await put(client, key, value) } as const;
    await expect(served.call("write", deletion)).rejects.toThrow("second confirmation");
    expect(await get(client, key)).toBe(value);
    await served.call("write", { ...deletion, isConfirmed: true });
    expect(await get(client, key)).toBeUndefined();
  }
});

const widget = (version: string, size: number): string =>
  JSON.stringify({ apiVersion: `example.com/${version}`, kind: "Widget", metadata: { uid: "7" }, size });
const setting = (version: string): string => JSON.stringify({ apiVersion: version, kind: "Setting" });

test.each([
  ["k8s:enc:aescbc:v1:old:one", "k8s:enc:aescbc:v1:old:two", undefined],
  ["k8s:enc:aescbc:v1:old:one", "k8s:enc:aescbc:v1:new:two", "quorate revert"],
  [secretValue("plain"), "k8s:enc:kms:v2:vault:two", "quorate revert"],
  ["k8s:enc:aescbc:v1:old:one", undefined, "quorate undelete"],
  [widget("v1", 1), widget("v1", 2), undefined],
  [widget("v1", 1), "overwritten", undefined],
  [widget("v1", 1), undefined, "quorate undelete"],
  [setting("1"), setting("2"), undefined],
  [setting("1"), undefined, undefined],
  [widget("v1beta1", 1), widget("v1", 2), "quorate revert"],
])("a version is restored only if the API server can read it: %s over %s", async (earlier, current, advice) => {
  const key = "/registry/restored/shop/a";
  const fromRevision = await put(client, key, earlier);
  if (current === undefined) await client.call(methods.deleteRange, { key: bytes(key) });
  const modRevision = current === undefined ? 0 : await put(client, key, current);
  const write = served.call("write", { key, modRevision, type: "restore", fromRevision, isConfirmed: true });
  await (advice === undefined ? write : expect(write).rejects.toThrow(advice));
  expect(await get(client, key)).toBe(advice === undefined ? earlier : current);
});

test("with the encryption configuration, the API version of an encrypted value is checked too", async () => {
  const [key, secret, nonce] = ["/registry/restored/shop/encrypted", Buffer.alloc(32, 7), Buffer.alloc(16)];
  const store = async (version: string, size: number): Promise<number> => {
    const cipher = createCipheriv("aes-256-cbc", secret, nonce);
    const parts = [bytes("k8s:enc:aescbc:v1:a:"), nonce, cipher.update(widget(version, size)), cipher.final()];
    const { header } = await client.call(methods.put, { key: bytes(key), value: Buffer.concat(parts) });
    return Number(header?.revision);
  };
  const path = `${cluster.members[0].dataDir}-encryption.json`;
  const providers = [{ aescbc: { keys: [{ name: "a", secret: secret.toString("base64") }] } }];
  const resources = [{ resources: ["*.*"], providers }];
  await writeFile(
    path,
    JSON.stringify({ apiVersion: "apiserver.config.k8s.io/v1", kind: "EncryptionConfiguration", resources }),
  );
  const decrypting = await ConsoleProcess.start(client.endpoints, ["--allow-writes", `--encryption-config=${path}`]);
  onTestFinished(async () => void (await decrypting.stop()));
  const [dropped, earlier, modRevision] = [await store("v1beta1", 1), await store("v1", 2), await store("v1", 3)];
  const restore = { key, modRevision, type: "restore", isConfirmed: true } as const;
  const { notes } = await served.call("preview", { ...restore, fromRevision: dropped });
  expect(notes).toEqual([expect.stringContaining("API version is not checked")]);
  await expect(decrypting.call("write", { ...restore, fromRevision: dropped })).rejects.toThrow("quorate revert");
  expect((await decrypting.call("write", { ...restore, fromRevision: earlier })).revision).toBeGreaterThan(modRevision);
});

test("saving an unchanged draft keeps every byte and the lease", async () => {
  const { ID: lease } = await client.call(methods.leaseGrant, { TTL: 3_600n });
  const key = "/write/bytes";
  for (const value of ["", "a\nb\n", "a\r\nb\r\n", "a\r\nb\n", "a\rb", "\xef\xbb\xbfa", "caf\xe9", "\0\x01"]) {
    const modRevision = await put(client, key, latin1(value), lease);
    const draft = await served.call("draft", { key, revision: modRevision });
    expect(draft.text).not.toContain("\r");
    await served.call("write", { key, modRevision, type: "put", ...draft });
    const [stored] = (await client.call(methods.range, { key: bytes(key) })).kvs;
    expect([Buffer.from(stored.value).toString("latin1"), stored.lease]).toEqual([value, lease]);
  }
  const invalid = { key: "/write/new", modRevision: 0, type: "put", encoding: "base64", text: "a!b" } as const;
  await expect(served.call("write", invalid)).rejects.toThrow("not valid base64");
});

test("a key that expired with its lease is restored without one, until its history is compacted", async () => {
  const key = "/write/expired";
  const { ID } = await client.call(methods.leaseGrant, { TTL: 3_600n });
  const fromRevision = await put(client, key, "value", ID);
  await client.call(methods.leaseRevoke, { ID });
  const restore = { key, modRevision: 0, type: "restore", fromRevision } as const;
  expect((await served.call("preview", restore)).notes).toEqual([expect.stringContaining("has expired")]);
  const { revision } = await served.call("write", restore);
  await client.call(methods.compact, { revision: BigInt(await put(client, "/write/later", "")) });
  expect(await served.call("value", { key, revision })).toMatchObject({ text: "value" });
  expect((await served.call("diff", { key, revision })).hunks).toHaveLength(1);
  await expect(served.call("write", { ...restore, modRevision: revision })).rejects.toThrow("compacted");
});

// Enables authentication, so it comes last.
test("a restricted user sees the permitted keys, and the rest is not permitted rather than empty", async () => {
  await putAll(["/team/a/1", "/team/a/2", "/team/b/1", "/shared/motd", "/shared/motd2"]);
  await restrictUsers(client);
  const flags = [longTimeout, "--dial-timeout=60s"];
  await expect(ConsoleProcess.start(client.endpoints, [...flags, "--user=alice:x"])).rejects.toThrow(
    "authentication failed",
  );
  await using alice = await ConsoleProcess.start(client.endpoints, [...flags, "--user=alice:alice", "--allow-writes"]);
  expect(await alice.call("session")).toEqual({ endpoints: client.endpoints, user: "alice", allowsWrites: true });
  expect(await listAll({ limit: 1 }, alice)).toEqual(["/shared/ 1", "/team/ 2"]);
  expect(await alice.call("list")).toMatchObject({ total: 3, isFiltered: true });
  expect(await alice.call("list", { prefix: "/team/a/" })).toMatchObject({ total: 2, isFiltered: false });
  expect((await alice.call("history", { key: "/shared/motd" })).versions).toHaveLength(1);
  await expect(alice.call("list", { prefix: "/team/b/" })).rejects.toThrow("not-permitted");
  const creation = { key: "/team/a/3", modRevision: 0, type: "put", encoding: "text", text: "" } as const;
  await expect(alice.call("write", creation)).rejects.toThrow("not-permitted");
  await expect(served.call("list")).rejects.toThrow("not-permitted");
});
