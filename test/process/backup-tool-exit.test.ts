/** A member's backup tool must not outlive the member, because it writes to the member's directories. */
import { spawn } from "node:child_process";
import { once } from "node:events";
import { createServer } from "node:http";
import type { AddressInfo } from "node:net";
import { expect, onTestFinished, test } from "vitest";
import { program, removeFolder, temporaryFolder } from "../support/process.ts";

test("the backup tool exits when its parent's end of the standard input closes", async () => {
  const folder = temporaryFolder();
  // It never responds, so the tool keeps running.
  const bucket = createServer();
  await once(bucket.listen(0, "127.0.0.1"), "listening");
  const endpoint = `http://127.0.0.1:${(bucket.address() as AddressInfo).port}`;
  const credentials = { AWS_ACCESS_KEY_ID: "id", AWS_SECRET_ACCESS_KEY: "secret", AWS_EC2_METADATA_DISABLED: "true" };
  const args = ["backup", "verify", "s3://bucket/a", `--s3-endpoint=${endpoint}`, `--scratch-dir=${folder}`];
  const env = { PATH: process.env["PATH"], ...credentials, QUORATE_EXIT_WITH_PARENT: "1" };
  const tool = spawn(program("quorate"), args, { env, stdio: ["pipe", "ignore", "inherit"] });
  onTestFinished(() => {
    tool.kill("SIGKILL");
    bucket.close().closeAllConnections();
    removeFolder(folder);
  });
  await once(bucket, "request");
  tool.stdin.destroy();
  expect(await once(tool, "exit")).toEqual([null, "SIGTERM"]);
});
