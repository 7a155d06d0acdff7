/** `ETCD_VERIFY=all`: at shutdown a member verifies that its WAL and database are consistent. */
import { join } from "node:path";
import { expect, test } from "vitest";
import { put, withClient } from "../support/client.ts";
import { removeFolder, ServerProcess, temporaryFolder } from "../support/process.ts";

const successLine = "verification of persisted state successful";

test.each([
  ["all", true],
  ["", false],
])("with ETCD_VERIFY=%s", async (value, isVerified) => {
  const folder = temporaryFolder();
  try {
    const server = await ServerProcess.start({ dataDir: join(folder, "data"), env: { ETCD_VERIFY: value } });
    await withClient(server.endpoint, (client) => put(client, "a", "1"));
    await server.stop();
    expect(server.lines.some((line) => line.includes(successLine))).toBe(isVerified);
  } finally {
    removeFolder(folder);
  }
});
