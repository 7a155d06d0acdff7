import { mkdirSync, writeFileSync } from "node:fs";
import { dirname, join } from "node:path";
import { expect, onTestFinished, test } from "vitest";
import { removeFolder, temporaryFolder } from "../../../test/support/process.ts";
import { cgroupMemoryLimit } from "../../platform/node/cgroup.ts";
import { parseConfigFile } from "./config-file.ts";
import { chooseMemoryLimit, memoryLimitFlag } from "./memory-limit.ts";

const MiB = 1 << 20;

test.each([
  ["", undefined, undefined, undefined, "none", 0],
  ["", "100MiB", 128 * MiB, 100 * MiB, "GOMEMLIMIT", 0],
  ["", "1GiB", 128 * MiB, 128 * MiB, "cgroup", 0],
  ["", '"134217728"\r', undefined, 128 * MiB, "GOMEMLIMIT", 0],
  ["", "9223372036854775807", undefined, undefined, "none", 0],
  ["", "off", 128 * MiB, 128 * MiB, "cgroup", 0],
  ["", "1GB", 128 * MiB, 128 * MiB, "cgroup", 1],
  ["512Mi", "100MiB", undefined, 512 * MiB, "--quorate-memory-limit", 0],
  ["off", "100MiB", 128 * MiB, undefined, "none", 1],
])("flag %j, GOMEMLIMIT %j and cgroup %j give %j", (flag, variable, cgroup, bytes, source, warnings) => {
  const limit = chooseMemoryLimit(flag, variable, cgroup);
  expect([limit.bytes, limit.source, limit.warnings.length]).toEqual([bytes, source, warnings]);
});

test.each(["512", "1.5GiB", "-1", "lots"])("the limit %j is rejected as a flag and in a file", (text) => {
  expect(() => memoryLimitFlag.parse(text)).toThrow("a size such as 512MiB");
  expect(() => parseConfigFile(`quorate-memory-limit: ${text}`, "etcd.yml")).toThrow("a size such as 512MiB");
});

test.each([
  ["v2 in a container", "0::/", { "memory.max": "100", "memory.high": "max" }, 100],
  ["v2 with MemoryHigh", "0::/a", { "a/memory.max": "100", "a/memory.high": "80" }, 80],
  ["v2 with a limit on the parent", "0::/a/b", { "a/b/memory.max": "max", "a/memory.max": "70" }, 70],
  ["v2 without a limit", "0::/a", { "a/memory.max": "max" }, undefined],
  ["v1 in a container", "4:memory:/docker/x\n0::/", { "memory/memory.limit_in_bytes": "60" }, 60],
  ["v1 on the host", "5:cpu:/b\n4:memory:/a", { "memory/a/memory.limit_in_bytes": "50" }, 50],
  ["v1 without a limit", "4:memory:/", { "memory/memory.limit_in_bytes": "9223372036854771712" }, undefined],
])("cgroup %s", (_, groups, files, expected) => {
  const root = temporaryFolder();
  onTestFinished(() => removeFolder(root));
  const write = (path: string, text: string): void => {
    mkdirSync(dirname(path), { recursive: true });
    writeFileSync(path, `${text}\n`);
  };
  write(join(root, "proc/self/cgroup"), groups);
  for (const [name, text] of Object.entries(files)) write(join(root, "sys/fs/cgroup", name), text);
  expect(cgroupMemoryLimit(root)).toBe(expected);
});
