import { existsSync, readFileSync } from "node:fs";
import { afterEach, expect, test, vi } from "vitest";
import { type BackupTool, createBackupTool } from "./backup-tool.ts";
import { ChildMemory, MemoryLimitError } from "./child-memory.ts";

function toolOf(script: string, limitBytes?: number): BackupTool {
  const parent = {
    member: { backend: { size: 1 << 30 }, store: { indexBytes: 0 } },
    memory: new ChildMemory(limitBytes),
  };
  return createBackupTool({ file: process.execPath, args: ["-p", script, "--"] }, parent);
}

/** Includes the descendants, as the limit does: an earlier file in this worker may have started esbuild's service. */
function usedBytes(pid: number): number {
  const read = (name: string): string =>
    existsSync(`/proc/${pid}/${name}`) ? readFileSync(`/proc/${pid}/${name}`, "latin1") : "";
  const own = 1024 * Number(/RssAnon:\s*(\d+)/.exec(read("status"))?.[1] ?? 0);
  const children = Array.from(read(`task/${pid}/children`).match(/\d+/g) ?? [], Number);
  return children.reduce((sum, child) => sum + usedBytes(child), own);
}

/** Enough for one child, but not for two. */
function limitForOneChild(): number {
  return usedBytes(process.pid) + (170 << 20);
}

afterEach(() => vi.unstubAllEnvs());

test("the child inherits what Node.js needs to start, but no other options or secrets", async () => {
  vi.stubEnv("NODE_OPTIONS", "--max-old-space-size=64 --jitless");
  vi.stubEnv("NODE_DISABLE_COMPILE_CACHE", "1");
  vi.stubEnv("ETCD_SECRET", "secret");
  const tool = toolOf("JSON.stringify(process.env)");
  const env = await tool.verify("", "", new AbortController().signal);
  expect(env).toMatchObject({
    NODE_OPTIONS: "--jitless",
    NODE_DISABLE_COMPILE_CACHE: "1",
    QUORATE_EXIT_WITH_PARENT: "1",
  });
  expect(env).not.toHaveProperty("ETCD_SECRET");
});

test.runIf(process.platform === "linux")("children share the memory limit", async () => {
  const { signal } = new AbortController();
  const tool = toolOf("1", limitForOneChild());
  const first = tool.verify("", "", signal);
  await expect(tool.encrypt({ source: "", target: "" }, [], signal)).rejects.toThrow(MemoryLimitError);
  expect(await first).toBe(1);
  expect(await tool.verify("", "", signal)).toBe(1);
});

test.runIf(process.platform === "linux")("a child that outgrows the memory limit is killed", async () => {
  const script = "const held = []; +setInterval(() => held.push(Buffer.alloc(4 << 20, 1)) > 150 && process.exit(), 10)";
  const tool = toolOf(script, limitForOneChild());
  tool.requireMemory?.();
  await expect(tool.verify("", "", new AbortController().signal)).rejects.toThrow(MemoryLimitError);
});

// Kubernetes and systemd's default OOMPolicy end the member with its child, so the child must be as well protected.
test.runIf(process.platform === "linux")("a child keeps the OOM score adjustment of its member", async () => {
  const path = "/proc/self/oom_score_adj";
  const tool = toolOf(`while (process.uptime() < 0.3); +fs.readFileSync('${path}')`);
  expect(await tool.verify("", "", new AbortController().signal)).toBe(Number(readFileSync(path, "utf8")));
});
