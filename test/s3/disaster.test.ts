/** Three members under a real API server lose their disks, and are restored from S3. */
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { generateIdentity, identityToRecipient } from "age-encryption";
import { expect, onTestFinished, test } from "vitest";
import { ApiServer } from "../kubernetes/api-server.ts";
import { Members } from "../kubernetes/members.ts";
import { retryUntil } from "../kubernetes/retry-until.ts";
import { program, removeFolder, runAsync, temporaryFolder } from "../support/process.ts";
import { awsEnvironment, bucket, startS3Server } from "./servers.ts";

const configMaps = "/api/v1/namespaces/default/configmaps";
const indexes = [0, 1, 2];

interface ListedTimeline {
  readonly parent: { readonly reason: string } | null;
  readonly windows: readonly { readonly to: { readonly revision: number } }[];
}

test("the restored cluster serves the API server, has every write up to the restored revision, and is backed up again", async () => {
  const folder = temporaryFolder();
  onTestFinished(() => removeFolder(folder));
  const server = await startS3Server("SeaweedFS");
  onTestFinished(() => server.stop());
  const identity = await generateIdentity();
  const identityFlag = `--identity-file=${join(folder, "key")}`;
  writeFileSync(join(folder, "key"), identity);
  const url = `s3://${bucket}/production`;
  const quorate = async (...args: string[]): Promise<unknown> => {
    const { code, stdout, stderr } = await runAsync(
      program("quorate"),
      [...args, `--s3-endpoint=${server.endpoint}`, "-w=json"],
      awsEnvironment,
    );
    expect(code, stderr).toBe(0);
    return JSON.parse(stdout);
  };
  const backedUp = (revision: number): Promise<ListedTimeline> =>
    retryUntil(`revision ${revision} is restorable`, async () => {
      const timeline = ((await quorate("backup", "list", `--dir=${url}`)) as ListedTimeline[]).at(-1)!;
      expect(timeline.windows[0].to.revision).toBeGreaterThanOrEqual(revision);
      return timeline;
    });
  const flags = [
    `--quorate-backup-url=${url}`,
    `--quorate-backup-s3-endpoint=${server.endpoint}`,
    `--quorate-backup-age-recipients=${await identityToRecipient(identity)}`,
  ];
  const members = await Members.start(folder, flags, awsEnvironment);
  onTestFinished(() => members.stop());
  const apiServer = await ApiServer.start(folder, members);
  onTestFinished(() => apiServer.close());
  const create = async (name: string): Promise<number> => {
    const created = await apiServer.client.do("POST", configMaps, { metadata: { name }, data: { name } });
    return Number(created.metadata.resourceVersion);
  };

  await retryUntil("the default namespace exists", () => apiServer.client.do("GET", "/api/v1/namespaces/default"));
  const acknowledged = new Map<string, number>();
  let isLost = false;
  const load = (async () => {
    for (let number = 0; !isLost && number < 20_000; number++) {
      // Requests fail once the members are gone.
      const revision = await create(`load-${number}`).catch(() => undefined);
      if (revision !== undefined) acknowledged.set(`load-${number}`, revision);
    }
  })();
  await retryUntil("the load runs", async () => expect(acknowledged.size).toBeGreaterThan(50));
  const safeRevision = Math.max(...acknowledged.values());
  await backedUp(safeRevision);
  isLost = true;
  await Promise.all([...indexes.map((index) => members.kill(index)), apiServer.kill()]);
  await load;

  const [first, ...others] = indexes.map((index) => [
    "restore",
    `--from=${url}`,
    identityFlag,
    ...members.eraseDisk(index),
  ]);
  const { restored } = (await quorate(...first)) as { restored: { revision: number; flags: string[] } };
  for (const args of others) await quorate(...args, ...restored.flags);
  expect(restored.revision).toBeGreaterThanOrEqual(safeRevision);
  await Promise.all(indexes.map((index) => members.restart(index)));
  await apiServer.restart();

  const { items } = await apiServer.client.list(configMaps);
  const found = new Map(items.map(({ metadata }) => [metadata.name, Number(metadata.resourceVersion)]));
  const expected = [...acknowledged].filter(([, revision]) => revision <= restored.revision);
  expect(expected.map(([name]) => [name, found.get(name)])).toEqual(expected);
  const revision = await retryUntil("a write succeeds", () => create(`after-${Date.now()}`));
  expect(revision).toBeGreaterThan(Math.max(...acknowledged.values()));
  expect((await backedUp(revision)).parent?.reason).toBe("restore");
  expect(await quorate("backup", "verify", url, identityFlag)).toMatchObject({ problems: [] });
});
