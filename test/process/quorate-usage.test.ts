/** Help and exit codes of `quorate` for command lines that start nothing. */
import { once } from "node:events";
import { type AddressInfo, createServer } from "node:net";
import { expect, onTestFinished, test } from "vitest";
import { program, runSync } from "../support/process.ts";

const quorate = (...args: string[]) => runSync(program("quorate"), args);

test("--help lists each command once", () => {
  const names = Array.from(quorate("--help").stdout.matchAll(/^ {2}quorate (\S+)/gm), ([, name]) => name);
  expect(names).toContain("console");
  expect(names).toEqual([...new Set(names)]);
});

test.each(["--help", "--members=1 -h"])("local-cluster %s prints its flags and exits with 0", (args) => {
  const { code, stdout } = quorate("local-cluster", ...args.split(" "));
  expect(code).toBe(0);
  expect(stdout).toContain("--base-port uint");
});

test.each([
  ["--bogus", "unknown flag: --bogus"],
  ["--members=4", "--members must be 1, 3 or 5"],
])("local-cluster %s exits with 128", (flag, message) => {
  const { code, stderr } = quorate("local-cluster", flag);
  expect(code).toBe(128);
  expect(stderr).toContain(message);
});

test("local-cluster exits with 1 if its port is in use", async () => {
  const server = createServer().listen(0, "127.0.0.1");
  onTestFinished(() => void server.close());
  await once(server, "listening");
  const { port } = server.address() as AddressInfo;
  const { code, stderr } = quorate("local-cluster", "--members=1", `--base-port=${port}`);
  expect(code).toBe(1);
  expect(stderr).toContain(`port ${port} is in use`);
});
