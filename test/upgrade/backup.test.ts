/** One repository, written and restored by the previous release and by this one in turn. */
import { readdirSync } from "node:fs";
import { join } from "node:path";
import { expect, onTestFailed, onTestFinished, test } from "vitest";
import { execute } from "../backup/procedure.ts";
import { eventually } from "../support/eventually.ts";
import { freePorts, removeFolder, ServerProcess, temporaryFolder } from "../support/process.ts";
import { currentBin } from "./mixed-cluster.ts";
import { buildPreviousRelease } from "./previous-release.ts";

test("each release continues, restores and verifies the other's timelines", async () => {
  const previousBin = buildPreviousRelease();
  const folder = temporaryFolder();
  onTestFinished(() => removeFolder(folder));
  const repository = join(folder, "repository");
  const [client, peer] = await freePorts(2);
  const args = ["--quorate-auto-join", "--quorate-auto-join-restore", `--quorate-backup-url=${repository}`];
  const starts = [
    { bin: previousBin, volume: 1 },
    { bin: currentBin, volume: 1 },
    { bin: currentBin, volume: 2 },
    { bin: previousBin, volume: 2 },
    { bin: previousBin, volume: 3 },
  ];
  for (const [count, { bin, volume }] of starts.entries()) {
    const dataDir = join(folder, `volume-${volume}`);
    const server = await ServerProcess.start({ command: join(bin, "etcd"), dataDir, args, ports: { client, peer } });
    onTestFinished(() => server.kill());
    onTestFailed(() => console.error(`== ${server.command} on volume ${volume}\n${server.lines.join("\n")}`));
    const run = (commands: string): Promise<string> => execute(commands, { ETCDCTL_ENDPOINTS: server.endpoint });
    const keys = await run(`etcdctl put key${count} v; etcdctl get --prefix key --keys-only`);
    expect(keys.match(/key/g)).toHaveLength(count + 1);
    const { header } = JSON.parse(await run("etcdctl get key0 --write-out=json")) as { header: { revision: number } };
    // A shutdown waits only three seconds for the last upload, which an overloaded machine can exceed.
    await eventually(
      "the repository has the put",
      async () => {
        const metrics = await (await fetch(`${server.endpoint}/metrics`)).text();
        return Number(/^quorate_backup_window_end_revision (.*)/m.exec(metrics)?.[1]) >= header.revision;
      },
      { pauseMs: 100 },
    );
    await server.stop();
    expect(readdirSync(join(repository, "timelines"))).toHaveLength(volume);
  }
  for (const bin of [previousBin, currentBin]) {
    const commands =
      '"$bin/quorate" backup verify "$repository"; "$bin/quorate" restore --from "$repository" --data-dir "$into"';
    await execute(commands, { bin, repository, into: join(folder, "restored") });
    removeFolder(join(folder, "restored"));
  }
});
