/** The Changes screen in Chromium, on quorate and upstream etcd, with and without a backup. */
import { createCipheriv } from "node:crypto";
import { readdirSync, readFileSync, writeFileSync } from "node:fs";
import { dirname, join } from "node:path";
import type { Browser, Locator, Page } from "playwright-core";
import { afterAll, beforeAll, describe, expect, onTestFinished, test } from "vitest";
import { methods } from "../../src/client/methods.ts";
import type { Client } from "../../src/client/tools/client.ts";
import type { ChangeRows } from "../../src/tools/console/api.ts";
import { FollowerProcess } from "../interop/follower/follower-process.ts";
import { requireUpstreamEtcd } from "../interop/upstream-etcd.ts";
import { bytes, connect, get, put } from "../support/client.ts";
import { eventually, TestCluster } from "../support/cluster.ts";
import { restrictUsers, secretValue } from "../support/console-data.ts";
import { ConsoleProcess } from "../support/console-process.ts";
import { sampleOf } from "../support/nightly-files.ts";
import { program, removeFolder, runAsync, temporaryFolder } from "../support/process.ts";
import { expectAccessible, launchChromium, navigate, openPage, press, region, shows } from "./browser.ts";

let browser: Browser;

beforeAll(async () => void (browser = await launchChromium()));
afterAll(() => browser.close());

const encryptionKey = Buffer.alloc(32, 7);

function encrypted(text: string): Buffer {
  const iv = Buffer.alloc(16, text.length);
  const cipher = createCipheriv("aes-256-cbc", encryptionKey, iv);
  return Buffer.concat([bytes("k8s:enc:aescbc:v1:one:"), iv, cipher.update(text), cipher.final()]);
}

function object(kind: string, name: string, image: string, owner?: string): string {
  const managedFields = [{ manager: "helm", operation: "Update", fieldsV1: { "f:spec": { "f:image": {} } } }];
  const ownerReferences = owner && [
    { apiVersion: "apps/v1", kind: "Deployment", name: owner, uid: owner, controller: true },
  ];
  const metadata = { name, namespace: "shop", uid: name, managedFields, ownerReferences };
  return JSON.stringify({ apiVersion: "apps/v1", kind, metadata, spec: { image } });
}

const rows = (page: Page): Locator => page.getByRole("list", { name: "Changes" }).getByRole("link");
const rowTexts = async (page: Page): Promise<string[]> =>
  (await rows(page).locator(".badge, .name").allInnerTexts()).join(" ").split(/ (?=created|changed|deleted)/);

async function drag(page: Page, from: number, to: number): Promise<void> {
  const { x, y, width } = (await region(page, "Writes").getByRole("img").boundingBox())!;
  await page.mouse.move(x + from * width, y + 20);
  await page.mouse.down();
  await page.mouse.move(x + to * width, y + 20);
  await page.mouse.up();
}

async function runCommand(within: Locator): Promise<void> {
  const command = await within.locator(".command code").innerText();
  const env = { PATH: `${dirname(program("quorate"))}:${process.env["PATH"]}` };
  expect(await runAsync("bash", ["-c", `${command} --yes`], env), command).toMatchObject({ code: 0 });
}

