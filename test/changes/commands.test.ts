/** `quorate changes` and `revert` against one member, with objects as an API server would store them. */
import { spawn } from "node:child_process";
import { once } from "node:events";
import { readFileSync } from "node:fs";
import { dirname, join } from "node:path";
import { afterAll, afterEach, beforeAll, beforeEach, describe, expect, test, vi } from "vitest";
import { methods } from "../../src/client/methods.ts";
import { AlarmRequest_AlarmAction, AlarmType } from "../../src/wire/gen/etcdserverpb/rpc.ts";
import { bytes, get, put } from "../support/client.ts";
import { eventually } from "../support/eventually.ts";
import { message, protobufObject } from "../support/kubernetes-values.ts";
import { program, runAsync } from "../support/process.ts";
import { type ChangesJson, Member, type RevertJson, storedObject } from "./member.ts";

let member: Member;

beforeAll(async () => {
  member = await Member.start(false, "--unsafe-no-fsync", "--max-txn-ops=20");
});
afterAll(() => member?.[Symbol.asyncDispose]());
beforeEach(async () => {
  vi.stubEnv("TMPDIR", member.folder);
  await member.client.call(methods.deleteRange, { key: bytes("/"), rangeEnd: bytes("0") });
});
afterEach(() => vi.unstubAllEnvs());

const keyOf = (kind: string, name: string): string => `/registry/${kind.toLowerCase()}s/shop/${name}`;
const store = (kind: string, name: string, options?: Parameters<typeof storedObject>[2]): Promise<number> =>
  put(member.client, keyOf(kind, name), storedObject(kind, name, options));
const write = (key: string, value: string): Promise<number> => put(member.client, key, value);
const since = async (): Promise<string> => `--since=${await member.mark()}`;
const until = async (): Promise<string> => `--until=${await member.mark()}`;
const nameOf = (key: string): string => key.split("/").at(-1)!;
const reasons = ({ skipped }: RevertJson): object =>
  Object.fromEntries(skipped.map(({ key, reason }) => [nameOf(key), reason]));
const actions = ({ steps }: RevertJson): object =>
  Object.fromEntries(steps.map(({ key, action }) => [nameOf(key), action]));
const valuesOf = (...keys: string[]): Promise<unknown[]> => Promise.all(keys.map((key) => get(member.client, key)));

async function leased(key: string, value: string): Promise<bigint> {
  const { ID } = await member.client.call(methods.leaseGrant, { TTL: 600n });
  await member.client.call(methods.put, { key: bytes(key), value: bytes(value), lease: ID });
  return ID;
}

