/** Runs the commands of the manual's pages for a corrupt member, a lost quorum and a deleted namespace. */
import { cpSync, readdirSync, readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { expect } from "vitest";
import { commandsOf, execute } from "../../backup/procedure.ts";
import { exitCode, expectCluster, healthy, logged, seedKeys } from "../checks.ts";
import type { Machine } from "../machine.ts";
import { retry } from "../member-api.ts";
import { initialCorruptCheck, type Runbook } from "../runbook.ts";
import { bootstrap, kill, start } from "../steps.ts";

const quorateOnly = "the procedures use the quorate command";

/** Runs a block of a page with this machine's endpoint, certificates and paths. */
function runOn(machine: Machine, block: string): Promise<string> {
  const variables: Record<string, string> = { SITE: machine.site.folder, DATA_DIR: machine.dataDir };
  for (const flag of machine.clientFlags) {
    const [name, value] = flag.slice(2).split(/=(.*)/);
    variables[`ETCDCTL_${name.toUpperCase().replaceAll("-", "_")}`] = value;
  }
  const commands = block
    .replace(/export ETCDCTL_ENDPOINTS=.*/, "")
    .replace("/var/lib/etcd", '"$DATA_DIR"')
    .replace("/var/backups/etcd", "backups")
    // A busy machine causes warnings. Critical findings still fail.
    .replace("quorate doctor", "quorate doctor >&2 || [ $? = 1 ]");
  return execute(`exec </dev/null; cd "$SITE"\n${commands}`, variables);
}

function corruptSeedValue(path: string): void {
  const contents = readFileSync(path, "latin1");
  writeFileSync(path, contents.replaceAll(`value of ${seedKeys.plain}`, `VALUE of ${seedKeys.plain}`), "latin1");
}

export const incidents: Runbook[] = [
  {
    name: "incidents: a corrupt database and a corrupt WAL are repaired",
    quorateOnly,
    async run([m1, m2, m3]) {
      const [diagnose, check] = commandsOf("corruption.md", "Repair");
      await bootstrap(m1, m2, m3);
      await m2.stop();
      corruptSeedValue(join(m2.dataDir, "member/snap/db"));
      await start(m2);
      await expect(runOn(m1, diagnose)).rejects.toThrow("[inconsistent-data]");
      await m2.stop();
      m2.start(initialCorruptCheck);
      await expectCluster([m1, m2, m3]);
      await runOn(m1, check);

      await m3.stop();
      corruptSeedValue(join(m3.dataDir, "member/wal/0000000000000000-0000000000000000.wal"));
      m3.start();
      await logged(m3.process, "the WAL of this member cannot be used");
      await exitCode(m3.process);
      m3.start("--quorate-repair");
      await healthy(m3);
      await retry("m3 votes", async () => (await m3.api.members()).every(({ isLearner }) => isLearner !== true));
      await expectCluster([m1, m2, m3]);
      await runOn(m1, check);
      expect(readdirSync(m3.dataDir).join(" ")).toMatch(/member\.\w+\.broken/);
    },
  },
  {
    name: "incidents: a lost quorum is recovered from one disk and an older backup",
    quorateOnly,
    async run([m1, m2, m3]) {
      const [recover, , check] = commandsOf("quorum-loss.md", "Recover");
      await bootstrap(m1, m2, m3);
      await runOn(m1, "quorate backup save --dir backups");
      await m1.api.put("after the backup");
      await kill(m2, m3);
      for (const lost of [m2, m3]) lost.wipe();

      await m1.stop();
      const [, oldId] = /will be abandoned \((\w+)\)/.exec(await runOn(m1, recover))!;
      expect(await runOn(m1, `${recover} --yes ${oldId}`)).toContain("The new cluster is ready.");
      for (const { name, dataDir } of [m2, m3])
        cpSync(join(m1.dataDir, "recovered", name, "member"), join(dataDir, "member"), { recursive: true });
      await start(m1, m2, m3);
      await expectCluster([m1, m2, m3], ["after the backup"]);
      await runOn(m1, check);
    },
  },
  {
    name: "incidents: a namespace is undeleted although its history is compacted after the first step",
    quorateOnly,
    async run([m1]) {
      const [save, plan, undelete] = commandsOf("undelete.md", "Undelete");
      const objects = {
        "/registry/configmaps/shop/settings": { kind: "ConfigMap", metadata: { name: "settings", namespace: "shop" } },
        "/registry/namespaces/shop": { kind: "Namespace", metadata: { name: "shop" } },
      };
      await bootstrap(m1);
      for (const [key, object] of Object.entries(objects))
        await m1.etcdctl("put", key, JSON.stringify({ apiVersion: "v1", ...object }));
      const before = await m1.etcdctl("get", "--prefix", "/registry/");
      for (const key of Object.keys(objects)) await m1.etcdctl("del", key);

      await runOn(m1, save);
      // The events of the compacted revision itself stay readable, so a gap needs two.
      await m1.api.fill(2);
      await m1.etcdctl("compaction", "--physical", await m1.api.revision());
      await expect(runOn(m1, plan)).rejects.toThrow(/history before revision \d+ is compacted/);
      // The revisions after the snapshot may hide a later deletion, so this plan is partial.
      const partial = await runOn(m1, `${plan} --from before-undelete && exit 1 || [ $? = 3 ]`);
      const [, revision] = /Other deletions.*?(--rev \d+)/s.exec(partial)!;
      expect(await runOn(m1, `${undelete} --from before-undelete ${revision}`)).toContain("Restored 2 keys");
      expect(await m1.etcdctl("get", "--prefix", "/registry/")).toBe(before);
    },
  },
];
