/** One repository, written and restored by the previous release and by this one in turn. */
import { readdirSync } from "node:fs";
import { join } from "node:path";
import { expect, onTestFailed, onTestFinished, test } from "vitest";
import { execute } from "../backup/procedure.ts";
import { DiskStall } from "../support/disk-stall.ts";
import { eventually } from "../support/eventually.ts";
import { metricLines } from "../support/metrics.ts";
import { freePorts, removeFolder, ServerProcess, temporaryFolder } from "../support/process.ts";
import { currentBin } from "./mixed-cluster.ts";
import { buildPreviousRelease } from "./previous-release.ts";

test("each release continues, restores and verifies the other's timelines", async () => {
  const previousBin = buildPreviousRelease();
  const folder = temporaryFolder();
  onTestFinished(() => removeFolder(folder));
  const repository = join(folder, "repository");
  const [client, peer] = await freePorts(2);
  // A shutdown waits three seconds for the last upload, whose fsyncs can take longer when other tests keep the disk busy.
  const disk = new DiskStall(folder);
  disk.skipSyncs(folder);
  const args = [
    "--quorate-auto-join",
    `--quorate-backup-url=${repository}`,
    // After a member's first upload, only its shutdown causes another one.
    "--quorate-backup-interval=1h",
  ];
  const starts = [
    { bin: previousBin, volume: 1 },
    { bin: currentBin, volume: 1 },
    { bin: currentBin, volume: 2 },
    { bin: previousBin, volume: 2 },
    { bin: previousBin, volume: 3 },
  ];
  for (const [count, { bin, volume }] of starts.entries()) {
    const dataDir = join(folder, `volume-${volume}`);
    const server = await ServerProcess.start({
      command: join(bin, "etcd"),
      dataDir,
      // With this flag, the first start would wait for a backup.
      args: count === 0 ? args : [...args, "--quorate-auto-join-restore"],
      env: disk.env,
      ports: { client, peer },
    });
    onTestFinished(() => server.kill());
    onTestFailed(() => console.error(`== ${server.command} on volume ${volume}\n${server.lines.join("\n")}`));
    const run = (commands: string): Promise<string> => execute(commands, { ETCDCTL_ENDPOINTS: server.endpoint });
    const uploadedRevision = async (): Promise<number> =>
      Number((await metricLines(server.endpoint, "quorate_backup_window_end_revision"))[0].split(" ")[1]);
    const put = async (key: string): Promise<number> =>
      (JSON.parse(await run(`etcdctl put ${key} v --write-out=json`)) as { header: { revision: number } }).header
        .revision;
    await eventually("the timeline has a base", async () => (await uploadedRevision()) > 0, { pauseMs: 100 });
    // This put may become the first upload.
    await put("other");
    const revision = await put(`key${count}`);
    expect((await run("etcdctl get --prefix key --keys-only")).match(/key/g)).toHaveLength(count + 1);
    await server.stop();
    const objects = readdirSync(repository, { recursive: true, encoding: "utf8" });
    expect(objects, "the shutdown uploads the last put").toContainEqual(
      expect.stringMatching(`/changes/.*-r${revision}-`),
    );
    expect(readdirSync(join(repository, "timelines"))).toHaveLength(volume);
  }
  for (const bin of [previousBin, currentBin]) {
    const commands =
      '"$bin/quorate" backup verify "$repository"; "$bin/quorate" restore --from "$repository" --data-dir "$into"';
    await execute(commands, { bin, repository, into: join(folder, "restored") });
    removeFolder(join(folder, "restored"));
  }
});