describe("changes", () => {
  test("groups dependents under their owner, and counts what it hides", async () => {
    await store("Deployment", "web", { spec: 1 });
    await store("Deployment", "idle", { spec: 1 });
    await store("ReplicaSet", "idle-1", { owner: ["Deployment", "idle"] });
    await write("/plain", "same");
    const start = await member.mark();
    await store("Deployment", "web", { spec: 2 });
    await store("ConfigMap", "other", { manager: "an\noperator" });
    await store("ReplicaSet", "web-2", { owner: ["Deployment", "web"], manager: "controller" });
    await store("Pod", "web-2-a", { owner: ["ReplicaSet", "web-2"], manager: "controller" });
    await member.remove(keyOf("Pod", "web-2-a"));
    const annotations = { "deployment.kubernetes.io/revision": "2" };
    await store("Deployment", "web", { spec: 2, status: 1, metadata: { annotations } });
    await store("ReplicaSet", "idle-1", { owner: ["Deployment", "idle"], status: 1 });
    await store("Pod", "idle-1-a", { owner: ["ReplicaSet", "idle-1"], manager: "controller" });
    for (const kind of ["Lease", "Lease", "Event"]) await store(kind, "routine");
    const end = await write("/plain", "same");

    const { stdout, exit } = await member.quorate("changes", `--since=${start}`);
    expect(exit).toBe(0);
    expect(
      stdout.replaceAll(/ +(\d+) {3,}/g, (_, revision: string) => ` +${Number(revision) - start} `).split("\n"),
    ).toEqual([
      "CHANGE        REVISION  MANAGER             KEY",
      "changed +1 helm                /registry/deployments/shop/web",
      "created +3 controller            /registry/replicasets/shop/web-2",
      "transient +5 controller,unknown    /registry/pods/shop/web-2-a (2 writes)",
      'created +2 "an\\noperator"      /registry/configmaps/shop/other',
      "owner                                       Deployment idle",
      "created +8 controller            /registry/pods/shop/idle-1-a",
      "",
      `From revision ${start} to ${end}: 1 changed, 3 created, 1 transient.`,
      "Hidden: 2 writes of Leases, 1 write of Events, 2 writes of status alone, 1 write of the same content; --all lists them.",
      "",
    ]);
    const names = async (...flags: string[]): Promise<string[]> =>
      (await member.json<ChangesJson>(0, "changes", `--since=${start}`, ...flags)).changes.map(({ key }) =>
        nameOf(key),
      );
    expect(await names("--manager=helm")).toEqual(["web", "web-2", "web-2-a"]);
    expect(await names("--all")).toEqual(expect.arrayContaining(["idle-1", "routine", "plain"]));
    expect(await names(`--key=${keyOf("ConfigMap", "other")}`)).toEqual(["other"]);
    expect(await names("--namespace=mistyped")).toEqual([]);
  });

  test("lists each object of an ownership cycle once", async () => {
    const start = await since();
    await store("ConfigMap", "a", { owner: ["ConfigMap", "b"] });
    await store("ConfigMap", "b", { owner: ["ConfigMap", "a"] });
    await store("ConfigMap", "c", { owner: ["ConfigMap", "c"] });
    const { changes } = await member.json<ChangesJson>(0, "changes", start);
    expect(changes.map(({ key, topOwner }) => [nameOf(key), topOwner?.name])).toEqual([
      ["a", undefined],
      ["b", "a"],
      ["c", undefined],
    ]);
  });

  test("shows each write of a key that was changed back, and masks Secrets", async () => {
    await store("Secret", "db", { data: { password: "Zmlyc3Q=" } });
    await write("/flag", "on");
    const start = await since();
    await store("Secret", "db", { data: { password: "c2Vjb25k" } });
    for (const value of ["off", "on"]) await write("/flag", value);
    const { stdout } = await member.quorate("changes", start, "--diff");
    expect(stdout).toMatch(/^changed-back .* \/flag \(2 writes\)\n[^]* -on\n {4}\+off\n[^]* -off\n {4}\+on\n/m);
    expect(stdout).toContain("*** (after)");
    for (const command of [["changes"], ["revert", "--dry-run"]]) {
      for (const format of ["simple", "json"]) {
        const run = async (...flags: string[]): Promise<string> =>
          (await member.quorate(...command, start, "--diff", "-w", format, ...flags)).stdout;
        expect(await run()).not.toMatch(/Zmlyc3Q|c2Vjb25k/);
        expect(await run("--show-secrets")).toContain("c2Vjb25k");
      }
    }
  });

  test("shows compacted revisions as a gap, across which revert changes nothing", async () => {
    const start = await write("/key", "one");
    await write("/key", "two");
    await member.compact();
    await write("/key", "three");
    const { stdout, exit } = await member.quorate("changes", `--since=${start}`);
    expect(stdout).toContain(`Gap: revisions ${start + 1} to ${start + 2} are compacted`);
    expect(exit).toBe(3);
    expect((await member.json<ChangesJson>(0, "changes")).changes).toMatchObject([{ key: "/key", managers: [null] }]);
    expect(await member.quorate("revert", `--since=${start}`, "--yes")).toMatchObject({
      exit: 1,
      stderr: expect.stringContaining("--from"),
    });
    expect(await valuesOf("/key")).toEqual(["three"]);
  });

  test("reports a time that the backup does not cover, which revert refuses", async () => {
    await write("/key", "one");
    expect(await member.quorate("backup", "save", `--dir=${member.repository}`)).toMatchObject({ exit: 0 });
    await write("/key", "two");
    const timeMs = Date.now() + 1;
    await eventually("the time has passed", () => Date.now() > timeMs);
    const window = [`--from=${member.repository}`, `--since=${new Date(timeMs).toISOString()}`];
    const uncovered = expect.stringContaining("the backup does not cover") as unknown;
    expect(await member.json(3, "changes", ...window)).toMatchObject({
      doubts: [uncovered],
      changes: [{ key: "/key" }],
    });
    expect(await member.quorate("revert", ...window, "--yes")).toMatchObject({ exit: 1, stderr: uncovered });
    expect(await valuesOf("/key")).toEqual(["two"]);
  });

  test("tells a change of status from a change of content in protobuf", async () => {
    const pod = (label: string, node: string, phase: string, manager: string): Promise<unknown> => {
      const metadata = message(
        [1, "web"],
        [3, "shop"],
        [5, "uid"],
        [11, message([1, "app"], [2, label])],
        [17, message([1, manager])],
      );
      const value = protobufObject("v1", "Pod", [1, metadata], [2, message([10, node])], [3, message([1, phase])]);
      return member.client.call(methods.put, { key: bytes(keyOf("Pod", "web")), value });
    };
    await pod("a", "", "Pending", "first");
    const start = await since();
    await pod("a", "", "Running", "status");
    await pod("a", "", "Running", "ownership");
    await pod("b", "", "Running", "label");
    await pod("b", "node", "Failed", "spec");
    expect(await member.json(0, "changes", start)).toMatchObject({
      changes: [{ type: "changed", kind: "Pod", name: "web", managers: ["label", "spec"] }],
      hidden: { status: 1, unchanged: 1 },
    });
  });

  test.each([
    [["changes", "--since=00:00"], "needs --from"],
    [["changes", "--since=soon"], "is not a time"],
    [["changes", "--since=9", "--until=8"], "--since is after --until"],
    [["changes", "--from=backup"], "--from needs --since"],
    [["changes", "--manager="], "--manager needs"],
    [["changes", "--snapshot=a"], "give --snapshot twice"],
    [["changes", "--snapshot=a", "--snapshot=b", "--since=1"], "excludes --since"],
    [["revert", "/a"], "revert needs --since"],
    [["revert", "--from=backup", "--since=now"], "a relative --since needs --dry-run"],
  ])("rejects %j", async (args, text) => {
    expect(await member.quorate(...args)).toMatchObject({ exit: 128, stderr: expect.stringContaining(text) });
  });
});

