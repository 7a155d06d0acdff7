/** One member with continuous backup and the `quorate` command, both inside the test's process, on a real store. */
import { join } from "node:path";
import { expect } from "vitest";
import type { Retention } from "../../src/backup/catalog.ts";
import { MemberBackup } from "../../src/backup/continuous/member-backup.ts";
import { createEncrypter, encryptFile } from "../../src/backup/encrypt.ts";
import type { Base, Segment } from "../../src/backup/repository/keys.ts";
import { listBasesFolder } from "../../src/backup/repository/bases.ts";
import { prune, type Pruning } from "../../src/backup/repository/retention.ts";
import { listSegments } from "../../src/backup/repository/segment-listing.ts";
import { summarizeTimelines } from "../../src/backup/repository/timeline-summary.ts";
import { listTimelineIds, type Timeline } from "../../src/backup/repository/timeline.ts";
import type { RepositoryLocation } from "../../src/backup/store/location.ts";
import type { ObjectStore } from "../../src/backup/store/object-store.ts";
import { openStore } from "../../src/backup/store/open-store.ts";
import { bytesBody, getBytes } from "../../src/backup/store/transfer.ts";
import { program } from "../../src/cli/quorate/program.ts";
import { gzip } from "../../src/platform/gzip.ts";
import { drill } from "../../src/offline/restore/drill.ts";
import type { MemberConfig } from "../../src/server/contract/config.ts";
import type { Member } from "../../src/server/contract/member.ts";
import { decodeKeyValue } from "../../src/wire/hot/key-value.ts";
import { runInProcess } from "../support/command-line.ts";
import { eventually } from "../support/eventually.ts";
import { put, rangeAll, startReadyMember, testPlatform } from "../support/member.ts";
import { removeFolder, temporaryFolder } from "../support/process.ts";

/** An empty repository, and the flags that commands need for it. */
export interface Target {
  readonly url: string;
  readonly flags: readonly string[];
  readonly location: RepositoryLocation;
}

export function directoryTarget(folder: string): Target {
  const path = join(folder, "repository");
  return { url: path, flags: [], location: { kind: "directory", path } };
}

interface BackupOptions {
  readonly recipients?: readonly string[];
  readonly retention?: Retention;
  readonly baseIntervalMs?: number;
  readonly allowsUnencrypted?: boolean;
  /** Default: the backup catches up. */
  readonly until?: (backup: MemberBackup) => boolean;
}

export class Scenario {
  readonly folder: string;
  readonly target: Target;
  readonly store: ObjectStore;
  /** The server log of all members. */
  readonly lines: string[] = [];
  member!: Member;
  backup!: MemberBackup;
  #isRunning = false;
  #restores = 0;

  private constructor(folder: string, target: Target, store: ObjectStore) {
    this.folder = folder;
    this.target = target;
    this.store = store;
  }

  static async create(targetIn: (folder: string) => Target = directoryTarget): Promise<Scenario> {
    const folder = temporaryFolder();
    const target = targetIn(folder);
    return new Scenario(folder, target, await openStore(testPlatform(), target.location));
  }

  /** Starts a member and waits until its state is restorable. */
  async start(config: Partial<MemberConfig> = {}, options: BackupOptions = {}): Promise<void> {
    this.member = await startReadyMember({ dataDir: join(this.folder, "data"), ...config }, testPlatform(this.lines));
    this.#isRunning = true;
    await this.startBackup(options);
  }

  async startBackup({
    recipients = [],
    retention = { count: 0, ageMs: 0 },
    baseIntervalMs = 3_600_000,
    allowsUnencrypted = false,
    until,
  }: BackupOptions = {}): Promise<void> {
    const { platform } = this.member;
    const { location } = this.target;
    this.backup = new MemberBackup(
      { location, intervalMs: 10, baseIntervalMs, retention, recipientSources: recipients, allowsUnencrypted },
      this.member,
      {
        store: await openStore(platform, location),
        compress: (bytes) => Promise.resolve(gzip(bytes)),
        recipients: () => Promise.resolve(recipients),
        tool: {
          verify: (path, scratch) => drill(platform, path, join(scratch, "drill")),
          encrypt: ({ source, target }) => encryptFile(platform.disk, createEncrypter(recipients), source, target),
        },
        verifyNewest: async (timeline) =>
          void (await this.succeed("backup", "verify", this.target.url, "--newest", `--timeline=${timeline}`)),
      },
    );
    this.backup.start();
    await (until === undefined ? this.uploaded() : eventually("the backup has started", () => until(this.backup)));
  }

