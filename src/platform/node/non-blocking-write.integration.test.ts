import { spawn } from "node:child_process";
import { once } from "node:events";
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { transformSync } from "esbuild";
import { expect, test } from "vitest";
import { defaultTimeoutMs } from "../../../test/support/process.ts";

// Node.js gives a child process sockets, which /proc cannot reopen, so this depends on the private `_handle` of process.stderr.
test.skipIf(process.platform === "win32")("a write to an unread socket fails with EAGAIN", async () => {
  const source = readFileSync(join(import.meta.dirname, "non-blocking-write.ts"), "utf8");
  const script = `${transformSync(source, { loader: "ts", format: "cjs" }).code}
    const write = module.exports.standardNonBlocking(2);
    process.stderr._handle.setBlocking(true);
    try {
      for (let count = 0; count < 1000; count++) write(new Uint8Array(65536));
    } catch (error) {
      process.exit(error.code === "EAGAIN" ? 0 : 2);
    }
    process.exit(3);`;
  const child = spawn(process.execPath, ["-e", script], {
    stdio: ["ignore", "ignore", "pipe"],
    timeout: defaultTimeoutMs,
  });
  expect(await once(child, "exit")).toEqual([0, null]);
});