describe("revert", () => {
  test("skips keys that were written after --until, unless asked", async () => {
    const keys = ["changed", "rewritten", "gone", "back", "back-and-gone", "new", "quiet"].map((name) => `/k/${name}`);
    for (const key of keys) if (key !== "/k/new") await write(key, "good");
    const start = await since();
    for (const key of keys) await (key.includes("back") ? member.remove(key) : write(key, "bad"));
    const window = ["revert", "/k/", start, await until(), "--yes"];
    for (const key of keys.slice(0, -1)) await write(key, key === "/k/rewritten" ? "bad" : "later");
    for (const key of ["/k/gone", "/k/back-and-gone"]) await member.remove(key);

    const first = await member.json<RevertJson>(3, ...window);
    expect(reasons(first)).toEqual(Object.fromEntries(keys.slice(0, -1).map((key) => [nameOf(key), "changed-later"])));
    expect(await valuesOf(...keys)).toEqual(["later", "bad", undefined, "later", undefined, "later", "good"]);
    expect((await member.quorate(...window, "--overwrite")).stdout).toMatch(
      /\/k\/changed \(changed; overwrites the later revision \d+\)/,
    );
    expect(await valuesOf(...keys)).toEqual(["good", "good", "good", "good", "good", undefined, "good"]);
    expect(actions(await member.json<RevertJson>(0, ...window))).toEqual({});
  });

  test("keeps what is written while it asks, in any of its transactions", async () => {
    const keys = Array.from({ length: 300 }, (_, at) => `/k/${at}`);
    await Promise.all(keys.map((key) => write(key, "good")));
    for (const name of ["edited", "running"]) await store("Widget", name, { spec: 1 });
    const start = await since();
    await Promise.all([...keys.slice(1), "/k/new"].map((key) => write(key, "bad")));
    await member.remove(keys[0]);
    for (const name of ["edited", "running"]) await store("Widget", name, { spec: 2 });
    expect(await member.quorate("revert", start)).toMatchObject({
      exit: 1,
      stderr: expect.stringContaining("not confirmed"),
    });

    const child = spawn(program("quorate"), ["revert", "/", start, `--endpoints=${member.server.endpoint}`]);
    let output = "";
    child.stdout.on("data", (chunk) => (output += String(chunk)));
    await eventually("it asks", () => output.endsWith("[y/N] "));
    const later = [keys[0], keys[7], keys[299], "/k/new"];
    for (const key of later) await write(key, "later");
    await store("Widget", "edited", { spec: 3 });
    const statusRevision = await store("Widget", "running", { spec: 2, status: 1 });
    child.stdin.end("y\n");
    expect(await once(child, "close")).toEqual([3, null]);

    expect(await valuesOf(...keys, "/k/new")).toEqual(
      [...keys, "/k/new"].map((key) => (later.includes(key) ? "later" : "good")),
    );
    expect(output).toContain("Skip 5 keys: the key changed after the plan was made");
    const files = [...output.matchAll(/^ {2}kubectl replace --raw .* -f (\S+)/gm)].map(
      ([, file]) => JSON.parse(readFileSync(file, "utf8")) as unknown,
    );
    expect(files).toMatchObject([{ metadata: { name: "running", resourceVersion: String(statusRevision) }, spec: 1 }]);
  });

  test("leaves locks alone, and gives a value its earlier lease", async () => {
    const [alive, expired] = [await leased("/l/alive", "good"), await leased("/l/expired", "good")];
    await leased("/l/released", "holder");
    const start = await since();
    for (const key of ["/l/alive", "/l/expired"]) await write(key, "bad");
    await member.client.call(methods.leaseRevoke, { ID: expired });
    await member.remove("/l/released");
    await leased("/l/acquired", "holder");
    const window = ["revert", "/l/", start, await until(), "--yes"];
    const locks = { acquired: "leased" };
    expect(reasons(await member.json<RevertJson>(3, ...window))).toEqual({ ...locks, expired: "lease-expired" });
    expect((await member.client.call(methods.range, { key: bytes("/l/alive") })).kvs[0].lease).toBe(alive);
    for (const expected of [{ expired: "put" }, {}]) {
      const result = await member.json<RevertJson>(3, ...window, "--detach-leases");
      expect([reasons(result), actions(result)]).toEqual([locks, expected]);
    }
    expect(await member.json(3, ...window)).toMatchObject({ undelete: { skipped: [{ reason: "released" }] } });
    expect(await valuesOf("/l/alive", "/l/expired", "/l/released", "/l/acquired")).toEqual([
      "good",
      "good",
      undefined,
      "holder",
    ]);
  });

  test("with --manager, keeps the writes of other managers", async () => {
    for (const name of ["before", "after", "pruned"]) await store("ConfigMap", name, { data: { a: "1" } });
    await store("ConfigMap", "foreign", { manager: "operator" });
    const start = await since();
    await store("ConfigMap", "before", { data: { a: "2" }, manager: "operator" });
    for (const name of ["before", "after"]) await store("ConfigMap", name, { data: { a: "3" } });
    await store("ConfigMap", "after", { data: { a: "4" }, manager: "operator" });
    for (const name of ["pruned", "foreign"]) await member.remove(keyOf("ConfigMap", name));
    await write("/plain", "new");

    const result = await member.json<RevertJson>(3, "revert", start, "--manager=helm", "--yes");
    expect(actions(result)).toEqual({ before: "kubectl replace", pruned: "undelete" });
    expect(reasons(result)).toEqual({ after: "other-manager" });
    expect(result).toMatchObject({ unattributedKeys: 2 });
    expect(JSON.parse(readFileSync(/-f (\S+)/.exec(result.commands[0])![1], "utf8"))).toMatchObject({
      data: { a: "2" },
    });
    expect(await valuesOf(keyOf("ConfigMap", "foreign"), "/plain")).toEqual([undefined, "new"]);
  });

  test("never writes an existing Kubernetes object, and deletes none that has contents", async () => {
    const encrypted = (text: string): Promise<number> =>
      write(keyOf("Secret", "encrypted"), `k8s:enc:kms:v2:vault:${text}`);
    await encrypted("one");
    for (const name of ["changed", "overwritten", "adopted"]) await store("ConfigMap", name);
    await store("Pod", "owned", { owner: ["Job", "job"] });
    await write("/registry/ranges/serviceips", "one");
    const start = await since();
    await encrypted("two");
    for (const name of ["changed", "created"]) await store("ConfigMap", name, { data: { a: "1" } });
    await write(keyOf("ConfigMap", "overwritten"), "text");
    await store("ConfigMap", "adopted", { owner: ["Job", "job"] });
    await store("PersistentVolumeClaim", "data");
    await member.remove(keyOf("Pod", "owned"));
    await write("/registry/ranges/serviceips", "two");
    const end = await write("compact_rev_key", "1");

    const result = await member.json<RevertJson>(3, "revert", start, "--yes", "--overwrite");
    expect(actions(result)).toEqual({ changed: "kubectl replace", created: "kubectl delete" });
    expect(reasons(result)).toEqual({
      encrypted: "unreadable",
      overwritten: "no-manifest",
      adopted: "owner-changed",
      data: "has-contents",
    });
    expect(result.left.map(nameOf).sort()).toEqual(["compact_rev_key", "owned", "serviceips"]);
    expect(await member.mark()).toBe(end + 1);
  });

  test("does not call an object reverted that no controller restores, nor a selection without changes", async () => {
    const ownerReferences = [{ apiVersion: "v1", kind: "Service", name: "web", uid: "uid" }];
    await store("ConfigMap", "attached", { data: { a: "1" }, metadata: { ownerReferences } });
    const start = await since();
    await store("ConfigMap", "attached", { data: { a: "2" }, metadata: { ownerReferences } });
    const end = await until();
    const window = ["revert", start, end, "--dry-run"];
    expect(await member.quorate(...window)).toMatchObject({
      exit: 3,
      stdout: expect.stringMatching(/^No key can be reverted[^]*has an owner/),
    });
    const { stdout } = await member.quorate("revert", start, "--dry-run", `--key=${keyOf("ConfigMap", "attached")}`);
    expect(stdout).toMatch(/^kubectl replace .*attached/m);
    expect(stdout).toContain(`To repeat or continue this revert, use ${start.replace("=", " ")} --until `);
    expect((await member.quorate(...window, "--namespace=shpo")).stdout).toMatch(/^No selected key changed/);
    await store("ConfigMap", "attached", { data: { a: "1" }, metadata: { ownerReferences } });
    expect(await member.quorate(...window)).toMatchObject({
      exit: 0,
      stdout: expect.stringMatching(/^Nothing to revert/),
    });
  });

  test("prints a command that reverts the revert, whatever the keys contain", async () => {
    const names = ["$(echo no)", 'it\'s; a "key"', "line\nbreak!", "é\u202e"].map((name) =>
      Buffer.from(`/odd/${name}`),
    );
    const keys = [...names, Buffer.from("/odd/\xff", "latin1")];
    const writeAll = (value: string) =>
      Promise.all(keys.map((key) => member.client.call(methods.put, { key, value: bytes(value) })));
    await writeAll("good");
    const start = await since();
    await writeAll("bad");
    const { stdout } = await member.quorate("revert", "/odd/", start, "--yes");
    await write("/odd/unrelated", "bad");
    const command = `PATH=${dirname(program("quorate"))}:$PATH; ${stdout.trimEnd().split("\n").at(-1)} --yes`;
    const { code, stderr } = await runAsync("bash", ["-c", command]);
    expect(code, stderr).toBe(0);
    const { kvs } = await member.client.call(methods.range, { key: bytes("/odd/"), rangeEnd: bytes("/odd0") });
    expect(kvs.map(({ value, version }) => `${Buffer.from(value).toString()} ${version}`).sort()).toEqual([
      "bad 1",
      ...keys.map(() => "bad 4"),
    ]);
  });

  test("completes an interrupted revert when it is repeated", async () => {
    for (const key of ["/k/changed", "/k/deleted"]) await write(key, "good");
    const start = await since();
    await write("/k/changed", "bad");
    await member.remove("/k/deleted");
    const window = ["revert", "/k/", start, await until(), "--yes"];
    const alarm = async (action: AlarmRequest_AlarmAction): Promise<unknown> =>
      member.client.call(methods.alarm, { action, memberID: 0n, alarm: AlarmType.NOSPACE });
    await member.json(0, "revert", "--key=/k/deleted", ...window.slice(2));
    await alarm(AlarmRequest_AlarmAction.ACTIVATE);
    const failed = await member.quorate(...window).finally(() => alarm(AlarmRequest_AlarmAction.DEACTIVATE));
    expect(failed).toMatchObject({
      exit: 1,
      stderr: expect.stringMatching(/space exceeded.*reverted 0 of 1 key; repeat/s),
    });
    expect(actions(await member.json<RevertJson>(0, ...window))).toEqual({ changed: "put" });
    expect(await valuesOf("/k/changed", "/k/deleted")).toEqual(["good", "good"]);
  });

  test("takes a relative start only for a plan, and names the time to give instead", async () => {
    const window = ["revert", `--from=${member.repository}`, "--since=2h ago"];
    const { exit, stderr } = await member.quorate(...window, "--yes");
    expect(exit).toBe(128);
    const ageMs = Date.now() - Date.parse(/give --since (\S+Z)/.exec(stderr)![1]);
    expect(Math.round(ageMs / 600_000)).toBe(12);
    expect((await member.quorate(...window, "--dry-run")).stderr).not.toContain("relative");
  });

  test("changes nothing if it cannot write the manifests", async () => {
    const start = await since();
    await write("/key", "new");
    await store("ConfigMap", "new");
    vi.stubEnv("TMPDIR", join(member.folder, "absent"));
    expect(await member.quorate("revert", start, "--yes")).toMatchObject({
      exit: 1,
      stderr: expect.stringContaining("set TMPDIR"),
    });
    expect(await valuesOf("/key")).toEqual(["new"]);
  });
});
