/** Backups of a member whose memory limit leaves no space for a child process. */
import { readdirSync, readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { generateIdentity, identityToRecipient } from "age-encryption";
import { afterEach, beforeEach, expect, test, vi } from "vitest";
import type { BackupTool } from "../../src/backup/backup-tool.ts";
import { checksKey } from "../../src/backup/catalog.ts";
import { MemoryLimitError } from "../../src/backup/child-memory.ts";
import { type BackupJob, takeBackup } from "../../src/backup/take-backup.ts";
import { CompactionRequest } from "../../src/wire/gen/etcdserverpb/rpc.ts";
import { propose, put, startReadyMember } from "../support/member.ts";
import { ServerProcess } from "../support/process.ts";
import { execute } from "./procedure.ts";
import { Scenario } from "./scenario.ts";

let scenario: Scenario;
beforeEach(async () => void (scenario = await Scenario.create()));
afterEach(() => {
  vi.restoreAllMocks();
  return scenario.close();
});

/** Each child is killed after it has begun to write. */
const killedChildren: BackupTool = {
  verify: (_, scratch) => killedWhileWriting(join(scratch, "copy")),
  encrypt: ({ target }) => killedWhileWriting(target),
};

function killedWhileWriting(path: string): Promise<never> {
  writeFileSync(path, "incomplete");
  return Promise.reject(new MemoryLimitError("killed"));
}

async function withMember(use: (job: BackupJob) => Promise<void>): Promise<void> {
  const member = await startReadyMember({ dataDir: join(scenario.folder, "data") });
  try {
    for (let count = 0; count < 20; count++) await put(member, `key${count % 7}`, "original".repeat(2_000));
    const { signal } = new AbortController();
    await use({
      member,
      signal,
      tool: killedChildren,
      directory: scenario.target.url,
      recipients: [],
      retention: { count: 0, ageMs: 0 },
    });
  } finally {
    await member.stop();
  }
}

test("the member hashes and encrypts the copy itself, although it is compacted during every attempt", () =>
  withMember(async (job) => {
    const { member } = job;
    // The free space is checked between pinning the image and copying it.
    vi.spyOn(member.platform.disk, "volume").mockImplementation(async () => {
      await put(member, "key0", "later");
      const revision = BigInt(member.store.currentRevision - 1);
      await propose(member, "compaction", CompactionRequest.encode({ revision, physical: false }).finish());
      return undefined;
    });
    const identity = await generateIdentity();
    const { name, facts } = await takeBackup({ ...job, recipients: [await identityToRecipient(identity)] });
    expect(facts.compactRevision).toBeGreaterThan(0);
    expect(readdirSync(job.directory).sort()).toEqual([checksKey(name, "rows"), name, `${name}.json`]);
    const keyFile = join(scenario.folder, "key");
    writeFileSync(keyFile, identity);
    expect(
      await scenario.succeed("backup", "verify", join(job.directory, name), `--identity-file=${keyFile}`),
    ).toContain("as recorded");
  }));

test("the member rejects a copy whose rows differ from its own", () =>
  withMember(async (job) => {
    const { backend } = job.member;
    const snapshot = backend.snapshot.bind(backend);
    vi.spyOn(backend, "snapshot").mockImplementation(async () => {
      const image = await snapshot();
      const read = image.read.bind(image);
      image.read = async (buffer, position) => {
        const count = await read(buffer, position);
        buffer.set(Buffer.from(Buffer.from(buffer).toString("latin1").replaceAll("original", "modified"), "latin1"));
        return count;
      };
      return image;
    });
    await expect(takeBackup(job)).rejects.toThrow("the restored copy differs from the member");
    expect(readdirSync(job.directory)).toEqual([]);
  }));

test.runIf(process.platform === "linux")(
  "a member at its limit takes bases without a child, and postpones the replay",
  async () => {
    const args = [`--quorate-backup-url=${scenario.target.url}`, "--quorate-memory-limit=80MiB"];
    const server = await ServerProcess.start({ dataDir: join(scenario.folder, "data"), args });
    const children = new Set<string>();
    const sampler = setInterval(
      () => children.add(readFileSync(`/proc/${server.pid}/task/${server.pid}/children`, "utf8")),
      10,
    );
    try {
      expect(await server.waitForLine("uploaded a base backup")).toBe(true);
      await execute("etcdctl --endpoints $URL put a b; quorate backup base --endpoints $URL", { URL: server.endpoint });
      expect(await server.waitForLine("postponed the replay")).toBe(true);

      const doctor = "quorate doctor --endpoints $URL || true";
      expect(await execute(doctor, { URL: server.endpoint })).toContain(
        "verification of the continuous backup is postponed",
      );
    } finally {
      clearInterval(sampler);
      await server.stop();
    }
    expect([...children]).toEqual([""]);
    expect(await scenario.restoredKeys()).toEqual(["a"]);
  },
);
