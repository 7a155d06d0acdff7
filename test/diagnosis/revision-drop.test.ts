import { rmSync } from "node:fs";
import { join } from "node:path";
import { expect, onTestFinished, test } from "vitest";
import { put } from "../support/client.ts";
import { TestCluster } from "../support/cluster.ts";
import { removeFolder } from "../support/process.ts";
import { PasteShell } from "./paste.ts";
import { doctor, quorate } from "./support.ts";

test("doctor --dir reports a revision drop, also after the revision has caught up, until that backup is deleted", async () => {
  const cluster = await TestCluster.bootstrap([undefined]);
  onTestFinished(() => cluster.close());
  const [member] = cluster.members;
  const directory = join(cluster.folder, "backups");
  const backUp = async (writes: number): Promise<string> => {
    for (let count = 0; count < writes; count++) await member.withClient((client) => put(client, "k", "v"));
    const { stdout } = await quorate(
      "backup",
      "save",
      "--keep=1",
      `--dir=${directory}`,
      `--endpoints=${member.endpoint}`,
    );
    return /^Saved (\S+)/.exec(stdout)![1];
  };
  const drops = async () =>
    (await doctor(member.endpoint, `--dir=${directory}`)).findings.filter(({ check }) => check === "revision-drop");
  const before = await backUp(3);
  await member.kill();
  removeFolder(member.dataDir);
  await cluster.start(member);
  const preflight = await quorate("preflight", `--dir=${directory}`, `--endpoints=${member.endpoint}`);
  expect(preflight.stdout).toMatch(/^FAIL .* is ahead of the cluster: the cluster lacks 3 revision/m);
  await backUp(1);
  await backUp(5);
  const found = await drops();
  expect(found).toMatchObject([{ severity: "info", evidence: [expect.stringContaining(before)] }]);
  expect((await new PasteShell(cluster.folder).run(found[0].commands)).output).toContain(before);
  rmSync(join(directory, before));
  expect(await drops()).toEqual([]);
});
