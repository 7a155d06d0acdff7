/**
 * Truncated and corrupt files. A member recovers where that is safe, as etcd does. Otherwise it refuses to start and
 * reports the file, the offset and the remedy. It never serves partial data.
 */
import { cpSync, readdirSync, readFileSync, rmSync, statSync, truncateSync, writeFileSync } from "node:fs";
import { dirname, join } from "node:path";
import { afterAll, beforeAll, expect, test } from "vitest";
import type { Member } from "../../src/server/contract/member.ts";
import { readWal } from "../../src/storage/wal/wal-reader.ts";
import { FRAME_SIZE, readFrame } from "../../src/storage/wal/record.ts";
import { dumpSha256, put, startReadyMember, testPlatform } from "../support/member.ts";
import { removeFolder, temporaryFolder } from "../support/process.ts";

const folder = temporaryFolder();
const intact = join(folder, "sound");
const puts = 60;
let all = "";
let copies = 0;

beforeAll(async () => {
  const member = await startReadyMember({ dataDir: intact, snapshotCount: 25 });
  for (let number = 0; number < puts; number++) await put(member, `key-${number % 9}`, `value-${number}`.repeat(50));
  all = pairs(member);
  await member.stop();
});
afterAll(() => removeFolder(folder));

function pairs(member: Member): string {
  return dumpSha256(member, 0).sha256;
}

/** The files of one data directory. */
interface Files {
  readonly dataDir: string;
  readonly db: string;
  /** Newest first. */
  readonly snapshots: readonly string[];
  readonly wal: string;
  /** The offset at which the WAL's records end. */
  readonly walEnd: number;
}

function copyOfIntact(): Files {
  const dataDir = join(folder, `copy-${copies++}`);
  cpSync(intact, dataDir, { recursive: true });
  const snapDir = join(dataDir, "member/snap");
  const walDir = join(dataDir, "member/wal");
  const names = readdirSync(walDir).filter((name) => name.endsWith(".wal"));
  expect(names.length).toBe(1);
  const wal = join(walDir, names[0]);
  const snapshots = readdirSync(snapDir)
    .filter((name) => name.endsWith(".snap"))
    .toSorted();
  const bytes = readFileSync(wal);
  let walEnd = bytes.length;
  while (bytes[walEnd - 1] === 0) walEnd--;
  return {
    dataDir,
    db: join(snapDir, "db"),
    snapshots: snapshots.reverse().map((name) => join(snapDir, name)),
    wal,
    walEnd,
  };
}

function flip(path: string, position: number): void {
  const bytes = readFileSync(path);
  bytes[position] ^= 0x40;
  writeFileSync(path, bytes);
}

/** The offset of the first record at or after `position`. */
function recordAtOrAfter(wal: string, position: number): number {
  const bytes = readFileSync(wal);
  let offset = 0;
  while (offset < position) {
    const { size, padding } = readFrame(bytes, offset);
    offset += FRAME_SIZE + size + padding;
  }
  return offset;
}

interface Corruption {
  readonly what: string;
  readonly damage: (files: Files) => void;
  /** Patterns that the startup error must match. If omitted, the member must recover all data. */
  readonly refusal?: (files: Files) => RegExp[];
  /** What a member that recovers must log about the corruption. */
  readonly warning?: string;
}

const pageSize = 4096;
const advice = /restore|replace|remove/;
/** The remedy depends on the cluster, so the repair logs it. */
const corruptWal = /the WAL of this member is corrupt/;

const table: Corruption[] = [
  { what: "no corruption", damage: () => undefined },
  {
    what: "WAL: the zeros after the records are truncated",
    damage: ({ wal, walEnd }) => truncateSync(wal, walEnd + 8),
  },
  {
    what: "WAL: a byte flipped in the last record",
    damage: ({ wal, walEnd }) => flip(wal, walEnd - 2),
    refusal: ({ wal }) => [new RegExp(wal), corruptWal],
  },
  {
    what: "WAL: the length of a record in the middle is corrupt",
    damage: ({ wal, walEnd }) => flip(wal, recordAtOrAfter(wal, walEnd / 2) + 4),
    refusal: ({ wal }) => [new RegExp(wal), /offset \d+/, /length field/, corruptWal],
  },
  {
    what: "WAL: the file is missing",
    damage: ({ wal }) => rmSync(wal),
    refusal: ({ dataDir }) => [new RegExp(`no WAL in ${dataDir}/member/wal`), advice],
  },
  {
    what: "WAL: truncated far before the consistent index",
    damage: ({ wal, walEnd }) => truncateSync(wal, Math.floor(walEnd / 3)),
    refusal: ({ dataDir }) => [new RegExp(dataDir), advice],
  },
  {
    what: "database: truncated",
    damage: ({ db }) => truncateSync(db, pageSize * 3),
    refusal: ({ db }) => [new RegExp(db), /it is truncated/, advice],
  },
  { what: "database: one of the two meta pages corrupt", damage: ({ db }) => flip(db, newestMeta(db) + 40) },
  {
    what: "database: both meta pages corrupt",
    damage: ({ db }) => {
      flip(db, 40);
      flip(db, pageSize + 40);
    },
    refusal: ({ db }) => [new RegExp(db), /offset 0/, /both meta pages are corrupt/, advice],
  },
  {
    what: "database: the header of the root page corrupt",
    damage: ({ db }) => flip(db, rootPage(db) * pageSize),
    refusal: ({ db }) => [new RegExp(db), /page \d+/, /offset \d+/, advice],
  },
  {
    what: "database: missing, and the WAL begins after a snapshot",
    damage: ({ db }) => rmSync(db),
    refusal: ({ db }) => [new RegExp(db), /missing/, advice],
  },
  {
    what: "snapshot: a byte flipped in the newest",
    damage: ({ snapshots }) => flip(snapshots[0], 20),
    warning: "failed to read a snap file",
  },
  {
    what: "snapshot: the newest truncated",
    damage: ({ snapshots }) => truncateSync(snapshots[0], 10),
    warning: "not a snapshot",
  },
  {
    what: "snapshot: the newest empty",
    damage: ({ snapshots }) => truncateSync(snapshots[0], 0),
    warning: "snap: empty snapshot",
  },
  {
    what: "snapshot: all missing, the WAL complete",
    damage: ({ snapshots }) => snapshots.forEach((path) => rmSync(path)),
  },
];