// both-servers.test.ts samples quorate.
describe.each(sampleOf(["etcd", "quorate"]))("%s", (product) => {
  async function startCluster({ hasBackup = false } = {}) {
    const [repository, temporary] = [temporaryFolder(), temporaryFolder()];
    onTestFinished(() => [repository, temporary].forEach((folder) => removeFolder(folder)));
    const server = product === "etcd" ? requireUpstreamEtcd("3.7").etcd : undefined;
    const backup = hasBackup && server === undefined ? [`--quorate-backup-url=${repository}`] : [];
    const cluster = await TestCluster.bootstrap([server], ["--bcrypt-cost=4", ...backup]);
    const client = connect(cluster.members[0].endpoint);
    onTestFinished(() => {
      client.close();
      return cluster.close();
    });
    if (hasBackup && server !== undefined) {
      const follower = await FollowerProcess.plan(cluster.members[0], repository);
      follower.start();
      onTestFinished(async () => void (await follower.end("SIGKILL")));
    }
    const endpoints = `--endpoints=${client.endpoints.join(",")}`;
    const startConsole = async (...flags: string[]): Promise<ConsoleProcess> => {
      const args = ["console", endpoints, "--dial-timeout=60s", ...flags];
      const consoleProcess = await ConsoleProcess.run(program("quorate"), args, { TMPDIR: temporary });
      onTestFinished(async () => void (await consoleProcess.stop()));
      return consoleProcess;
    };
    return { cluster, client, repository, temporary, startConsole };
  }

  /** Backs up the writes of `act`, and then compacts them. @returns the revision before them. */
  async function backUpAndCompact(client: Client, repository: string, act: () => Promise<unknown>): Promise<number> {
    const reach = async (revision: number): Promise<number> => {
      await eventually("a restorable window has the revision", async () => {
        const { stdout } = await runAsync(program("quorate"), ["backup", "list", `--dir=${repository}`, "-w", "json"]);
        const timelines = JSON.parse(stdout) as { windows: { to: { revision: number } }[] }[];
        return timelines.some(({ windows }) => windows.some(({ to }) => to.revision >= revision));
      });
      return revision;
    };
    const before = await reach(await put(client, "mark", "before"));
    await act();
    const last = await reach(await put(client, "mark", "after"));
    await client.call(methods.compact, { revision: BigInt(last), physical: true });
    return before;
  }

  test("without a backup, a range of revisions is selected on the chart, listed by owner, and reverted", async () => {
    const { client, startConsole } = await startCluster();
    const markup = "/cfg/<img src=x onerror=alert(1)>";
    await put(client, "/registry/deployments/shop/web", object("Deployment", "web", "web:1"));
    await put(client, "/cfg/limit", "10");
    await put(client, "/cfg/old", "kept");
    await put(client, "/registry/leases/shop/leader", "{}");
    await put(client, "/registry/deployments/shop/web", object("Deployment", "web", "web:2"));
    await put(client, "/registry/replicasets/shop/web-2", object("ReplicaSet", "web-2", "web:2", "web"));
    await put(client, "/cfg/limit", "0");
    await client.call(methods.deleteRange, { key: bytes("/cfg/old") });
    await put(client, markup, "new");
    const consoleProcess = await startConsole();
    const page = await openPage(browser, consoleProcess.url, "changes");
    await shows(page, "No range selected");
    expect(consoleProcess.children()).toEqual([]);
    await press(page, "Show changes");
    await shows(region(page, "Summary"), "From revision 1 to 10");

    await drag(page, 0.5, 0.99);
    await shows(region(page, "Summary"), "From revision 5 to 10");
    await shows(page, "5 keys");
    expect(await rowTexts(page)).toEqual([
      "changed Deployment shop/web",
      "created ReplicaSet shop/web-2",
      "changed /cfg/limit",
      "deleted /cfg/old",
      `created "${markup}"`,
    ]);
    expect(await rows(page).locator(".dependent").count()).toBe(1);
    await rows(page).first().click();
    await shows(page.locator(".added"), "image: web:2");
    await shows(region(page, "Details"), "manager helm");
    await expectAccessible(page);

    await page.getByLabel("Since").fill("yesterday");
    await press(page, "Show changes");
    await shows(page, "is not a time");
    await navigate(page, "changes?since=5&prefix=/cfg/&show=1&key=/cfg/limit");
    await shows(page.locator(".removed"), "10");
    await runCommand(region(page, "Details"));
    expect([await get(client, "/cfg/limit"), await get(client, markup)]).toEqual(["10", "new"]);
    await navigate(page, "changes?since=8&until=10&prefix=/cfg/&show=1");
    await shows(page, "2 keys");
    await runCommand(region(page, "Summary"));
    expect([await get(client, "/cfg/old"), await get(client, markup)]).toEqual(["kept", undefined]);
    await navigate(page, "keys");
    await eventually("the results are released", () => consoleProcess.children().length === 0);
  });

  test("a backup shows compacted writes by time, decrypted and masked, and only to a user who may read them", async () => {
    const { cluster, client, repository, temporary, startConsole } = await startCluster({ hasBackup: true });
    const secret = "/registry/secrets/shop/db";
    await client.call(methods.put, { key: bytes(secret), value: encrypted(secretValue("first")) });
    const since = await backUpAndCompact(client, repository, async () => {
      await client.call(methods.put, { key: bytes(secret), value: encrypted(secretValue("hunter2")) });
      for (const key of ["/team/a/own", "/team/b/other"]) await put(client, key, "value");
    });
    const config = join(cluster.folder, "encryption.json");
    const providers = [{ aescbc: { keys: [{ name: "one", secret: encryptionKey.toString("base64") }] } }];
    writeFileSync(
      config,
      JSON.stringify({ kind: "EncryptionConfiguration", resources: [{ resources: ["secrets"], providers }] }),
    );
    const root = await startConsole(`--from=${repository}`, `--encryption-config=${config}`, "--allow-writes");
    const { buckets } = await root.call("activity", { seconds: 3_600 });
    // The first base may include the writes up to `since`.
    expect(buckets.reduce((sum, { writes }) => sum + (writes ?? NaN), 0)).toBeOneOf([4, 5, 6]);
    const page = await openPage(browser, root.url, "changes");
    await drag(page, 0.001, 0.999);
    await rows(page).filter({ hasText: "Secret" }).click();
    await shows(page.locator(".added"), "*** (after)");
    await shows(rows(page).filter({ hasText: "/team/b/other" }), /\d\d:\d\d:\d\d/);
    await shows(region(page, "Summary"), `--from=${repository} --encryption-config=${config}`);
    expect(await page.content()).not.toMatch(new RegExp(`hunter2|${btoa("hunter2")}`));
    await expectAccessible(page);
    await page.getByRole("switch", { name: "Reveal secrets" }).click();
    await shows(page.locator(".added"), btoa("hunter2"));
    expect(readdirSync(temporary).filter((name) => name.includes("quorate-"))).toEqual([]);
    await region(page, "Details").getByRole("link", { name: secret }).click();
    await shows(page, "decrypted (aescbc, key one)");
    await page.getByRole("switch", { name: "Reveal secrets" }).click();
    await shows(page, btoa("hunter2"));
    expect(await page.getByRole("button", { name: "Edit" }).isDisabled()).toBe(true);

    await restrictUsers(client);
    const alice = await startConsole(`--from=${repository}`, "--user=alice:alice");
    const read = (by: ConsoleProcess, selection: object) =>
      by.call("changes", { readId: "a", since: String(since), ...selection });
    for (const selection of [
      {},
      { prefix: "/team/" },
      { prefix: "/team/b/" },
      { namespace: "shop" },
      { prefix: "secret/db", namespace: "shop" },
    ])
      await expect(read(alice, selection)).rejects.toThrow("not-permitted");
    await expect(read(root, {})).rejects.toThrow("not-permitted");
    expect(await read(alice, { prefix: "/team/a/" })).toMatchObject({ counts: { created: 1 }, warnings: [] });
    await expect(alice.call("changeWrites", { readId: "a", key: "/team/b/other" })).rejects.toThrow("not-permitted");
    await cluster.running().kill();
    await expect(read(alice, { prefix: "/team/b/" })).rejects.toThrow("unreachable");
  });

  test("a read that hangs blocks no other screen, and Cancel ends its process", async () => {
    const { client, startConsole } = await startCluster();
    await put(client, "key", "value");
    const consoleProcess = await startConsole();
    const page = await openPage(browser, consoleProcess.url, "changes");
    // Before the child has loaded its program, stopping it would also stop the console.
    const isReader = (pid: number): boolean =>
      readFileSync(`/proc/${pid}/cmdline`, "utf8").includes("--history-reader");
    const started = eventually("the read has started", () => consoleProcess.children().find(isReader) ?? false, {
      pauseMs: 1,
    });
    await Promise.all([started.then((pid) => process.kill(pid, "SIGSTOP")), press(page, "Show changes")]);
    await shows(page, "Reading the history");
    expect(await consoleProcess.call("list")).toMatchObject({ total: 1 });
    await press(page, "Cancel");
    await shows(page, "No range selected");
    await eventually("the process has ended", () => consoleProcess.children().length === 0);
  });

  test("the pages list each key once, also within one owner's group, and each write of a key", async () => {
    const { client, startConsole } = await startCluster();
    const keys = Array.from({ length: 230 }, (_, at) => `/registry/replicasets/shop/set-${at}`);
    await Promise.all(
      keys.map((key, at) => put(client, key, object("ReplicaSet", `set-${at}`, "", at < 150 ? "web" : undefined))),
    );
    for (let version = 0; version < 12; version++) await put(client, "counter", String(version));
    const consoleProcess = await startConsole();
    await consoleProcess.call("changes", { readId: "a" });
    const listed: string[] = [];
    for (let from: string | undefined = ""; from !== undefined;) {
      const page: ChangeRows = await consoleProcess.call("changeRows", { readId: "a", from });
      listed.push(...page.rows.map(({ name }) => name.id));
      from = page.next;
    }
    expect(listed.sort()).toEqual([...keys, "counter"].sort());
    const writes = (from: number) => consoleProcess.call("changeWrites", { readId: "a", key: "counter", from });
    expect(await writes(0)).toMatchObject({ writes: { length: 10 }, next: 10 });
    expect((await writes(10)).writes.map(({ diff }) => diff.hunks[0].lines[1].text)).toEqual(["10", "11"]);
  });
});
