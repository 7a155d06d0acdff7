/** The member page, Access, deleted keys, the load without the console, and snapshots: in Chromium, on quorate and upstream etcd. */
import { writeFileSync } from "node:fs";
import { dirname, join } from "node:path";
import type { Browser, Locator, Page } from "playwright-core";
import { afterAll, beforeAll, describe, expect, onTestFinished, test } from "vitest";
import { methods } from "../../src/client/methods.ts";
import type { Client } from "../../src/client/tools/client.ts";
import type { DeletedKeys } from "../../src/tools/console/api.ts";
import { Permission_Type } from "../../src/wire/gen/authpb/auth.ts";
import { AlarmRequest_AlarmAction, AlarmType } from "../../src/wire/gen/etcdserverpb/rpc.ts";
import { requireUpstreamEtcd } from "../interop/upstream-etcd.ts";
import { bytes, connect, get, put } from "../support/client.ts";
import { issueCertificates } from "../support/cluster-tls.ts";
import { eventually, TestCluster } from "../support/cluster.ts";
import { restrictUsers, secretValue } from "../support/console-data.ts";
import { ConsoleProcess } from "../support/console-process.ts";
import { sampleOf } from "../support/nightly-files.ts";
import { program, removeFolder, runAsync, temporaryFolder } from "../support/process.ts";
import { expectAccessible, launchChromium, navigate, openPage, press, region, shows } from "./browser.ts";

let browser: Browser;

beforeAll(async () => void (browser = await launchChromium()));
afterAll(() => browser.close());

async function startConsole(args: readonly string[]): Promise<ConsoleProcess> {
  const consoleProcess = await ConsoleProcess.run(program("quorate"), ["console", ...args]);
  onTestFinished(async () => void (await consoleProcess.stop()));
  return consoleProcess;
}

const consoleOf = (client: Client, ...flags: string[]): Promise<ConsoleProcess> =>
  startConsole([`--endpoints=${client.endpoints.join(",")}`, "--dial-timeout=60s", ...flags]);

async function remove(client: Client, key: string | Uint8Array, rangeEnd = ""): Promise<number> {
  const { header } = await client.call(methods.deleteRange, { key: bytes(key), rangeEnd: bytes(rangeEnd) });
  return Number(header?.revision);
}

async function cellsOf(table: Locator, name: string): Promise<string[]> {
  const row = table.getByRole("row").filter({ has: table.page().locator("strong").getByText(name, { exact: true }) });
  await row.waitFor();
  return (await row.getByRole("cell").allInnerTexts()).slice(1);
}

/** Runs the command on the page in a shell, and confirms it. */
async function runCommand(page: Page): Promise<void> {
  const command = await region(page, "Details").locator(".command code").innerText();
  const script = command.replace("quorate undelete", "quorate undelete --yes");
  const env = { PATH: `${dirname(program("quorate"))}:${process.env["PATH"]}` };
  expect(await runAsync("bash", ["-c", script], env), command).toMatchObject({ code: 0 });
}

