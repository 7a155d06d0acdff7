/** The destination keys of `etcdctl make-mirror`. */
import { spawn } from "node:child_process";
import { afterAll, beforeAll, expect, test } from "vitest";
import { startEtcd, type TestEtcd } from "../../src/testing/index.ts";
import { program } from "../support/process.ts";

let source: TestEtcd;
beforeAll(async () => {
  source = await startEtcd();
  await source.client.put("app/key", "old");
  await source.client.put("app/key", "new");
});
afterAll(() => source[Symbol.asyncDispose]());

test.each([
  [["--prefix=app/"], "app/key"],
  [["--prefix=app/", "--rev=3"], "app/key"],
  [["--prefix=app/", "--rev=3", "--dest-prefix=copy/"], "copy/key"],
  [["--prefix=app/", "--rev=3", "--no-dest-prefix"], "key"],
  [["--rev=3"], "app/key"],
])("with %j the key is copied to %s, and other keys are unchanged", async (flags, copied) => {
  await using destination = await startEtcd();
  const others = ["app/key", "copy/key", "key"].filter((key) => key !== copied);
  for (const key of others) await destination.client.put(key, "untouched");
  const args = [`--endpoints=${source.endpoint}`, "make-mirror", ...flags, destination.endpoint];
  const mirror = spawn(program("etcdctl"), args, { stdio: "ignore" });
  try {
    await expect.poll(() => destination.client.get(copied), { timeout: 30_000 }).toMatchObject({ value: "new" });
    for (const key of others) expect(await destination.client.get(key)).toMatchObject({ value: "untouched" });
  } finally {
    mirror.kill();
  }
});