/** bbolt: page header of 16 bytes, then magic, version, page size, flags, root (page, sequence), freelist, high water, txid. */
function metaTxid(db: string, page: number): bigint {
  return readFileSync(db).readBigUInt64LE(page * pageSize + 64);
}

function newestMeta(db: string): number {
  return metaTxid(db, 0) > metaTxid(db, 1) ? 0 : pageSize;
}

function rootPage(db: string): number {
  return Number(readFileSync(db).readBigUInt64LE(newestMeta(db) + 32));
}

test.each(table)("$what", async ({ damage, refusal, warning }) => {
  const files = copyOfIntact();
  damage(files);
  const before = directoryState(files.dataDir);
  const lines: string[] = [];
  const starting = startReadyMember({ dataDir: files.dataDir, snapshotCount: 25 }, testPlatform(lines));
  if (refusal === undefined) {
    const member = await starting;
    if (warning !== undefined) expect(lines.join("")).toContain(warning);
    expect(pairs(member)).toBe(all);
    await put(member, "after", "it");
    await member.stop();
    const again = await startReadyMember({ dataDir: files.dataDir });
    await again.stop();
    return;
  }
  const error: unknown = await starting.then(
    async (member) => {
      await member.stop();
      return undefined;
    },
    (failure: unknown) => failure,
  );
  expect(error).toBeInstanceOf(Error);
  for (const pattern of refusal(files)) expect((error as Error).message).toMatch(pattern);
  // The files that may still be useful are unchanged. A WAL segment is copied to `.broken` before it is truncated.
  const remaining = directoryState(files.dataDir).map((line) => line.replace(".wal.broken", ".wal"));
  for (const line of before) expect(remaining).toContain(line);
});

/** The last record, or a record with an all-zero sector, can look like a torn write. */
test("WAL: a bit flip anywhere is rejected with its offset, or looks like a torn write", () => {
  const files = copyOfIntact();
  const { disk, log } = testPlatform([]);
  const directory = dirname(files.wal);
  const from = { index: 0, term: 0 };
  const entryCount = readWal(disk, directory, from).contents.entries.length;
  const bytes = readFileSync(files.wal).subarray(0, files.walEnd + 64);
  const outcomes = { refused: 0, torn: 0, harmless: 0 };
  for (let position = 0; position < bytes.length; position += 37) {
    const corrupt = Buffer.from(bytes);
    corrupt[position] ^= 1 << (position % 8);
    writeFileSync(files.wal, corrupt);
    try {
      const { contents, tail } = readWal(disk, directory, from, log);
      if (tail.ending === "torn") outcomes.torn++;
      else {
        expect(contents.entries.length, `flipped at ${position}`).toBe(entryCount);
        outcomes.harmless++;
      }
    } catch (error) {
      for (const pattern of [new RegExp(files.wal), /offset \d+/, corruptWal]) {
        expect((error as Error).message, `flipped at ${position}`).toMatch(pattern);
      }
      outcomes.refused++;
    }
  }
  expect(outcomes.refused).toBeGreaterThan(10 * (outcomes.torn + outcomes.harmless));
});

/** The names and sizes of a member's data files. */
function directoryState(dataDir: string): string[] {
  return readdirSync(dataDir, { recursive: true })
    .map((name) => String(name))
    .filter((name) => /\.(wal|wal\.broken|snap)$|\/db$/.test(name))
    .toSorted()
    .map((name) => `${name} ${statSync(join(dataDir, name)).size}`);
}
