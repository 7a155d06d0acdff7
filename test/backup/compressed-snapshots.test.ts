/** Every command that reads a snapshot file, with the files that operators have. */
import { spawn } from "node:child_process";
import { once } from "node:events";
import { mkdirSync, readdirSync, readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { gunzipSync, gzipSync, zstdCompressSync } from "node:zlib";
import { generateIdentity, identityToRecipient } from "age-encryption";
import { createTar } from "nanotar";
import { afterEach, beforeEach, expect, test, vi } from "vitest";
import { program as etcdutl } from "../../src/cli/etcdutl/program.ts";
import { program as quorate } from "../../src/cli/quorate/program.ts";
import { NodeDisk } from "../../src/platform/node/disk.ts";
import { runInProcess } from "../support/command-line.ts";
import { fullOr } from "../support/counts.ts";
import { program as programPath, removeFolder, root, temporaryFolder } from "../support/process.ts";
import { zipOf } from "../support/zip.ts";

const data = gunzipSync(readFileSync(join(root, "test/fixtures/snapshots/with-members/snapshot.db.gz")));
const gzipped = gzipSync(data);
const entry = { name: "etcd-snapshot-node1-1767225600", data };
const state = { name: "/etc/kubernetes/2026-01-01T00:00:00Z_etcd.rkestate", data: Buffer.from("{}") };

let folder: string;
let path: string;
beforeEach(() => {
  folder = temporaryFolder();
  path = join(folder, "snapshot");
  mkdirSync(join(folder, "tmp"));
  vi.stubEnv("TMPDIR", join(folder, "tmp"));
});
afterEach(() => {
  vi.unstubAllEnvs();
  vi.restoreAllMocks();
  removeFolder(folder);
});

const commands = {
  status: () => [etcdutl, ["snapshot", "status", path]] as const,
  hashkv: () => [etcdutl, ["hashkv", path]] as const,
  restore: () => [etcdutl, ["snapshot", "restore", path, `--data-dir=${folder}/out`]] as const,
  get: () => [quorate, ["get", "--prefix", "", "--snapshot", path]] as const,
  verify: () => [quorate, ["backup", "verify", path]] as const,
  describe: () => [quorate, ["recover", "--describe", "--from", path, `--to=${folder}/out`]] as const,
  recover: () => [quorate, ["recover", "--from", path, `--to=${folder}/out`]] as const,
};
type Name = keyof typeof commands;

async function run(name: Name, ...more: string[]): Promise<{ exit: number; stdout: string; stderr: string }> {
  const [program, args] = commands[name]();
  const { exit, stdout, stderr } = await runInProcess(program, [...args, ...more]);
  return { exit, stdout: stdout.toString(), stderr: stderr.toString() };
}

function leftovers(): string[] {
  return readdirSync(folder, { recursive: true, encoding: "utf8" }).filter(
    (name) => !/^(tmp|snapshot|key)$/.test(name),
  );
}

async function results(content: Uint8Array): Promise<unknown[]> {
  writeFileSync(path, content);
  const outputs: unknown[] = [];
  for (const name of ["status", "hashkv", "get", "verify", "describe", "restore"] as const) {
    expect(leftovers()).toEqual([]);
    const { exit, stdout, stderr } = await run(name);
    expect(exit, stderr).toBe(0);
    // A descriptor holds the path and the time of the file.
    if (name !== "describe") outputs.push(stdout.replace(path, ""));
  }
  outputs.push(readFileSync(join(folder, "out/member/snap/db")).length);
  removeFolder(join(folder, "out"));
  return outputs;
}

let plain: unknown[] | undefined;

test.each(
  Object.entries({
    "zip from k3s and RKE2": zipOf([entry]),
    "zip from RKE": zipOf([{ name: "/backup/2026-01-01T00:00:00Z_etcd", data }, state]),
    "zip64, stored, with the extra entries of macOS": zipOf(
      [
        { name: "a/", data: Buffer.alloc(0) },
        { name: "__MACOSX/a/._b.db", data: Buffer.alloc(200) },
        { name: "a/b.db", data, method: 0 },
      ],
      { isZip64: true },
    ),
    "zstd with a skippable frame before each of two, as from pzstd": Buffer.concat(
      [data.subarray(0, 10), data.subarray(10)].flatMap((part) => [
        Buffer.from("502a4d180400000000000000", "hex"),
        zstdCompressSync(part),
      ]),
    ),
    "gzip with several members and padding": Buffer.concat([
      gzipSync(data.subarray(0, 10)),
      gzipSync(data.subarray(10)),
      Buffer.alloc(600_000),
    ]),
  }),
)("%s gives the results of the plain file", async (_name, content) => {
  plain ??= await results(data);
  expect(await results(content)).toEqual(plain);
});

test.each([
  ["gzip", gzipped],
  ["zstd", zstdCompressSync(data)],
  ["zip", zipOf([entry, state])],
])("%s inside age is recognized by content", async (_name, content) => {
  const identity = await generateIdentity();
  writeFileSync(join(folder, "key"), identity);
  writeFileSync(join(folder, "tmp", "plain"), content);
  const recipient = `--recipient=${await identityToRecipient(identity)}`;
  await runInProcess(quorate, ["backup", "encrypt", join(folder, "tmp", "plain"), path, recipient]);
  removeFolder(join(folder, "tmp", "plain"));
  for (const name of ["get", "verify", "describe"] as const) {
    expect((await run(name)).stderr).toContain("give --identity-file");
    expect(await run(name, `--identity-file=${folder}/key`)).toMatchObject({ exit: 0, stderr: "" });
  }
  expect((await run("status")).stderr).toContain("age -d -i KEY");
  expect(leftovers()).toEqual([]);
});

const tar = Buffer.from(createTar([entry]));
const flipped = (bytes: Buffer, at: number): Buffer =>
  Buffer.from(bytes.map((byte, index) => (index === at ? ~byte : byte)));
const lastPart = zipOf([entry]);
lastPart.writeUInt16LE(1, lastPart.length - 18);
const zeros = gzipSync(Buffer.alloc(1 << 20));
const bomb = Buffer.concat(Array.from({ length: 2000 }, () => zeros));

test.each<[string, Uint8Array, RegExp]>([
  ["a truncated zstd file", zstdCompressSync(data).subarray(0, -10), /corrupt or truncated zstd file/],
  ["xz", Buffer.from("fd377a585a00", "hex"), /xz; unpack it first: xz -dc < \S+ > \S+snapshot\.unpacked$/m],
  ["bzip2", Buffer.from("BZh91AY"), /bzip2 -dc/],
  ["tar", tar, /tar archive; unpack it first: tar -xf /],
  ["tar.gz", gzipSync(tar), /tar archive; unpack it first: tar -xzf /],
  ["gzip twice", gzipSync(gzipped), /gzip -dc .* && gzip -dc /],
  ["a zip with a password", zipOf([{ ...entry, isEncrypted: true }]), /password.*unzip /],
  ["a zip with Deflate64", zipOf([{ ...entry, method: 9 }]), /compression method 9.*7z x /],
  ["an empty zip", zipOf([]), /empty zip archive/],
  [
    "a zip without a snapshot",
    zipOf([{ ...state, name: "a\x1b\u009b" }]),
    /no etcd snapshot, only "a\\u001b\\u009b".*unzip /,
  ],
  ["a zip with two snapshots", zipOf([entry, { name: "b", data }]), /2 snapshots \("etcd-snap.*", "b"\).*unzip /],
  [
    "a zip with too many entries",
    zipOf(Array.from({ length: 1001 }, () => ({ ...state, method: 0 }))),
    /more than 1000 entries/,
  ],
  ["a zip with a wrong CRC", zipOf([{ ...entry, crc: 1 }]), /corrupt.*CRC-32/],
  ["a zip that understates a size", zipOf([{ ...entry, size: 100 }]), /corrupt.*recorded size/],
  [
    "the first part of a split zip",
    Buffer.concat([Buffer.from("PK\x07\x08"), zipOf([entry]).subarray(0, 5000)]),
    /split zip.*zip -s 0 /,
  ],
  ["the last part of a split zip", lastPart.subarray(5000), /split zip.*zip -s 0 /],
  ["a last part that starts with an entry", lastPart, /split zip.*zip -s 0 /],
  ["a truncated zip", zipOf([entry]).subarray(0, 5000), /truncated zip archive/],
  ["a gzip with a wrong CRC", flipped(gzipped, gzipped.length - 6), /corrupt.*gzip file: incorrect data check/],
  ["a truncated gzip", gzipped.subarray(0, -100), /truncated gzip file: unexpected end/],
  ["a gzip without its last member", gzipSync(data.subarray(0, 16_384)), /truncated gzip file: it holds 16384 bytes/],
  ["2 GB of zeros", bomb, /gzip file with no etcd snapshot/],
])("%s is rejected with the cause, and nothing remains", async (_name, content, cause) => {
  writeFileSync(path, content);
  for (const name of fullOr(Object.keys(commands), ["restore", "verify"]) as Name[]) {
    const { exit, stderr } = await run(name);
    expect([name, exit, stderr]).toEqual([name, 1, expect.stringMatching(cause)]);
    expect(stderr).toContain(`Error: ${path} is `);
    expect(leftovers()).toEqual([]);
  }
});

test("expansion is limited by the size that the database states, and by the free space", async () => {
  writeFileSync(path, Buffer.concat([gzipped, bomb]));
  expect((await run("restore", "--skip-hash-check")).stderr).toMatch(/expands to more than 3\d MB/);
  // A member's database file ends in preallocated pages.
  writeFileSync(path, Buffer.concat([gzipSync(data.subarray(0, -32)), bomb.subarray(0, 16 * zeros.length)]));
  expect((await run("status")).exit).toBe(0);
  expect((await run("restore")).stderr).toContain("snapshot missing hash");
  vi.spyOn(NodeDisk.prototype, "volume").mockResolvedValue({ freeBytes: 1000, totalBytes: 1 << 30 });
  for (const name of Object.keys(commands) as Name[])
    expect((await run(name)).stderr).toContain("not enough disk space");
  expect(leftovers()).toEqual([]);
});

test("the snapshot's own digest is checked after unpacking", async () => {
  writeFileSync(path, zipOf([{ ...entry, data: flipped(data, data.length - 1) }]));
  expect((await run("restore")).stderr).toContain("expected sha256");
  expect((await run("recover")).stdout).toContain(`${path}: the contents do not match the SHA-256`);
  expect(leftovers()).toEqual([]);
});

test("no copy remains when the reader of the output goes away", async () => {
  // With a wrong digest, the command has no members to probe.
  writeFileSync(path, gzipSync(flipped(data, data.length - 1)));
  const child = spawn(programPath("quorate"), commands.recover()[1], { stdio: ["ignore", "pipe", "ignore"] });
  child.stdout.destroy();
  const [, signal] = (await once(child, "exit")) as [number | null, string | null];
  expect(signal).toBe("SIGPIPE");
  expect(leftovers()).toEqual([]);
});
