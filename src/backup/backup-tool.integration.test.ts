import { afterEach, expect, test, vi } from "vitest";
import { createBackupTool } from "./backup-tool.ts";

afterEach(() => vi.unstubAllEnvs());

test("the child inherits what Node.js needs to start, but no other options or secrets", async () => {
  vi.stubEnv("NODE_OPTIONS", "--max-old-space-size=64 --jitless");
  vi.stubEnv("NODE_DISABLE_COMPILE_CACHE", "1");
  vi.stubEnv("ETCD_SECRET", "secret");
  const tool = createBackupTool({ file: process.execPath, args: ["-p", "JSON.stringify(process.env)", "--"] });
  const env = await tool.verify("", "", new AbortController().signal);
  expect(env).toMatchObject({
    NODE_OPTIONS: "--jitless",
    NODE_DISABLE_COMPILE_CACHE: "1",
    QUORATE_EXIT_WITH_PARENT: "1",
  });
  expect(env).not.toHaveProperty("ETCD_SECRET");
});
