/** All screens in Chromium, against clusters that are healthy, failing, restricted or upstream. */
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import type { Browser, Locator, Page } from "playwright-core";
import { afterAll, beforeAll, expect, onTestFinished, test } from "vitest";
import type { Client } from "../../src/client/tools/client.ts";
import { methods } from "../../src/client/methods.ts";
import { GrpcClient } from "../../src/grpc/client.ts";
import { createNodePlatform, createStderrLogger } from "../../src/platform/node/index.ts";
import { requireUpstreamEtcd } from "../interop/upstream-etcd.ts";
import { bytes, connect, put, withClient } from "../support/client.ts";
import { type ClusterMember, eventually, TestCluster } from "../support/cluster.ts";
import { restrictUsers } from "../support/console-data.ts";
import { ConsoleProcess } from "../support/console-process.ts";
import { removeFolder, temporaryFolder } from "../support/process.ts";
import { call } from "../support/service-member.ts";
import { expectAccessible, launchChromium, navigate, openPage, press, region, shows } from "./browser.ts";

let browser: Browser;

beforeAll(async () => void (browser = await launchChromium()));
afterAll(() => browser.close());

/** A cluster with keys under `/team/a/`, `/team/b/` and `/shared/`. */
async function startCluster(
  commands: readonly (string | undefined)[],
  flags: readonly string[] = [],
): Promise<[TestCluster, Client]> {
  const cluster = await TestCluster.bootstrap(commands, ["--bcrypt-cost=4", ...flags]);
  const client = connect(cluster.members.map(({ endpoint }) => endpoint));
  onTestFinished(() => {
    client.close();
    return cluster.close();
  });
  await Promise.all(Array.from({ length: 30 }, (_, index) => put(client, `/team/a/${index}`, "a".repeat(3_000))));
  await Promise.all(Array.from({ length: 20 }, (_, index) => put(client, `/team/b/${index}`, "b".repeat(3_000))));
  for (const text of ["first message", "second message"]) await put(client, "/shared/motd", text);
  return [cluster, client];
}

async function openConsole(client: Client, flags: readonly string[] = []): Promise<[Page, ConsoleProcess]> {
  const consoleProcess = await ConsoleProcess.start(client.endpoints, flags);
  onTestFinished(async () => void (await consoleProcess.stop()));
  return [await openPage(browser, consoleProcess.url), consoleProcess];
}

function memberRow(page: Page, { endpoint }: ClusterMember): Locator {
  return region(page, "Members").getByRole("row").filter({ hasText: endpoint });
}

async function readAs(userAgent: string, { ports }: ClusterMember): Promise<void> {
  const { network, clock } = createNodePlatform({ log: createStderrLogger("fatal") });
  const connection = await network.connect({ host: "127.0.0.1", port: ports.client });
  const grpc = new GrpcClient(connection, { clock, authority: "127.0.0.1", userAgent });
  for (let count = 0; count < 20; count++) {
    await call(grpc, methods.range, { key: bytes("/team/b/"), rangeEnd: bytes("/team/b0") });
  }
  grpc.close();
}

test("Space shows the usage of prefix quotas, and members whose limits differ", async () => {
  const [cluster, client] = await startCluster([undefined, undefined]);
  const [member] = cluster.members;
  const path = join(cluster.folder, "limits.yaml");
  writeFileSync(
    path,
    "quotas: [{ prefix: /team/, each-child: true, keys: 40 }, { prefix: /team/, keys: 1 }, { prefix: /x/*, keys: 1 }]",
  );
  await member.stop();
  await cluster.start(member, undefined, [`--quorate-limits-file=${path}`]);
  const [page] = await openConsole(client);
  await navigate(page, "space");
  await shows(page, "The members enforce different prefix quotas");
  await page.getByLabel("Member", { exact: true }).selectOption(member.endpoint);
  await shows(region(page, "Prefix quotas"), "30 of 40");
  const rows = region(page, "Prefix quotas").getByRole("row");
  await shows(rows.filter({ hasText: "30 of 40" }), "OK");
  await rows.filter({ hasText: "Over quota" }).locator(".bar > .critical").waitFor();
  await shows(page, 'write "/x/"');
  await expectAccessible(page);
});

