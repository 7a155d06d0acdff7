/**
 * A file that the user specifies is rejected, with its path in the error, before its size or structure can exhaust
 * memory.
 */
import { truncateSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { afterAll, expect, test } from "vitest";
import { parseConfigFile } from "../../src/embed/settings/config-file.ts";
import { loadFile } from "../../src/platform/node/certificate-files.ts";
import { pemBlocks, toPem } from "../../src/x509/pem.ts";
import { program, removeFolder, runSync, ServerProcess, temporaryFolder } from "../support/process.ts";

const folder = temporaryFolder();
afterAll(() => removeFolder(folder));

const huge = join(folder, "huge");
writeFileSync(huge, "");
truncateSync(huge, 3 * 2 ** 30);

test.each([
  ["--config-file=", 1],
  ["--auth-token=jwt,sign-method=HS256,priv-key=", 4],
])("etcd %sFILE is limited to %d MiB", async (flag, limit) => {
  const server = await ServerProcess.launch({ dataDir: join(folder, "data"), args: [flag + huge] });
  expect(await server.exitWithinTimeout()).toBe(1);
  await expect.poll(() => server.lines.join()).toContain(`${huge}: the file is larger than the limit of ${limit} MiB`);
});

test("a certificate file is limited to 4 MiB", async () => {
  await expect(loadFile(huge)).rejects.toThrow(`${huge}: the file is larger than the limit of 4 MiB`);
});

test("a PEM block of the size of a large revocation list is read", () => {
  const size = 20 << 20;
  expect(pemBlocks(Buffer.from(toPem(Buffer.alloc(size), "X509 CRL")))[0].bytes.length).toBe(size);
});

test.each([
  ["etcd", '"$0" --config-file <(yes)', "the file is larger than the limit of 1 MiB"],
  [
    "etcdctl",
    'yes | "$0" --endpoints=127.0.0.1:0 put k',
    "standard input: the file is larger than the limit of 64 MiB",
  ],
] as const)("%s stops reading an endless pipe", (name, command, message) => {
  const { code, stderr } = runSync("bash", ["--norc", "-c", command, program(name)]);
  expect(stderr).toContain(message);
  expect(code).toBe(1);
});

test.each([
  ["64 levels of nesting", `x: ${"[".repeat(50_000)}`],
  ["64 levels of nesting", `x:\n ${"- ".repeat(50_000)}a`],
  ["100000 tokens", `x: [${"a,".repeat(400_000)}]`],
  ["1000 aliases", `a: &a b\nx: [${"*a,".repeat(20_000)}]`],
])("a configuration file is limited to %s", (limit, text) => {
  expect(() => parseConfigFile(text, "etcd.yml")).toThrow(new RegExp(`^etcd.yml: .* line [12]: .* limit of ${limit}$`));
});

test("a configuration file within the limits is read", () => {
  const text = `${"# comment\n".repeat(20_000)}name: a\nx: ${"[".repeat(63)}1${"]".repeat(63)}\n`;
  expect(parseConfigFile(text, "etcd.yml").given.get("name")).toBe("a");
});
