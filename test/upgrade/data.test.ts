/** This release starts on the data directories of a stopped cluster of an earlier one, and restores its backup. */
import { join } from "node:path";
import { expect, test } from "vitest";
import { eventually } from "../support/eventually.ts";
import { currentBin, MixedCluster, run, voters } from "./mixed-cluster.ts";
import { buildPreviousRelease, previousRelease } from "./previous-release.ts";

/** Enough for a Raft snapshot, and for entries after it. */
const writes = 8;

test(`the keys, history, leases, users and backup of ${previousRelease.version} are kept`, async () => {
  await using cluster = await MixedCluster.create();
  const { layout, members } = cluster;
  const etcdctl = (...args: string[]): Promise<string> => cluster.etcdctl(voters, ...args);
  const repository = join(layout.folder, "repository");
  const flags = ["--snapshot-count=10", "--bcrypt-cost=4", `--quorate-backup-url=${repository}`];
  const previousBin = buildPreviousRelease();
  await cluster.start(voters, previousBin, flags);
  await etcdctl("role", "add", "app");
  await etcdctl("role", "grant-permission", "app", "read", "--prefix", "");
  await etcdctl("user", "add", "app:secret");
  await etcdctl("user", "grant-role", "app", "app");
  await layout.enableAuth();
  const lease = /lease (\w+) granted/.exec(await etcdctl("lease", "grant", "3600"))?.[1] ?? "";
  for (let count = 0; count < writes; count++) await etcdctl("put", `key${count % 3}`, `${count}`, `--lease=${lease}`);
  await etcdctl("compaction", "--physical", "4");
  const read = (index: number): Promise<string[]> =>
    eventually(`m${index} serves`, () =>
      Promise.all(
        ["--rev=4", "--rev=0"].map((revision) =>
          cluster.etcdctl([index], "get", "--prefix", "", revision, "--user=app:secret"),
        ),
      ),
    );
  const expected = await read(0);
  const restore = (bin: string, name: string): Promise<string> => {
    const target = [`--to-revision=${1 + writes}`, `--data-dir=${join(layout.folder, name)}`];
    return run(bin, "quorate", "restore", `--from=${repository}`, ...target);
  };
  await eventually("the backup has the last write", () => restore(previousBin, "probe"), { pauseMs: 500 });
  expect(await members[0].stop()).toBe(0);
  await cluster.killAll();

  await run(currentBin, "quorate", "backup", "verify", repository);
  await restore(currentBin, "restored");
  await cluster.start(voters, currentBin, flags);
  for (const index of voters) expect(await read(index)).toEqual(expected);
  await expect(etcdctl("get", "key0", "--rev=3")).rejects.toThrow("compacted");
  await expect(etcdctl("put", "key0", "other", "--user=app:secret")).rejects.toThrow("permission denied");
  await etcdctl("lease", "revoke", lease);
  expect(await etcdctl("get", "--prefix", "")).toBe("");
  expect(await etcdctl("alarm", "list")).toBe("");
});