test("Load and Space show who reads and what is stored, and lead to the keys", async () => {
  const [cluster, client] = await startCluster([undefined]);
  const userAgent = "<img src=x onerror=alert(1)>";
  await readAs(userAgent, cluster.members[0]);
  const [page] = await openConsole(client);
  await navigate(page, "load");
  await press(page, "1 hour");
  await shows(region(page, "Top clients"), userAgent);
  await shows(region(page, "Methods"), "Range");
  await shows(region(page, "Prefixes over time"), "/team/");
  await expectAccessible(page);
  await region(page, "Prefixes over time").getByRole("link", { name: "/team/" }).first().click();
  await shows(page.getByRole("navigation", { name: "Path" }), "/team/");

  await navigate(page, "space");
  await shows(region(page, "Most revised keys"), "/shared/motd");
  const tile = (prefix: string): Locator => page.locator(".treemap a", { hasText: prefix });
  const [a, b] = [await tile("/team/a/").boundingBox(), await tile("/team/b/").boundingBox()];
  expect(a && b && (a.width * a.height) / (b.width * b.height)).toBeCloseTo(30 / 20, 1);
  await expectAccessible(page);
  await tile("/team/b/").click();
  await shows(page, "20 keys");
  await navigate(page, "keys?key=/shared/motd");
  await shows(page, "second message");
  expect(await page.getByRole("button", { name: /^(Edit|Delete|New key)$/ }).count()).toBe(0);
});

test("the Overview shows a restorable window, a console that hangs, and isolated samples", async () => {
  const repository = temporaryFolder();
  onTestFinished(() => removeFolder(repository));
  const [, client] = await startCluster([undefined], [`--quorate-backup-url=${repository}`]);
  const revision = await put(client, "last", "");
  const [page, consoleProcess] = await openConsole(client);
  const isBackedUp = async (): Promise<boolean> =>
    (await consoleProcess.call("backups")).continuous?.window?.toRevision === revision;
  await eventually("the last write is backed up", isBackedUp, { pauseMs: 500 });
  await page.reload();
  await shows(region(page, "Backups"), `revision ${revision}`);
  await shows(region(page, "Backups"), "Restorable for");

  await consoleProcess.whileFrozen(async () => {
    await shows(region(page, "Findings"), "The state of the cluster is unknown");
    await shows(page, "The console is not responding");
  });
  await shows(region(page, "Findings"), "1 of 1 member reachable");

  // An hour in which every tenth interval has a request.
  const history = await consoleProcess.call("metrics");
  const last = history.members[0].points.at(-1)!;
  const points = Array.from({ length: 360 }, (_, at) => ({
    ...last,
    at: last.at - (359 - at) * 10_000,
    seconds: 10,
    latencyP99Ms: at % 10 === 5 ? 3 : undefined,
  }));
  await page.route("**/api/metrics", (route) =>
    route.fulfill({ json: { ...history, members: [{ ...history.members[0], points }] } }),
  );
  await page.reload();
  const hasMarks = `(() => {
    const canvas = document.querySelector('[aria-label^="Request latency"] canvas');
    const pixels = canvas?.width ? canvas.getContext("2d").getImageData(0, 0, canvas.width, canvas.height).data : [];
    // Axes and labels are grey.
    return pixels.some((red, at) => at % 4 === 0 && pixels[at + 3] > 200 && Math.abs(red - pixels[at + 2]) > 80);
  })()`;
  await eventually("the isolated samples are drawn", () => page.evaluate<boolean>(hasMarks));
});

