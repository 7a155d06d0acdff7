import { mkdirSync, readdirSync, readFileSync, realpathSync, symlinkSync, writeFileSync } from "node:fs";
import { dirname, join } from "node:path";
import { afterAll, expect, test, vi } from "vitest";
import { removeFolder, temporaryFolder } from "../../test/support/process.ts";
import { createNodePlatform, createStderrLogger } from "../platform/node/index.ts";
import { markers } from "../storage/member/file-kinds.ts";
import { MemberFiles } from "../storage/member/member-files.ts";
import { lastMemberQuarantine, quarantineMember } from "./quarantine.ts";

const folder = realpathSync(temporaryFolder());
afterAll(() => removeFolder(folder));
let runs = 0;

test.each([
  { link: "data", wal: "data/member/wal" },
  { link: "data", wal: "data" },
  { link: "data", wal: "volume/member/wal" },
  { link: "wal", wal: "wal" },
  { link: "data/member", wal: "data/member/wal" },
  { link: "data/member/wal", wal: "data/member/wal" },
  { link: "data/member/snap", wal: "wal" },
])("a quarantine that fails at any step keeps the link $link and all files, with the WAL in $wal", ({ link, wal }) => {
  for (let failingStep = 0, isComplete = false; !isComplete; failingStep++) {
    const root = join(folder, String(runs++));
    const directories = { dataDir: join(root, "data"), walDir: join(root, wal) };
    for (const path of ["volume", dirname(link)]) mkdirSync(join(root, path), { recursive: true });
    symlinkSync(join(root, "volume"), join(root, link));
    const files = ["data/member/snap/db", "data/member/used-id", `${wal}/0.wal`, `${wal}/1.wal`];
    for (const file of files) {
      mkdirSync(dirname(join(root, file)), { recursive: true });
      writeFileSync(join(root, file), file);
    }
    const { disk, clock } = createNodePlatform({ log: createStderrLogger("fatal") });
    let step = 0;
    const interruption = new Error("interrupted");
    const count = (): void => {
      if (step++ === failingStep) throw interruption;
    };
    const remove = disk.remove.bind(disk);
    vi.spyOn(disk, "syncDirectorySync").mockImplementation(count);
    vi.spyOn(disk, "remove").mockImplementation((path) => {
      count();
      remove(path);
    });
    try {
      quarantineMember(disk, clock, directories);
      expect(failingStep, "the number of interrupted runs").toBeGreaterThan(1);
      isComplete = true;
    } catch (error) {
      if (error !== interruption) throw error;
      if (new MemberFiles(disk, join(root, "data/member")).has(markers.removed))
        quarantineMember(disk, clock, directories);
    }
    expect(realpathSync(join(root, link))).toBe(join(root, "volume"));
    expect(files.filter((file) => disk.exists(join(root, file)))).toEqual([]);
    expect(new MemberFiles(disk, join(root, "data/member")).has(markers.removed)).toBe(false);
    expect(lastMemberQuarantine(disk, directories.dataDir)).toBeDefined();
    const kept = readdirSync(root, { recursive: true, encoding: "utf8" }).filter((path) => /(db|id|\.wal)$/.test(path));
    expect(new Set(kept.map((path) => readFileSync(join(root, path), "utf8")))).toEqual(new Set(files));
  }
});
