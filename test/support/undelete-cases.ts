/** `quorate get`, `history` and `undelete` against one member, which may be quorate's or upstream's. */
import { type ChildProcessWithoutNullStreams, spawn } from "node:child_process";
import { randomUUID } from "node:crypto";
import { once } from "node:events";
import { join } from "node:path";
import { afterAll, beforeAll, describe, expect, onTestFinished, test } from "vitest";
import { prefixEnd } from "../../src/base/bytes.ts";
import { closeClients } from "../../src/cli/etcdctl/connect.ts";
import { program as quorateProgram } from "../../src/cli/quorate/program.ts";
import type { Client } from "../../src/client/tools/client.ts";
import { methods } from "../../src/client/methods.ts";
import { bytes, connect, get, put } from "./client.ts";
import { runInProcess } from "./command-line.ts";
import { eventually } from "./eventually.ts";
import { message, protobufObject } from "./kubernetes-values.ts";
import { program, removeFolder, runAsync, ServerProcess, temporaryFolder } from "./process.ts";

export interface UndeleteJson {
  readonly isComplete: boolean;
  readonly revision: number;
  readonly source: string;
  readonly restored: number;
  readonly transactions: number;
  readonly keys: readonly { key: string; newUid?: string }[];
  readonly skipped: readonly { key: string; reason: string; detail?: string; isMissing: boolean }[];
  readonly warnings: readonly { code: string; message: string; keys: string[] }[];
  readonly otherDeletions: readonly { began: number; firstKey: string }[];
  readonly requiredStep?: string;
}

interface Manifest {
  readonly apiVersion: string;
  readonly kind: string;
  readonly metadata: {
    readonly name: string;
    readonly uid: string;
    readonly ownerReferences: readonly { uid: string }[];
  };
}

function manifest(
  kind: string,
  name: string,
  { owner, ...fields }: { owner?: Manifest; [field: string]: unknown } = {},
): Manifest {
  const ownerReferences =
    owner === undefined ? [] : [{ ...owner.metadata, ownerReferences: undefined, apiVersion: "v1", kind: owner.kind }];
  const metadata = { name, uid: randomUUID(), creationTimestamp: randomUUID().slice(0, 8), ownerReferences };
  return { apiVersion: "v1", kind, metadata, ...fields };
}

function terminating(object: Manifest): object {
  return { ...object, metadata: { ...object.metadata, deletionTimestamp: "2026-01-01T00:00:00Z" } };
}