test("the page follows a killed leader, the loss of quorum, an outage and the recovery", async () => {
  const [cluster, client] = await startCluster([undefined, undefined, undefined]);
  const [page, consoleProcess] = await openConsole(client, ["--command-timeout=2s"]);
  const leader = await cluster.leader();
  await shows(memberRow(page, leader), "leader");
  await page.getByRole("img", { name: /Database size, latest: m1 \d/ }).waitFor();

  await leader.kill();
  await shows(memberRow(page, leader), "unreachable");
  await region(page, "Findings").getByRole("heading", { name: leader.name }).first().waitFor();
  const next = await cluster.leader();
  await shows(memberRow(page, next), "leader");
  await shows(memberRow(page, next), /quorate \d/);
  await shows(region(page, "Timeline"), `${next.name} became leader`);
  await shows(region(page, "Timeline"), `${leader.name}: Became unreachable`);
  await expectAccessible(page);
  await navigate(page, "keys?prefix=/shared/");
  await shows(page, "motd");
  await withClient(next.endpoint, (survivor) => put(survivor, "/shared/after-election", ""));
  await shows(page, "after-election");

  await next.kill();
  await shows(page, "These keys may be out of date");
  await navigate(page, "overview");
  await shows(page, "The cluster has no quorum");
  await shows(region(page, "Findings").locator(".steps"), /^On .+\. \w/);
  await shows(region(page, "Findings").locator(".steps"), "destructive");
  await expectAccessible(page);

  await cluster.running().kill();
  await navigate(page, "keys?prefix=/team/");
  await shows(page, "Retrying (");
  await Promise.all(cluster.members.map((member) => cluster.start(member)));
  await shows(page, "30 keys");

  await consoleProcess.stop();
  await shows(page, "The console is not responding");
});

test("a restricted user sees their keys, and denied screens say so", async () => {
  const [cluster, client] = await startCluster([undefined]);
  await restrictUsers(client);
  const [page] = await openConsole(client, ["--user=alice:alice", "--dial-timeout=60s"]);
  await shows(memberRow(page, cluster.members[0]), "m1");
  await navigate(page, "keys?prefix=/team/");
  await shows(page, "Only the keys that this user may read");
  expect(await page.locator(".list .name").allTextContents()).toEqual(["a/"]);
  await navigate(page, "keys?prefix=/team/b/&key=/shared/motd");
  await shows(region(page, "Key browser"), "Not permitted");
  await shows(region(page, "Details"), "second message");
  await navigate(page, "load");
  await shows(page, "require the root role");
  await navigate(page, "space");
  await shows(page, "The console's user may not read this");
  await expectAccessible(page);
});

test("every screen works against upstream etcd, and reports what is unavailable", async () => {
  const { etcd } = requireUpstreamEtcd("3.6");
  const [cluster, client] = await startCluster([etcd, etcd, etcd]);
  const [page] = await openConsole(client);
  await shows(memberRow(page, await cluster.leader()), "leader");
  await shows(page, "Sampled while this screen is open");
  await shows(memberRow(page, cluster.members[0]), /etcd 3\.6\.\d+/);
  await shows(region(page, "Timeline"), "Started etcd");
  await navigate(page, "keys?prefix=/shared/&key=/shared/motd");
  await press(page, "History");
  await shows(page.locator(".removed"), "first message");
  await put(client, "/shared/live", "");
  await shows(page, "2 keys");
  await navigate(page, "load");
  await shows(page, /upstream/);
  await eventually(
    "a sample has a put",
    async () => {
      await put(client, "/shared/live", "");
      return (await region(page, "Methods").getByText("Put").count()) > 0;
    },
    { pauseMs: 500 },
  );
  expect(await region(page, "Methods").textContent()).not.toMatch(/\d ms/);
  expect(await region(page, "Top clients").count()).toBe(0);
  await navigate(page, "space");
  await shows(page, "Key counts are shown instead");
  await shows(region(page, "Key count by prefix"), "Share of key count");
  await shows(page.locator(".treemap"), "30 keys");
  await expectAccessible(page);
});
