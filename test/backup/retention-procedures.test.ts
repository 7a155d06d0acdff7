/** The procedures under "Retention" in backup.md and continuous-backup.md. */
import { join } from "node:path";
import { expect, onTestFinished, test } from "vitest";
import { bytesBody } from "../../src/backup/store/transfer.ts";
import { eventually } from "../support/eventually.ts";
import { removeFolder, ServerProcess, temporaryFolder } from "../support/process.ts";
import { commandsOf, execute } from "./procedure.ts";
import { Scenario } from "./scenario.ts";

test("a retention takes effect for bases and for snapshots, and keeps the data of a member that was emptied", async () => {
  const folder = temporaryFolder();
  onTestFinished(() => removeFolder(folder));
  const REPOSITORY = join(folder, "repository");
  const args = [`--quorate-backup-url=${REPOSITORY}`, "--quorate-backup-retention=1", "--quorate-backup-interval=10ms"];
  let server = await ServerProcess.start({ dataDir: join(folder, "data"), args });
  onTestFinished(async () => void (await server.stop()));
  const run = (commands: string): Promise<string> =>
    execute(commands, { REPOSITORY, ENDPOINT: server.endpoint, ETCDCTL_ENDPOINTS: server.endpoint });
  expect(await server.waitForLine("uploaded a base backup")).toBe(true);
  await run("etcdctl put a b");

  const [takeBase, listWindows] = commandsOf("continuous-backup.md", "Retention");
  await run(takeBase);
  await eventually("the first base expires", async () =>
    (await run(listWindows)).includes("restorable from revision 2 "),
  );

  // The member knows its backup, so no --dir is needed.
  for (const command of ["preflight", "doctor"])
    expect(await run(`quorate ${command} || true`)).toMatch(
      /^(ok +|Backup: )the continuous backup[^]*latest state: (good|unchecked)/im,
    );

  const [save, listSnapshots] = commandsOf("backup.md", "Retention");
  for (let count = 0; count < 3; count++) await run(save);
  expect((await run(listSnapshots)).match(/^etcd-/gm)).toHaveLength(2);

  // The member restarts on an empty volume, with the same cluster ID.
  await server.stop();
  removeFolder(join(folder, "data"));
  const ports = { client: server.port, peer: Number(new URL(server.peerUrl).port) };
  server = await ServerProcess.start({ dataDir: join(folder, "data"), args, ports });
  for (let count = 0; count < 2; count++)
    expect(await run(`${save} || echo "exit code $?"`)).toMatch(/exit code 3[^]*revision has dropped/);
  const listing = await run(listSnapshots);
  expect(listing.match(/(?<=^etcd-\S+)r\d+\.db/gm)?.sort()).toEqual(["r1.db", "r1.db", "r2.db"]);
  expect(listing).toContain("restorable from revision 2 ");
});

test("bases without a record expire in their turn, replace no other base, and are not reported as corrupt", async () => {
  const scenario = await Scenario.create();
  onTestFinished(() => scenario.close());
  await scenario.start();
  for (const key of ["a", "b", "c", "d"]) {
    await scenario.write(key);
    await scenario.takeBase();
  }
  await scenario.stop();
  for (const { key } of (await scenario.bases()).slice(1, 3)) await scenario.store.remove(`${key}.json`);
  const revisionsKeptBy = async (count: number): Promise<number[]> => {
    await scenario.prune({ retention: { count, ageMs: 0 }, onDamaged: ({ key }) => expect.unreachable(key) });
    return (await scenario.bases()).map(({ revision }) => revision);
  };
  expect(await revisionsKeptBy(3)).toEqual([1, 2, 3, 4, 5]);
  expect(await revisionsKeptBy(2)).toEqual([4, 5]);
});

test.each(["{", "{}"])("a base whose record is %s is reported as corrupt", async (record) => {
  const scenario = await Scenario.create();
  onTestFinished(() => scenario.close());
  await scenario.start();
  await scenario.write("a");
  await scenario.takeBase();
  await scenario.stop();
  const [, { key }] = await scenario.bases();
  await scenario.store.put(`${key}.json`, bytesBody(Buffer.from(record)));
  const reported: string[] = [];
  await scenario.prune({ retention: { count: 1, ageMs: 0 }, onDamaged: (base) => reported.push(base.key) });
  expect(reported).toEqual([key]);
  expect(await scenario.bases()).toHaveLength(2);
});

test("the backup continues after an ancestor's timeline is deleted", async () => {
  const scenario = await Scenario.create();
  onTestFinished(() => scenario.close());
  await scenario.start();
  await scenario.write("a");
  await scenario.stop();
  const url = "http://moved:2380";
  const dataDir = await scenario.restore(`--initial-cluster=default=${url}`, `--initial-advertise-peer-urls=${url}`);
  await scenario.start({ dataDir });
  const [list, verify, remove, check] = commandsOf("continuous-backup.md", "Delete an ancestor's timelines");
  const REPOSITORY = scenario.target.url;
  const [, ANCESTOR, CURRENT] = /^Timeline (\S+).*?superseded by (\S+)/ms.exec(await execute(list, { REPOSITORY }))!;
  expect(scenario.lines.findLast((line) => line.includes("backing up to a timeline"))).toContain(
    `"timeline":"${CURRENT}"`,
  );
  expect(await execute(check, { REPOSITORY })).toMatch(/warning/i);
  await execute(verify, { REPOSITORY, CURRENT });
  await execute(remove, { REPOSITORY, ANCESTOR });
  const plan = await execute(check, { REPOSITORY });
  expect(plan).toContain(CURRENT);
  expect(plan).not.toMatch(/warning/i);
  await scenario.write("b");
  expect(await scenario.restoredKeys()).toEqual(["a", "b"]);
});
