import { afterEach, expect, test } from "vitest";
import { VirtualMachine } from "../../../test/support/virtual-machine.ts";
import { setVerify } from "../../base/assert.ts";
import type { Platform } from "../../platform/platform.ts";
import { Backend } from "../../storage/backend/backend.ts";
import { writeConsistentIndex } from "../../storage/backend/schema.ts";
import { Wal } from "../../storage/wal/wal.ts";
import { EntryType } from "../../wire/raft/types.ts";
import { verifyPersistedState } from "./persisted-state.ts";

const dataDir = "/data";
const walDir = `${dataDir}/member/wal`;
const entries = [1, 2, 3, 4, 5].map((index) => ({
  type: EntryType.Normal,
  term: 2,
  index,
  data: Uint8Array.of(index),
}));

afterEach(() => setVerify("all"));

interface StoredState {
  readonly index: number;
  readonly term: number;
  /** The index of a snapshot recorded in the WAL. */
  readonly snapshot?: number;
}

/**
 * Creates a data directory with a WAL of five entries, four of them committed, and a database at the given index and
 * term.
 */
async function createDataDir(
  { disk, clock, log }: Platform,
  { index, term, snapshot = 0 }: StoredState,
): Promise<void> {
  disk.makeDirectory(`${dataDir}/member/snap`);
  const backend = await Backend.open(disk, clock, log, `${dataDir}/member/snap/db`);
  writeConsistentIndex(backend, index, term);
  await backend.close();
  const wal = await Wal.create(disk, walDir, new Uint8Array(8), { clock, log });
  const done = (resolve: () => void, reject: (error: Error) => void) => (error: Error | undefined) =>
    error === undefined ? resolve() : reject(error);
  await new Promise<void>((resolve, reject) => {
    wal.save({ term: 2, vote: 1n, commit: 4 }, entries, true, done(resolve, reject));
  });
  if (snapshot > 0) {
    const confState = { voters: [1n], learners: [], votersOutgoing: [], learnersNext: [], autoLeave: false };
    await new Promise<void>((resolve, reject) => {
      wal.saveSnapshot({ index: snapshot, term: 2, confState }, done(resolve, reject));
    });
  }
  await wal.close();
}

async function verdict(stored: StoredState, isExact = false): Promise<string> {
  const machine = new VirtualMachine(1);
  const platform = machine.boot();
  await machine.scheduler.run(createDataDir(platform, stored));
  try {
    verifyPersistedState({ disk: platform.disk, log: platform.log, dataDir, isExact });
    return "valid";
  } catch (error) {
    return (error as Error).message;
  }
}

test.each<[StoredState, boolean, string]>([
  [{ index: 4, term: 2 }, true, "valid"],
  [{ index: 3, term: 1 }, false, "valid"],
  [{ index: 3, term: 2 }, true, "backend.ConsistentIndex (3) expected == WAL.HardState.commit (4)"],
  [{ index: 4, term: 1 }, true, "backend.Term (1) expected == WAL.HardState.term (2)"],
  [{ index: 5, term: 2 }, false, "backend.ConsistentIndex (5) must be <= WAL.HardState.commit (4)"],
  [{ index: 4, term: 3 }, false, "backend.Term (3) must be <= WAL.HardState.term (2)"],
  [{ index: 4, term: 2, snapshot: 4 }, false, "valid"],
  [{ index: 2, term: 2, snapshot: 3 }, false, "backend.ConsistentIndex (2) must be >= last snapshot index (3)"],
])("%j, exact: %s: %s", async (stored, isExact, expected) => {
  expect(await verdict(stored, isExact)).toContain(expected);
});

test.each([
  ["storage_wal", false],
  ["ALL", false],
  ["assert", true],
  ["", true],
])("ETCD_VERIFY=%s", async (value, isSilent) => {
  setVerify(value);
  expect((await verdict({ index: 5, term: 2 })) === "valid").toBe(isSilent);
});
