import { join } from "node:path";
import { expect, onTestFinished, test, vi } from "vitest";
import { removeDirectory, temporaryDirectory } from "../../../test/support/fixture.ts";
import { NodeFile } from "../../platform/node/disk-file.ts";
import { createNodePlatform, createStderrLogger } from "../../platform/node/index.ts";
import { Backend } from "../../storage/backend/backend.ts";
import { KeyValue } from "../../wire/gen/mvccpb/kv.ts";
import { restoreSnapshot } from "./restore.ts";

test("a restore reads large values into reused buffers", async () => {
  const platform = createNodePlatform({ log: createStderrLogger("fatal") });
  const directory = temporaryDirectory();
  onTestFinished(() => removeDirectory(directory));
  const snapshotPath = join(directory, "db");
  const backend = await Backend.open(platform.disk, platform.clock, platform.log, snapshotPath, { noSync: true });
  const row = KeyValue.encode(KeyValue.create({ key: Buffer.from("k"), value: new Uint8Array(100_000) })).finish();
  for (let main = 2; main < 402; main++) backend.putRow(main, 0, false, row);
  await backend.commit();
  const { size } = backend;
  await backend.close();

  const reads = vi.spyOn(NodeFile.prototype, "readSync");
  onTestFinished(() => reads.mockRestore());
  await restoreSnapshot(platform, {
    snapshotPath,
    dataDir: join(directory, "restored"),
    walDir: undefined,
    name: "default",
    initialCluster: "default=http://localhost:2380",
    initialClusterToken: "token",
    skipHashCheck: true,
    bumpRevision: 0,
    initialMmapSize: 0n,
  });
  const buffers = new Set(reads.mock.calls.map(([target]) => target.buffer));
  // A scan that allocates for every leaf takes `size` alone. The fixed buffers vary with the state of the process-wide pool.
  expect([...buffers].reduce((sum, { byteLength }) => sum + byteLength, 0)).toBeLessThan(size);
});