// clusters.test.ts also opens every screen against upstream etcd.
describe.each(sampleOf(["quorate", "etcd"]))("%s", (product) => {
  const server = (): string | undefined => (product === "etcd" ? requireUpstreamEtcd("3.7").etcd : undefined);

  async function startCluster(size = 1): Promise<[Client, TestCluster]> {
    const cluster = await TestCluster.bootstrap(Array.from({ length: size }, server), ["--bcrypt-cost=4"]);
    const client = connect(cluster.members.map(({ endpoint }) => endpoint));
    onTestFinished(() => {
      client.close();
      return cluster.close();
    });
    return [client, cluster];
  }

  test("a member's page shows its ID, URLs, version, certificates and alarms, also when it is down", async () => {
    const folder = temporaryFolder();
    const tls = issueCertificates(folder);
    const cluster = await TestCluster.plan(3, { folder, tls });
    onTestFinished(() => cluster.close());
    await Promise.all(cluster.members.map((member) => cluster.start(member, server())));
    const [first, second] = cluster.members;
    const { memberId } = await second.status();
    const files = [`--cacert=${tls.authority.cert}`, `--cert=${tls.client.cert}`, `--key=${tls.client.key}`];
    const page = await openPage(browser, (await startConsole([`--endpoints=${first.endpoint}`, ...files])).url);
    await region(page, "Members").getByRole("link", { name: "m2" }).click();
    const version = new RegExp(`${product} \\d+\\.\\d+\\.\\d+`);
    for (const text of [memberId.toString(16), second.endpoint, second.peerUrl, version])
      await shows(region(page, "Identity"), text);
    for (const flag of ["--cert-file", "--peer-cert-file"])
      await shows(region(page, "Certificates").getByRole("row").filter({ hasText: flag }), /in (29 d 23 h|30 d)/);
    await shows(region(page, "Findings"), "A certificate of m2 expires");
    await shows(region(page, "Alarms"), "No alarms");

    const alarm = { action: AlarmRequest_AlarmAction.ACTIVATE, alarm: AlarmType.NOSPACE, memberID: memberId };
    await first.withClient((client) => client.call(methods.alarm, alarm));
    await shows(region(page, "Alarms"), "NOSPACE");
    await expectAccessible(page);
    await second.kill();
    await shows(page.locator(".member-head"), "unreachable");
    await shows(region(page, "Alarms"), "m2 (this member)");
    await shows(region(page, "Identity"), second.peerUrl);
    await shows(region(page, "Identity"), version);
    await shows(region(page, "State"), /Last known, as of \d\d:/);
    await navigate(page, "overview");
    const row = region(page, "Members").getByRole("row").filter({ hasText: second.endpoint });
    await shows(row, "values as of");
    await shows(row.locator(".last-known"), version);
    await navigate(page, "overview?member=1234");
    await shows(page, "no such member");
  });

  test("Access shows what each user and role may read and write, and a restricted user only their own", async () => {
    const [client] = await startCluster();
    const page = await openPage(browser, (await consoleOf(client, "--user=root:root")).url, "access");
    await shows(page, "Authentication is disabled");
    await shows(page, "No users");

    const name = "<img src=x onerror=alert(1)>";
    await client.call(methods.roleAdd, { name });
    for (const [permType, key, rangeEnd] of [
      [Permission_Type.WRITE, "/log/a", "/log/m"],
      [Permission_Type.READWRITE, "/team/", "/team0"],
      [Permission_Type.READ, "z", "\0"],
    ] as const) {
      const perm = { permType, key: bytes(key), rangeEnd: bytes(rangeEnd) };
      await client.call(methods.roleGrantPermission, { name, perm });
    }
    for (let index = 10; index < 60; index++)
      await client.call(methods.userAdd, { name: `user${index}`, options: { noPassword: true } });
    await restrictUsers(client);
    const root = connect(client.endpoints, { user: "root", password: "root" });
    onTestFinished(() => root.close());
    for (const role of [name, "alice"]) await root.call(methods.userGrantRole, { user: "user10", role });
    await press(page, "Refresh");
    const alice = ["key /shared/motd\nprefix /team/a/", "Nothing"];
    const writes = "from /log/a to before /log/m\nprefix /team/";
    const users = region(page, "Users");
    expect(await cellsOf(users, "alice")).toEqual(["alice", ...alice]);
    expect(await cellsOf(users, "root")).toEqual(["root", "All keys", "All keys"]);
    const reads = "key /shared/motd\nprefix /team/\nfrom z to the end";
    expect(await cellsOf(users, "user10")).toEqual([`${name}\nalice`, reads, writes]);
    expect(await page.getByText("Authentication is disabled").count()).toBe(0);
    await expectAccessible(page);
    await press(users, "Next");
    expect(await cellsOf(users, "user59")).toEqual(["None", "Nothing", "Nothing"]);
    await press(page, "Roles");
    expect(await cellsOf(region(page, "Roles"), name)).toEqual(["prefix /team/\nfrom z to the end", writes]);

    const restricted = await openPage(browser, (await consoleOf(client, "--user=alice:alice")).url, "access");
    await shows(restricted, "Only the console's own user");
    expect(await cellsOf(region(restricted, "Users"), "alice")).toEqual(["alice", ...alice]);
    await shows(restricted, "1 user");
    await press(restricted, "Roles");
    expect(await cellsOf(region(restricted, "Roles"), "alice")).toEqual(alice);
  });

  test("Deleted lists the absent keys since the compaction, with commands that restore them", async () => {
    const [client] = await startCluster();
    const unusual = ["/team/a/it's $(a) <b>é", Buffer.from("/team/a/\xff'\n", "latin1"), "-dash"];
    for (const key of ["/team/a/early", "/team/a/old", "/team/a/back", "/team/b/other"])
      await put(client, key, "old value");
    await remove(client, "/team/a/early");
    const compacted = await put(client, "/team/a/kept", "");
    await client.call(methods.compact, { revision: BigInt(compacted), physical: true });
    for (const text of ["first value", "last value"]) await put(client, "/team/a/new", text);
    await put(client, "/registry/secrets/shop/db", secretValue("hunter2"));
    for (const key of unusual) await client.call(methods.put, { key: bytes(key), value: bytes("unusual") });
    const revision = await remove(client, "/team/a/new");
    for (const key of [...unusual, "/registry/secrets/shop/db", "/team/a/back", "/team/a/old"])
      await remove(client, key);
    await put(client, "/team/a/back", "");
    await remove(client, "/team/b/other");

    const page = await openPage(browser, (await consoleOf(client)).url, "keys?prefix=/team/a/");
    await shows(page, "kept");
    await press(page, "Deleted");
    await shows(page, `4 keys · compacted at ${compacted}`);
    const links = page.getByRole("list", { name: "Deleted keys" }).getByRole("link");
    expect((await links.locator(".name").allInnerTexts()).slice(0, 3)).toEqual([
      JSON.stringify(unusual[0]),
      "/team/a/new",
      "/team/a/old",
    ]);
    await shows(region(page, "Details"), "quorate undelete --key=/team/a/old --deletion=");
    for (const [index, value] of ["unusual", "last value", "old value", "unusual"].entries()) {
      await links.first().click();
      await shows(region(page, "Details").locator(".code"), value);
      if (index === 1) await shows(region(page, "Details"), `Deleted at revision ${revision}.`);
      if (index === 1) await expectAccessible(page);
      await runCommand(page);
      await shows(region(page, "Details"), "The key exists again");
      expect(await links.count()).toBe(3 - index);
    }
    expect(await get(client, "/team/a/new")).toBe("last value");
    await shows(page, "No deleted keys found");

    await page.getByLabel("Prefix").fill("");
    await page.getByLabel("Prefix").press("Enter");
    await links.filter({ hasText: "-dash" }).click();
    await shows(region(page, "Details"), "--key=-dash");
    await runCommand(page);
    expect(await get(client, "-dash")).toBe("unusual");
    await links.filter({ hasText: "secrets" }).click();
    await shows(region(page, "Details").locator(".code"), "Secret");
    expect(await page.content()).not.toMatch(new RegExp(`hunter2|${btoa("hunter2")}`));
    await page.getByRole("switch", { name: "Reveal secrets" }).click();
    await shows(region(page, "Details").locator(".code"), btoa("hunter2"));

    await remove(client, "/team/a/kept");
    await restrictUsers(client);
    const restricted = await openPage(
      browser,
      (await consoleOf(client, "--user=alice:alice")).url,
      "keys?view=deleted",
    );
    await shows(restricted, "Only the keys that this user may read");
    expect(await restricted.locator(".list .name").allInnerTexts()).toEqual(["/team/a/kept"]);
    await navigate(restricted, "keys?view=deleted&prefix=/team/b/");
    await shows(restricted, "Not permitted");
  });

  test("a command carries the endpoints and user of variables, no password, and restores no other key", async () => {
    const [client] = await startCluster();
    for (const key of ["/cfg/db", "/cfg/db-password"]) await put(client, key, "value");
    await remove(client, "/cfg/", "/cfg0");
    await restrictUsers(client);
    const variables = { ETCDCTL_ENDPOINTS: client.endpoints[0], ETCDCTL_USER: "root:root" };
    await using consoleProcess = await ConsoleProcess.run(
      program("quorate"),
      ["console", "--dial-timeout=60s"],
      variables,
    );
    const [{ command = "" }] = (await consoleProcess.call("deleted", { prefix: "/cfg/" })).keys;
    expect(command).toContain(`ETCDCTL_USER=root ETCDCTL_ENDPOINTS=${client.endpoints[0]} quorate undelete`);
    const env = { PATH: `${dirname(program("quorate"))}:${process.env["PATH"]}`, ETCDCTL_PASSWORD: "root" };
    expect(await runAsync("bash", ["-c", `${command} --yes --dial-timeout=60s`], env)).toMatchObject({ code: 0 });
    const { entries } = await consoleProcess.call("list", { prefix: "/cfg/" });
    expect(entries.map(({ name }) => name.id)).toEqual(["/cfg/db"]);
  });

  test("the list and the key show a lease", async () => {
    const [client] = await startCluster();
    await client.call(methods.leaseGrant, { ID: 0xabcn, TTL: 7_000n });
    await put(client, "/leased/a", "", 0xabcn);
    await put(client, "/leased/b", "");
    const page = await openPage(browser, (await consoleOf(client)).url, "keys?prefix=/leased/&key=/leased/a");
    await shows(region(page, "Details"), /0000000000000abc, 1 h \d+ min left/);
    await shows(page, "2 keys");
    expect(await page.locator(".list a:has(.badge) .name").allInnerTexts()).toEqual(["a"]);
  });

  test("Keys stays current while the member that it reads from is frozen", async () => {
    const [client, cluster] = await startCluster(3);
    await put(client, "/live/0", "");
    const leader = await cluster.leader();
    const [frozen, other] = cluster.members.filter((member) => member !== leader);
    // The console chooses its member while only that one responds.
    const consoleProcess = await startConsole([`--endpoints=${frozen.endpoint},${other.endpoint}`]);
    other.process!.signal("SIGSTOP");
    await consoleProcess.call("list").finally(() => other.process!.signal("SIGCONT"));
    const page = await openPage(browser, consoleProcess.url, "keys?prefix=/live/");
    await shows(page, "1 key");
    frozen.process!.signal("SIGSTOP");
    try {
      await leader.withClient((direct) => put(direct, "/live/1", ""));
      for (let count = 0; count < 6; count++)
        expect(await consoleProcess.call("list", { prefix: "/live/" })).toMatchObject({ isStale: false, total: 2 });
      await shows(page, "2 keys");
      expect(await page.locator(".notice").count()).toBe(0);
    } finally {
      frozen.process!.signal("SIGCONT");
    }
  });

  test("the pages of deleted keys agree with a model of many writes and deletions", async () => {
    const [client] = await startCluster();
    const keyOf = (index: number): string => `/k/${String(index).padStart(4, "0")}`;
    const existing = new Set<string>();
    const deleted = new Map<string, number>();
    const create = async (indexes: readonly number[]): Promise<void> => {
      const success = indexes.map((index) => ({ requestPut: { key: bytes(keyOf(index)) } }));
      await client.call(methods.txn, methods.txn.request.fromPartial({ success }));
      for (const key of indexes.map(keyOf)) {
        existing.add(key);
        deleted.delete(key);
      }
    };
    const removeRange = async (first: number, end: number): Promise<void> => {
      const revision = await remove(client, keyOf(first), keyOf(end));
      for (let index = first; index < end; index++)
        if (existing.delete(keyOf(index))) deleted.set(keyOf(index), revision);
    };
    for (let first = 0; first < 4_000; first += 125) await create(Array.from({ length: 125 }, (_, at) => first + at));
    await removeRange(700, 2_900);
    for (let round = 0; round < 20; round++) {
      const first = (round * 1_777) % 3_900;
      await removeRange(first, first + 30);
      await create([first + 3, first + 40, 5_000 + round]);
      await removeRange(5_000 + round, 5_001 + round);
    }
    const consoleProcess = await consoleOf(client);
    const found = new Map<string, number>();
    let isExact = true;
    for (let from: string | undefined = ""; from !== undefined;) {
      const page: DeletedKeys = await consoleProcess.call("deleted", { prefix: "/k/", from });
      expect(page.keys.length).toBeLessThanOrEqual(100);
      for (const { name, revision } of page.keys) found.set(name.id, revision);
      // The last keys existed for one revision, and a busy machine has no time for that many samples.
      isExact &&= page.resolution === 1;
      from = page.next;
    }
    const certain = (keys: Map<string, number>) =>
      [...keys.keys()]
        .filter((key) => isExact || key < keyOf(5_000))
        .sort()
        .map((key) => `${key} ${keys.get(key)}`);
    expect(certain(found)).toEqual(certain(deleted));
    expect((await consoleProcess.call("deleted", { prefix: "/k/5" })).keys).toHaveLength(20);
  });

  test("Load leaves out the console's own requests", async () => {
    const [client] = await startCluster(3);
    const revision = await put(client, "/browsed/key", "value");
    await client.call(methods.compact, { revision: BigInt(revision), physical: true });
    const consoleProcess = await consoleOf(client);
    const load = () => consoleProcess.call("load", { windowSeconds: 3_600, order: "requests" });
    // The first sample of upstream's metrics, while no request is in flight.
    await load();
    const page = await openPage(browser, consoleProcess.url);
    await navigate(page, "keys?prefix=/browsed/&key=/browsed/key");
    await shows(region(page, "Details"), "value");
    await press(page, "History");
    await press(page, "Deleted");
    await shows(page, "No deleted keys found");
    await press(page, "Leases");
    await shows(page, "No leases");
    await navigate(page, "access");
    await shows(page, "No users");
    for (let count = 0; count < 7; count++) await get(client, "/other/key");
    const reads = async () =>
      (await load()).methods.filter(({ method, requests }) => method !== "Put" && method !== "Compact" && requests > 0);
    await eventually(
      "the other client's reads are all that is counted",
      async () => expect((await reads()).map(({ method, requests }) => `${requests} ${method}`)).toEqual(["7 Range"]),
      { pauseMs: 500 },
    );
    await navigate(page, "load");
    await shows(region(page, "Methods"), "Range");
    const { total, members } = await load();
    expect(total.errors).toBe(0);
    expect(members.reduce((sum, member) => sum + (member.total?.requests ?? 0), 0)).toBe(total.requests);
    for (const order of ["Bytes", "Errors", "Requests"]) {
      await press(page.getByRole("group", { name: "Rank by" }), order);
      await shows(region(page, "Members"), `Share of ${order.toLowerCase()}`);
    }
    expect(await region(page, "Members").getByRole("row").count()).toBe(4);
    expect(await region(page, "Methods").innerText()).not.toMatch(/Lease|Txn|Watch|User|Auth/);
    if (product === "etcd") return;
    await shows(page, /Not counted: \d+ requests with the user agent quorate-console/);
    expect(await region(page, "Top clients").innerText()).not.toContain("quorate-console");
    expect(await region(page, "Top prefixes").innerText()).toContain("/other/");
    const { rows } = await consoleProcess.call("heat");
    const totals = rows.map(({ prefix, requests }) => `${prefix?.text} ${requests.reduce((a, b) => a + b)}`);
    expect(totals).toEqual(["/other/ 7", "/browsed/ 1", "undefined 1"]);
    await expectAccessible(page);
  });

  test("--snapshot shows the bytes of a file without a cluster", async () => {
    const [client, cluster] = await startCluster();
    for (let index = 0; index < 50; index++) await put(client, `/small/${index}`, "x".repeat(200));
    for (let version = 0; version < 3; version++) await put(client, "/large/blob", "x".repeat(300_000));
    const folder = temporaryFolder();
    onTestFinished(() => removeFolder(folder));
    const file = join(folder, "snapshot.db");
    const save = ["snapshot", "save", file, `--endpoints=${client.endpoints[0]}`];
    expect(await runAsync(program("etcdctl"), save)).toMatchObject({ code: 0 });
    await cluster.running().kill();
    const page = await openPage(browser, (await startConsole([`--snapshot=${file}`])).url);
    await shows(page, "Snapshot at revision 54, never compacted");
    await shows(region(page, "Space by prefix").getByRole("row").filter({ hasText: "/large/" }), /^9\d%/);
    await shows(region(page, "Largest keys"), "/large/blob");
    await shows(region(page, "Most revised keys"), "/large/blob");
    expect(await page.getByRole("link").allInnerTexts()).toEqual(["Space"]);
    await expectAccessible(page);
  });
});

test("--snapshot rejects a file that is no snapshot, and flags that do not apply", async () => {
  const folder = temporaryFolder();
  onTestFinished(() => removeFolder(folder));
  const file = join(folder, "notes.txt");
  writeFileSync(file, "text");
  await expect(startConsole([`--snapshot=${file}`])).rejects.toThrow(/exit code 1: .*notes\.txt/);
  await expect(startConsole([`--snapshot=${file}`, "--allow-writes"])).rejects.toThrow("cannot be combined");
  await expect(startConsole(["--snapshot="])).rejects.toThrow("must name a file");
  await expect(startConsole([`--identity-file=${file}`, "--endpoints=127.0.0.1:0"])).rejects.toThrow(
    "needs --snapshot or --from",
  );
});