export function undeleteCases(command: () => string): void {
  const folder = temporaryFolder();
  let server: ServerProcess;
  let client: Client;

  beforeAll(async () => {
    const args = ["--unsafe-no-fsync", "--max-txn-ops=100", "--max-request-bytes=600000"];
    server = await ServerProcess.start({ command: command(), dataDir: join(folder, "data"), args });
    client = connect(server.endpoint);
  });

  afterAll(async () => {
    client?.close();
    await server?.kill();
    removeFolder(folder);
  });

  async function quorate(
    args: readonly string[],
    input = "",
  ): Promise<{ exit: number; stdout: string; stderr: string }> {
    const connection = [`--endpoints=${server.endpoint}`, "--command-timeout=60s"];
    const { exit, stdout, stderr } = await runInProcess(quorateProgram, [...args, ...connection], {
      input: bytes(input),
    });
    closeClients();
    return { exit, stdout: stdout.toString(), stderr: stderr.toString() };
  }

  async function undelete(...args: string[]): Promise<UndeleteJson> {
    const { exit, stdout, stderr } = await quorate(["undelete", "--yes", "-w", "json", ...args]);
    expect(stdout, stderr).not.toBe("");
    const result = JSON.parse(stdout) as UndeleteJson;
    expect([exit, stderr]).toEqual(
      result.isComplete ? [0, ""] : [3, expect.stringMatching(/^Error: .* is partial: .*\n$/)],
    );
    return result;
  }

  async function remove(key: string): Promise<bigint> {
    const range = key.endsWith("/") ? { rangeEnd: prefixEnd(bytes(key)) } : {};
    return (await client.call(methods.deleteRange, { key: bytes(key), ...range })).header?.revision ?? 0n;
  }

  async function pairs(prefix: string): Promise<Record<string, string>> {
    const { kvs } = await client.call(methods.range, { key: bytes(prefix), rangeEnd: prefixEnd(bytes(prefix)) });
    return Object.fromEntries(
      kvs.map(({ key, value }) => [String(Buffer.from(key)).slice(prefix.length), String(Buffer.from(value))]),
    );
  }

  const store = (key: string, object: object): Promise<number> => put(client, key, JSON.stringify(object));
  const load = async (key: string): Promise<Manifest> => JSON.parse((await get(client, key)) ?? "null") as Manifest;
  const reasons = ({ skipped }: UndeleteJson): object =>
    Object.fromEntries(skipped.map(({ key, reason }) => [key.split("/").at(-1), reason]));

  describe("get", () => {
    test("prints YAML from the cluster, from an earlier revision and from a snapshot file", async () => {
      const key = "/get/secrets/shop/db";
      const secret = (name: string): Buffer =>
        protobufObject("v1", "Secret", [1, message([1, name])], [2, message([1, "a"], [2, "hunter2"])]);
      const first = await put(client, key, secret("first"));
      await put(client, key, secret("second"));
      await put(client, "/get/\x1b[2J", "a\x1b[31mb");
      const file = join(folder, "snapshot.db");
      await runAsync(program("etcdctl"), ["snapshot", "save", file, `--endpoints=${server.endpoint}`]);
      for (const source of [[], ["--snapshot", file]]) {
        const { stdout } = await quorate(["get", key, ...source]);
        expect(stdout).toContain('data:\n  a: "***"\nkind: Secret\nmetadata:\n  name: second\n');
        expect((await quorate(["get", key, `--rev=${first}`, "--show-secrets", ...source])).stdout).toMatch(
          /aHVudGVyMg==[^]*first/,
        );
        const all = await quorate(["get", "--prefix", "/get/", ...source]);
        expect(all.stdout).toMatch(/^[ -~\n]+$/);
        expect(all.stdout).toContain("a\\u001b[31mb\n---\n");
        const json = await quorate(["get", "--prefix", "/get/", "-w", "json", ...source]);
        expect(JSON.parse(json.stdout)).toMatchObject({
          kvs: [{ text: "a\x1b[31mb" }, { object: { data: { a: "***" } } }],
          more: false,
        });
        expect(await quorate(["get", "/get/none", ...source])).toMatchObject({ exit: 1, stdout: "" });
      }
      expect((await quorate(["get", key, "--snapshot", import.meta.filename])).stderr).toMatch(
        /cannot read .* as a snapshot/,
      );
    });
  });

  describe("history", () => {
    test("lists versions across a deletion, with diffs, in pages", async () => {
      const first = await put(client, "/history/a", "one\ntwo");
      await put(client, "/history/a", "one\nthree");
      await remove("/history/a");
      await put(client, "/history/a", "again");
      expect((await quorate(["history", "/history/a"])).stdout)
        .toBe(`revision ${first + 3}: created (version 1, text, 5 B)
@@ -0,0 +1,1 @@
+again

revision ${first + 2}: deleted

revision ${first + 1}: modified (version 2, text, 9 B)
@@ -1,2 +1,2 @@
 one
-two
+three

revision ${first}: created (version 1, text, 7 B)
@@ -0,0 +1,2 @@
+one
+two
`);
      const page = await quorate(["history", "/history/a", "--limit=2", `--before=${first + 3}`, "-w", "json"]);
      expect(JSON.parse(page.stdout)).toMatchObject({
        more: true,
        versions: [
          { type: "deleted" },
          { revision: first + 1, text: "one\nthree", diff: expect.stringContaining("-two") },
        ],
      });
      expect((await quorate(["history", "/history/none"])).exit).toBe(1);
    });
  });

  describe("undelete PREFIX", () => {
    test("asks for confirmation, restores only the latest deletion, overwrites nothing and is repeatable", async () => {
      for (const name of ["a", "b", "old"]) await put(client, `/app/${name}`, name);
      const earlier = await remove("/app/old");
      await remove("/app/");
      await put(client, "/app/b", "newer");
      expect(await quorate(["undelete", "/app/"])).toMatchObject({ exit: 1 });
      expect(await quorate(["undelete", "/app/"], "n\n")).toMatchObject({ exit: 1 });
      expect(await quorate(["undelete", "/app/", "-w", "json"], "y\n")).toMatchObject({ exit: 1 });
      expect((await quorate(["undelete", "/app/", "--dry-run", "--yes"])).stdout).toContain(
        `--deletion ${earlier} or --rev ${earlier - 1n}: /app/old`,
      );
      expect(await pairs("/app/")).toEqual({ b: "newer" });
      expect((await quorate(["undelete", "/app/"], "y\n")).stdout).toContain("Restored 1 key");
      expect(await undelete("/app/")).toMatchObject({ restored: 0 });
      expect(await pairs("/app/")).toEqual({ a: "a", b: "newer" });
      await undelete("/app/", `--rev=${earlier - 1n}`);
      expect(await pairs("/app/")).toEqual({ a: "a", b: "newer", old: "old" });
    });

    test("keys deleted one by one are one deletion, which an earlier write ends and lease expiry does not", async () => {
      for (const name of ["a", "b", "old"]) await put(client, `/loop/${name}`, name);
      await remove("/loop/old");
      await put(client, "/loop/a", "latest");
      await remove("/loop/a");
      await put(client, "/elsewhere", "x");
      await remove("/loop/b");
      const { ID } = await client.call(methods.leaseGrant, { TTL: 600n });
      await put(client, "/loop/lock", "x", ID);
      await client.call(methods.leaseRevoke, { ID });
      await undelete("/loop/");
      expect(await pairs("/loop/")).toEqual({ a: "latest", b: "b" });
    });

    test("a key gets its lease back; without the lease it is skipped unless detached", async () => {
      const [alive, revoked] = await Promise.all([0, 1].map(() => client.call(methods.leaseGrant, { TTL: 600n })));
      await put(client, "/leased/alive", "x", alive.ID);
      await put(client, "/leased/revoked", "x", revoked.ID);
      await remove("/leased/");
      await client.call(methods.leaseRevoke, { ID: revoked.ID });
      const first = await undelete("/leased/");
      expect([first.isComplete, reasons(first)]).toEqual([false, { revoked: "lease-expired" }]);
      expect(await undelete("/leased/", "--detach-leases")).toMatchObject({ isComplete: true });
      await client.call(methods.leaseRevoke, { ID: alive.ID });
      expect(await pairs("/leased/")).toEqual({ revoked: "x" });
    });

    test("adapts to a server with lower transaction limits", async () => {
      await Promise.all(Array.from({ length: 250 }, (_, index) => put(client, `/many/${index}`, String(index))));
      for (const name of ["x", "y", "z"]) await put(client, `/many/${name}`, name.repeat(400_000));
      const before = await pairs("/many/");
      await remove("/many/");
      expect(await undelete("/many/")).toMatchObject({ restored: 253 });
      expect(await pairs("/many/")).toEqual(before);
    });

    test("a lock that was released after the deletion is skipped, unless it is named", async () => {
      const { ID } = await client.call(methods.leaseGrant, { TTL: 600n });
      await put(client, "/released/config", "x");
      await put(client, "/released/lock", "", ID);
      const revision = (await remove("/released/config")) - 1n;
      await remove("/released/lock");
      expect(reasons(await undelete("/released/"))).toEqual({ lock: "deleted-later" });
      expect(await pairs("/released/")).toEqual({ config: "x" });
      expect(reasons(await undelete("/released/", `--rev=${revision}`))).toEqual({
        config: "exists",
        lock: "released",
      });
      expect(await undelete("--key=/released/lock")).toMatchObject({
        restored: 1,
        warnings: [{ code: "lease-alive", keys: ["/released/lock"] }],
      });
    });

    test("the key of etcd's lock never comes back", async () => {
      const { ID } = await client.call(methods.leaseGrant, { TTL: 600n });
      const key = `/mutex/job/${ID.toString(16)}`;
      await put(client, key, "", ID);
      await put(client, "/mutex/config", "x");
      await remove("/mutex/");
      for (const selection of ["/mutex/", `--key=${key}`])
        expect(await undelete(selection)).toMatchObject({ isComplete: false, skipped: [{ key, reason: "released" }] });
      expect(await pairs("/mutex/")).toEqual({ config: "x" });
      await put(client, key, "a registration", ID);
      await remove(key);
      expect(await undelete(`--key=${key}`)).toMatchObject({ restored: 1 });
    });

    test("--key restores exactly the named keys, and --deletion exactly one deletion with its values", async () => {
      for (const name of ["db", "db-password", "a,b", "c", "d"]) await put(client, `/cfg/${name}`, "first");
      await remove("/cfg/db");
      await put(client, "/cfg/db-password", "second");
      const older = await remove("/cfg/db-password");
      await put(client, "/cfg/db-password", "third");
      await remove("/cfg/a,b");
      await remove("/cfg/");
      expect(await undelete("--key=/cfg/db", "--key=/cfg/a,b")).toMatchObject({ isComplete: true, restored: 2 });
      expect(await undelete("--key=/cfg/db", "--key=/cfg/typo")).toMatchObject({
        isComplete: false,
        warnings: [{ code: "not-found", keys: ["/cfg/typo"] }],
      });
      expect(await undelete("/cfg/", `--deletion=${older}`)).toMatchObject({
        isComplete: true,
        warnings: [{ code: "superseded" }],
      });
      expect(await pairs("/cfg/")).toEqual({ db: "first", "a,b": "first", "db-password": "second" });
      expect((await quorate(["undelete", "/cfg/", `--deletion=${older - 1n}`])).stderr).toContain(
        "found no deleted key",
      );
    });

    test("a value that is too large for a transaction is named, and does not block other keys", async () => {
      await put(client, "/big/a", "x".repeat(600_000 - 40));
      for (const name of ["b", "c"]) await put(client, `/big/${name}`, name);
      await remove("/big/");
      const { exit, stdout } = await quorate(["undelete", "/big/", "--yes", "-w", "json"]);
      expect([exit, JSON.parse(stdout)]).toMatchObject([
        3,
        { restored: 2, skipped: [{ key: "/big/a", reason: "too-large" }], error: expect.stringContaining("/big/a") },
      ]);
      expect(await pairs("/big/")).toEqual({ b: "b", c: "c" });
      expect(await quorate(["undelete", "/big/", "--yes"])).toMatchObject({
        exit: 3,
        stdout: expect.stringContaining("--max-request-bytes"),
        stderr: expect.stringContaining("/big/a is skipped (too-large)"),
      });
    });

    function start(...args: string[]): { child: ChildProcessWithoutNullStreams; output: () => string } {
      const child = spawn(program("quorate"), [
        "undelete",
        ...args,
        `--endpoints=${server.endpoint}`,
        "--command-timeout=60s",
      ]);
      onTestFinished(() => void child.kill("SIGKILL"));
      let output = "";
      child.stdout.on("data", (chunk: Buffer) => (output += chunk.toString()));
      return { child, output: () => output };
    }

    test("does not overwrite a key that is created while the confirmation prompt is open", async () => {
      for (const name of ["a", "b"]) await put(client, `/race/${name}`, "old");
      await remove("/race/");
      const { child, output } = start("/race/");
      await eventually("it asks", () => output().includes("[y/N]"));
      await put(client, "/race/a", "new");
      child.stdin.end("y\n");
      await once(child, "close");
      expect(output()).toMatch(/exists again[^]*\/race\/a[^]*Restored 1 key /);
      expect(await pairs("/race/")).toEqual({ a: "new", b: "old" });
    });

    test("continues after it was killed", async () => {
      await Promise.all(Array.from({ length: 200 }, (_, index) => put(client, `/killed/${index}`, String(index))));
      const before = await pairs("/killed/");
      await remove("/killed/");
      const { child } = start("/killed/", "--yes", "--max-txn-ops=1");
      const closed = once(child, "close");
      await eventually("it writes", async () => (await get(client, "/killed/0")) !== undefined, { pauseMs: 1 });
      child.kill("SIGKILL");
      await closed;
      await undelete("/killed/");
      expect(await pairs("/killed/")).toEqual(before);
    });

    test.each([
      [[]],
      [[""]],
      [["/a", "--namespace=b"]],
      [["--namespace=a/b"]],
      [["/a", "--rev=0"]],
      [["/a", "--key=/b"]],
      [["/a", "--rev=2", "--deletion=3"]],
    ])("rejects %j", async (args) => {
      expect((await quorate(["undelete", ...args])).exit).toBe(128);
    });
  });

  describe("undelete of Kubernetes objects", () => {
    beforeAll(async () => void (await store("/k8s/namespaces/kube-system", manifest("Namespace", "kube-system"))));

    test("a namespace is restored to its state before termination, and only after it is fully deleted", async () => {
      const namespace = manifest("Namespace", "shop");
      const widget = manifest("Widget", "w");
      await store("/k8s/namespaces/shop", namespace);
      await store("/k8s/example.com/widgets/shop/w", widget);
      await store("/k8s/example.com/gadgets/shop", manifest("Gadget", "shop"));
      await store("/k8s/events/shop/e", manifest("Event", "e"));
      await store("/k8s/configmaps/shop/old", manifest("ConfigMap", "old"));
      await store("/k8s/configmaps/shop/leaving", terminating(manifest("ConfigMap", "leaving")));
      await store("/k8s/configmaps/shop-2/other", manifest("ConfigMap", "other"));
      await store(
        "/k8s/services/specs/shop/web",
        manifest("Service", "web", { spec: { clusterIP: "10.0.0.1", ports: [{ nodePort: 30001 }] } }),
      );
      await store(
        "/k8s/persistentvolumeclaims/shop/data",
        manifest("PersistentVolumeClaim", "data", { spec: { volumeName: "gone" } }),
      );
      await remove("/k8s/configmaps/shop/old");
      const marked = await store("/k8s/namespaces/shop", terminating(namespace));
      await store("/k8s/example.com/widgets/shop/w", terminating(widget));
      for (const resource of ["events", "configmaps", "services/specs", "persistentvolumeclaims"])
        await remove(`/k8s/${resource}/shop/`);
      expect((await quorate(["undelete", "-n", "shop", "--yes"])).stderr).toContain("still terminating");
      await store("/k8s/namespaces/shop", { ...terminating(namespace), status: {} });
      for (const key of [
        "example.com/widgets/shop/w",
        "example.com/gadgets/shop",
        "configmaps/shop-2/other",
        "namespaces/shop",
      ])
        await remove(`/k8s/${key}`);
      await store(
        "/k8s/services/specs/other/taker",
        manifest("Service", "taker", { spec: { ports: [{ nodePort: 30001 }] } }),
      );
      expect((await quorate(["undelete", "-n", "shop", `--rev=${marked}`])).stderr).toContain("already terminating");

      const result = await undelete("--namespace=shop");
      expect(result.revision).toBe(marked - 1);
      expect(result.keys.map(({ key }) => key)).toEqual([
        "/k8s/example.com/widgets/shop/w",
        "/k8s/namespaces/shop",
        "/k8s/persistentvolumeclaims/shop/data",
      ]);
      expect(reasons(result)).toEqual({ e: "event", leaving: "terminating", web: "address-taken" });
      expect(result.warnings.map(({ code }) => code)).toEqual(["volume-lost", "definition-missing", "cluster-scoped"]);
      expect(await load("/k8s/example.com/widgets/shop/w")).toEqual(widget);
      expect(await load("/k8s/namespaces/shop")).toEqual(namespace);
    });

    async function deletedTree(
      namespace: string,
      pods: number,
      more: (owner: Manifest) => Promise<unknown> = async () => {},
    ) {
      const deployment = manifest("Deployment", "web");
      const replicaSet = manifest("ReplicaSet", "web-1", { owner: deployment });
      await store(`/k8s/namespaces/${namespace}`, manifest("Namespace", namespace));
      await store(`/k8s/deployments/${namespace}/web`, deployment);
      await store(`/k8s/replicasets/${namespace}/web-1`, replicaSet);
      await store(`/k8s/configmaps/${namespace}/owned`, manifest("ConfigMap", "owned", { owner: deployment }));
      const names = Array.from({ length: pods }, (_, index) => `p${index}`);
      await Promise.all(
        names.map((name) => store(`/k8s/pods/${namespace}/${name}`, manifest("Pod", name, { owner: replicaSet }))),
      );
      await more(deployment);
      await store(`/k8s/deployments/${namespace}/web`, terminating(deployment));
      for (const resource of ["pods", "replicasets", "configmaps", "secrets", "deployments"])
        await remove(`/k8s/${resource}/${namespace}/`);
      return deployment;
    }

    const revisionOf = async (key: string): Promise<bigint> =>
      (await client.call(methods.range, { key: bytes(key) })).kvs[0].modRevision;
    const ownerOf = async (key: string): Promise<string> => (await load(key)).metadata.ownerReferences[0].uid;

    test("an owner tree is written atomically, with new UIDs for its owners", async () => {
      const old = await deletedTree("small", 3);
      expect(await undelete("-n", "small")).toMatchObject({ restored: 6, transactions: 1 });
      const { metadata } = await load("/k8s/deployments/small/web");
      expect(metadata).toEqual({ ...old.metadata, uid: expect.not.stringContaining(old.metadata.uid) });
      expect(await ownerOf("/k8s/replicasets/small/web-1")).toBe(metadata.uid);
      expect(await revisionOf("/k8s/pods/small/p0")).toBe(await revisionOf("/k8s/deployments/small/web"));
    });

    test("a large tree is written owners first, and a second run completes an interrupted one", async () => {
      await deletedTree("large", 150);
      await undelete("-n", "large", "--max-txn-ops=1");
      const revisions = await Promise.all(
        ["deployments/large/web", "replicasets/large/web-1", "pods/large/p0"].map((key) => revisionOf(`/k8s/${key}`)),
      );
      expect(revisions[0] < revisions[1] && revisions[1] < revisions[2]).toBe(true);
      await remove("/k8s/pods/large/");
      // One Pod for each revision, or a resumed watch would miss some.
      expect(await undelete("-n", "large")).toMatchObject({
        restored: 150,
        transactions: 150,
        warnings: [{ code: "deleted-again" }],
      });
      expect(await ownerOf("/k8s/pods/large/p149")).toBe((await load("/k8s/replicasets/large/web-1")).metadata.uid);
    });

    test("a recreated owner adopts its data but not its old Pods; without an owner nothing is restored", async () => {
      await deletedTree("again", 1);
      expect(reasons(await undelete("/k8s/pods/again/"))).toEqual({ p0: "owner-gone" });
      const successor = manifest("Deployment", "web");
      await store("/k8s/deployments/again/web", successor);
      expect(reasons(await undelete("-n", "again"))).toEqual({
        web: "exists",
        "web-1": "owner-recreated",
        p0: "owner-gone",
      });
      expect(await ownerOf("/k8s/configmaps/again/owned")).toBe(successor.metadata.uid);
    });

    test.each<[string, (owner: Manifest) => Promise<unknown>]>([
      ["encrypted", () => put(client, "/k8s/secrets/encrypted/s", "k8s:enc:aescbc:v1:key1:\x01")],
      [
        "in-data",
        ({ metadata }) =>
          store("/k8s/configmaps/in-data/c", manifest("ConfigMap", "c", { data: { id: metadata.uid } })),
      ],
      ["surviving", (owner) => store("/k8s/roles/surviving/r", manifest("Role", "r", { owner }))],
    ])("an owner keeps its UID if a reference cannot be rewritten: %s", async (namespace, more) => {
      const old = await deletedTree(namespace, 1, more);
      expect((await undelete("-n", namespace)).requiredStep).toContain("kube-controller-manager");
      expect(await load(`/k8s/deployments/${namespace}/web`)).toEqual(old);
    });

    test("a deletion in a recreated namespace takes precedence over the deletion of the namespace", async () => {
      const [namespace, key] = [manifest("Namespace", "twice"), "/k8s/secrets/twice/db"];
      await store("/k8s/namespaces/twice", namespace);
      await store(key, manifest("Secret", "db", { data: "revoked" }));
      await store("/k8s/configmaps/twice/obsolete", manifest("ConfigMap", "obsolete"));
      await store("/k8s/namespaces/twice", terminating(namespace));
      for (const each of [key, "/k8s/configmaps/twice/obsolete", "/k8s/namespaces/twice"]) await remove(each);
      const owner = manifest("Deployment", "web");
      await store("/k8s/namespaces/twice", manifest("Namespace", "twice"));
      await store("/k8s/deployments/twice/web", owner);
      await store("/k8s/pods/twice/p", manifest("Pod", "p", { owner }));
      await remove("/k8s/pods/twice/p");
      expect(await undelete("-n", "twice", "--dry-run")).toMatchObject({
        warnings: [{ code: "namespace-recreated", keys: ["/k8s/configmaps/twice/obsolete", key] }],
        otherDeletions: [{ firstKey: "/k8s/pods/twice/p" }],
      });

      const current = manifest("Secret", "db", { data: "current", owner });
      await store(key, current);
      await remove(key);
      expect(await undelete("-n", "twice")).toMatchObject({ keys: [{ key }], warnings: [] });
      expect(await load(key)).toEqual(current);
    });

    test.each([
      ["kept", undefined],
      ["restored", undefined],
      ["recreated", "ServiceAccount app was recreated"],
      ["absent", "ServiceAccount app does not exist"],
    ])("a token Secret needs its ServiceAccount: %s", async (state, detail) => {
      const namespace = `token-${state}`;
      const [accountKey, key] = [`/k8s/serviceaccounts/${namespace}/app`, `/k8s/secrets/${namespace}/t`];
      const account = manifest("ServiceAccount", "app");
      const annotations = {
        "kubernetes.io/service-account.name": "app",
        "kubernetes.io/service-account.uid": account.metadata.uid,
      };
      const token = manifest("Secret", "t", { type: "kubernetes.io/service-account-token" });
      await store(`/k8s/namespaces/${namespace}`, manifest("Namespace", namespace));
      if (state !== "absent") await store(accountKey, account);
      await store(key, { ...token, metadata: { ...token.metadata, annotations } });
      await remove(key);
      if (state !== "kept") await remove(accountKey);
      if (state === "recreated") await store(accountKey, manifest("ServiceAccount", "app"));
      const { skipped } = await undelete("-n", namespace);
      expect(skipped.find((each) => each.key === key)).toEqual(
        detail && expect.objectContaining({ reason: "service-account-gone", detail }),
      );
      expect((await get(client, key)) === undefined).toBe(detail !== undefined);
    });

    test("a later deletion that is passed over causes a warning, unless it is routine", async () => {
      const [old, tls] = ["/k8s/secrets/passed/old", "/k8s/secrets/passed/tls"];
      const owner = manifest("ConfigMap", "owner");
      await store("/k8s/namespaces/passed", manifest("Namespace", "passed"));
      await store(old, manifest("Secret", "old"));
      await remove(old);
      await store("/k8s/configmaps/passed/owner", owner);
      for (const kind of ["Secret", "Pod", "Event", "Lease"]) {
        const path = `${kind.toLowerCase()}s`;
        await store(`/k8s/${path}/passed/tls`, manifest(kind, "tls", { owner }));
        await remove(`/k8s/${path}/passed/tls`);
      }
      expect(await undelete("-n", "passed", "--dry-run")).toMatchObject({
        keys: [{ key: old }],
        warnings: [{ code: "later-deletion", keys: [tls] }],
      });
      expect(await undelete(tls)).toMatchObject({ keys: [{ key: tls }], restored: 1, warnings: [] });
      expect((await undelete("-n", "passed", "--dry-run")).warnings).toEqual([]);
    });

    test.each<[string, string[], string[], string[]]>([
      ["finished", ["configmaps/c", "jobs/j", "pods/p"], ["c"], ["j", "p"]],
      ["collected", ["cronjobs/cron", "write", "jobs/j", "pods/p", "secrets/s"], ["cron", "j", "p", "s"], []],
      ["series", ["configmaps/c", "secrets/s"], ["c", "s"], []],
      ["rotated", ["configmaps/c", "write", "secrets/s"], ["c"], ["s"]],
    ])("later deletions of owned objects: %s", async (namespace, steps, restored, skipped) => {
      const keyOf = (path: string): string => `/k8s/${path.replace("/", `/${namespace}/`)}`;
      const cron = manifest("CronJob", "cron");
      const job = manifest("Job", "j", { owner: cron });
      await store(`/k8s/namespaces/${namespace}`, manifest("Namespace", namespace));
      await store(keyOf("configmaps/c"), manifest("ConfigMap", "c"));
      await store(keyOf("cronjobs/cron"), cron);
      await store(keyOf("jobs/j"), job);
      await store(keyOf("pods/p"), manifest("Pod", "p", { owner: job }));
      await store(keyOf("secrets/s"), manifest("Secret", "s", { owner: cron }));
      for (const step of steps)
        await (step === "write" ? store(keyOf("roles/r"), manifest("Role", "r")) : remove(keyOf(step)));
      const result = await undelete("-n", namespace, "--dry-run");
      expect(result.keys.map(({ key }) => key.split("/").at(-1))).toEqual(restored);
      expect(reasons(result)).toEqual(Object.fromEntries(skipped.map((name) => [name, "deleted-later"])));
    });

    test("dependents come back from other prefixes, unless they were orphaned, replaced before, or not named", async () => {
      const [one, two, kept] = ["one", "two", "kept"].map((name) => manifest("Widget", name));
      const owned = manifest("ConfigMap", "owned", { owner: two });
      const keyOf = (path: string): string => `/k8s/${path.replace(/\/(?!.*\/)/, "/follow/")}`;
      const objects = {
        "example.com/widgets/one": one,
        "example.com/widgets/two": two,
        "example.com/widgets/kept": kept,
        "configmaps/owned": owned,
        "roles/indirect": manifest("Role", "indirect", { owner: owned }),
        "configmaps/orphan": manifest("ConfigMap", "orphan", { owner: two }),
        "configmaps/replaced": manifest("ConfigMap", "replaced", { owner: two }),
        "configmaps/other": manifest("ConfigMap", "other", { owner: kept }),
      };
      await store("/k8s/namespaces/follow", manifest("Namespace", "follow"));
      for (const [path, object] of Object.entries(objects)) await store(keyOf(path), object);
      await remove(keyOf("example.com/widgets/one"));
      await remove(keyOf("configmaps/replaced"));
      await store(keyOf("configmaps/orphan"), manifest("ConfigMap", "orphan"));
      await store(keyOf("configmaps/late"), manifest("ConfigMap", "late", { owner: two }));
      await remove(keyOf("example.com/widgets/two"));
      for (const resource of ["configmaps", "roles"]) await remove(keyOf(`${resource}/`));

      const dependents = ["configmaps/late", "configmaps/owned", "roles/indirect"].map(keyOf);
      const exact = await undelete(`--key=${keyOf("example.com/widgets/two")}`, "--dry-run");
      expect(exact.keys).toHaveLength(1);
      expect(exact.warnings.find(({ code }) => code === "dependents-omitted")?.keys.sort()).toEqual(dependents);
      const { keys, requiredStep } = await undelete(keyOf("example.com/widgets/"));
      expect(keys.map(({ key }) => key).filter((key) => !key.includes("/widgets/"))).toEqual(dependents);
      expect(requiredStep).toBeUndefined();
      expect(await ownerOf(keyOf("configmaps/owned"))).toBe(
        (await load(keyOf("example.com/widgets/two"))).metadata.uid,
      );
      await remove(keyOf("roles/"));
      expect(await undelete(keyOf("example.com/widgets/"))).toMatchObject({ restored: 1, isComplete: true });
    });

    test("a namespace includes the objects of other API servers, and neither applications' keys nor other clusters'", async () => {
      const inShop = (kind: string, name: string, owner?: Manifest): Manifest => {
        const object = manifest(kind, name, owner && { owner });
        return { ...object, metadata: { ...object.metadata, namespace: "clients" } as Manifest["metadata"] };
      };
      const [namespace, config] = [manifest("Namespace", "clients"), inShop("DeploymentConfig", "web")];
      const objects = {
        "/k8s/controllers/clients/web-1": inShop("ReplicationController", "web-1", config),
        "/openshift.io/deploymentconfigs/clients/web": config,
        "/wardle/example.com/flunders/clients/f": inShop("Flunder", "f"),
      };
      const others = {
        "/openshift.io/oauth/clients/web": manifest("OAuthClient", "web"),
        "/settings/app/clients/limit": { limit: 1 },
        "/second/configmaps/clients/c": inShop("ConfigMap", "c"),
      };
      await store("/second/namespaces/kube-system", manifest("Namespace", "kube-system"));
      onTestFinished(async () => void (await remove("/second/")));
      const all = Object.entries({ ...objects, ...others, "/k8s/namespaces/clients": namespace });
      for (const [key, object] of all) await store(key, object);
      await store("/k8s/namespaces/clients", terminating(namespace));
      for (const [key] of all) await remove(key);
      const { keys, skipped } = await undelete("-n", "clients", "--etcd-prefix=/k8s");
      expect(skipped).toEqual([]);
      expect(keys.map(({ key }) => key)).toEqual([...Object.keys(objects), "/k8s/namespaces/clients"].sort());
    });

    test("an encrypted object is not taken for an owner of another kind with its name", async () => {
      const cron = manifest("CronJob", "db");
      await store("/k8s/namespaces/homonym", manifest("Namespace", "homonym"));
      await store("/k8s/cronjobs/homonym/db", cron);
      await store("/k8s/jobs/homonym/migrate", manifest("Job", "migrate", { owner: cron }));
      await put(client, "/k8s/secrets/homonym/db", "k8s:enc:aescbc:v1:key1:\x01");
      for (const path of ["secrets/homonym/db", "jobs/homonym/migrate"]) await remove(`/k8s/${path}`);
      for (const selection of ["/k8s/secrets/homonym/db", "--namespace=homonym"])
        expect((await undelete(selection, "--dry-run")).keys).toMatchObject([{ key: "/k8s/secrets/homonym/db" }]);
    });

    test("a volume that would be reclaimed is not restored without its claim", async () => {
      const spec = { claimRef: { uid: randomUUID() }, persistentVolumeReclaimPolicy: "Delete" };
      await store("/k8s/persistentvolumes/disk", manifest("PersistentVolume", "disk", { spec }));
      await remove("/k8s/persistentvolumes/disk");
      expect(reasons(await undelete("/k8s/persistentvolumes/"))).toEqual({ disk: "claim-gone" });
    });
  });

  test("after a compaction the commands report where history begins", async () => {
    const namespace = manifest("Namespace", "late");
    await store("/k8s/namespaces/late", namespace);
    await put(client, "/late/a", "1");
    await remove("/late/a");
    const revision = BigInt(await store("/k8s/namespaces/late", terminating(namespace)));
    await remove("/k8s/namespaces/late");
    await client.call(methods.compact, { revision, physical: true });
    for (const args of [["/late/"], ["-n", "late"], ["/late/", "--rev=2"]]) {
      expect(await quorate(["undelete", "--yes", ...args])).toMatchObject({
        exit: 1,
        stderr: expect.stringContaining("compacted"),
      });
    }
    expect((await quorate(["history", "/k8s/namespaces/late"])).stdout).toMatch(
      /deleted\n[^]*previous version is compacted[^]*History before/,
    );
  });
}