  /** Waits until everything that was applied is restorable. */
  async uploaded(): Promise<void> {
    const { backup, member } = this;
    await eventually(
      `the backup has caught up:\n${this.lines.slice(-5).join("")}`,
      () => backup.lagMs === 0 && backup.window?.to.revision === member.store.currentRevision,
    );
  }

  /** Writes one key and uploads it in a separate segment. @returns its revision. */
  async write(key: string, value = key): Promise<number> {
    await put(this.member, key, value);
    await this.uploaded();
    return this.member.store.currentRevision;
  }

  /** Takes one more base, after the last write. */
  async takeBase(): Promise<void> {
    await this.backup.takeBase();
  }

  async stop(): Promise<void> {
    if (!this.#isRunning) return;
    this.#isRunning = false;
    await this.backup.stop();
    await this.member.stop();
  }

  async close(): Promise<void> {
    await this.stop();
    this.store.close();
    removeFolder(this.folder);
  }

  async run(...args: string[]): Promise<{ exit: number; stdout: string; stderr: string }> {
    const { exit, stdout, stderr } = await runInProcess(program, [...args, ...this.target.flags]);
    return { exit, stdout: stdout.toString(), stderr: stderr.toString() };
  }

  async succeed(...args: string[]): Promise<string> {
    const { exit, stdout, stderr } = await this.run(...args);
    expect(exit, stderr).toBe(0);
    return stdout;
  }

  /** @returns standard error. */
  async fail(...args: string[]): Promise<string> {
    const { exit, stdout, stderr } = await this.run(...args);
    expect(exit, stdout).not.toBe(0);
    return stderr;
  }

  /** The arguments of a restore into a new data directory. */
  restoreArguments(...flags: string[]): { readonly dataDir: string; readonly args: string[] } {
    const dataDir = join(this.folder, `restored-${++this.#restores}`);
    return { dataDir, args: ["restore", `--from=${this.target.url}`, `--data-dir=${dataDir}`, ...flags] };
  }

  /** @returns the data directory. */
  async restore(...flags: string[]): Promise<string> {
    const { dataDir, args } = this.restoreArguments(...flags);
    await this.succeed(...args);
    return dataDir;
  }

  failToRestore(...flags: string[]): Promise<string> {
    return this.fail(...this.restoreArguments(...flags).args);
  }

  /** Restores, starts a member on the result, and reads from it. */
  async inspect<Result>(flags: readonly string[], read: (member: Member) => Result): Promise<Result> {
    const member = await startReadyMember({ dataDir: await this.restore(...flags) });
    try {
      return read(member);
    } finally {
      await member.stop();
    }
  }

  restoredKeys(...flags: string[]): Promise<string[]> {
    return this.inspect(flags, keysOf);
  }

  async timeline(): Promise<string> {
    return (await listTimelineIds(this.store)).at(-1) ?? "";
  }

  async timelines(): Promise<Timeline[]> {
    return (await summarizeTimelines(this.store)).summaries.map(({ timeline }) => timeline);
  }

  async bases(): Promise<readonly Base[]> {
    return (await listBasesFolder(this.store, await this.timeline())).bases;
  }

  /** Applies a retention to the newest timeline. */
  async prune(options: Pick<Pruning, "retention"> & Partial<Pruning>): Promise<void> {
    const { store } = this;
    const { summaries: timelines } = await summarizeTimelines(store);
    const current = await this.timeline();
    await prune({ store, timelines, current, agesMs: () => [], includesEarlier: true, ...options });
  }

  async segments(timeline?: string): Promise<Segment[]> {
    const segments: Segment[] = [];
    for await (const segment of listSegments(this.store, timeline ?? (await this.timeline()), 0))
      segments.push(segment);
    return segments;
  }

  /** The segment that ends with the write of `revision`. */
  async segmentOf(revision: number): Promise<Segment> {
    return (await this.segments()).find((segment) => segment.revision === revision)!;
  }

  read(key: string): Promise<Buffer> {
    return getBytes(this.store, key, Infinity);
  }

  replace(key: string, bytes: Uint8Array): Promise<void> {
    return this.store.put(key, bytesBody(bytes));
  }
}

/** The flags that select each choice in the refusal of a restore. */
export function choicesIn(refusal: string): string[][] {
  const commands = refusal.split("\n").filter((line) => line.startsWith("  quorate restore "));
  return commands.map((line) =>
    line.split(" ").filter((word) => /^--(base|timeline|cluster-id|to-[a-z]+)=/.test(word)),
  );
}

export function keysOf(member: Member): string[] {
  return member.store.range(rangeAll()).response.kvs.map((kv) => Buffer.from(decodeKeyValue(kv).key).toString());
}
