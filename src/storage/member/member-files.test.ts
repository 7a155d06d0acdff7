import { expect, test } from "vitest";
import { VirtualMachine } from "../../../test/support/virtual-machine.ts";
import { markers, records } from "./file-kinds.ts";
import { MemberFiles } from "./member-files.ts";

test("reads the names of format 1, and ignores other files", () => {
  const { disk } = new VirtualMachine(1).boot();
  const names = [
    "directory-8e9e05c52164694d-0",
    "initial-state-00112233445566ff",
    "used-id",
    "unverified-12-ab",
    "removed-1700000000000",
    "removed-1.bak",
    "superseded-by-c0",
    "superseded-by-c1-while-serving",
    "forced",
  ];
  for (const name of names) disk.open(`/${name}`, "create").close();
  const files = new MemberFiles(disk, "/");
  expect(files.list(markers.directory)).toEqual([[0x8e9e05c52164694dn, 0n]]);
  expect(files.list(markers.initialState)).toEqual(["00112233445566ff"]);
  expect(files.has(markers.usedId)).toBe(true);
  expect(files.list(markers.unverified)).toEqual([{ index: 12, senderId: 0xabn }]);
  expect(files.list(markers.removed)).toEqual([1_700_000_000_000]);
  expect(files.list(markers.superseded)).toEqual([
    { clusterId: "c0", wasServing: false },
    { clusterId: "c1", wasServing: true },
  ]);
});

test("a power failure leaves the old or the new value, and the new one once the call has returned", async () => {
  for (let operation = 1, hasCrashed = true; hasCrashed; operation++) {
    const machine = new VirtualMachine(operation);
    const platform = machine.boot();
    const store = async (value: number): Promise<void> => {
      const files = new MemberFiles(platform.disk, "/");
      files.set(markers.removed, value);
      files.write(records.autoJoin, { value });
    };
    await store(1);
    hasCrashed = await machine.crashDuring(platform, operation, () => store(2));
    if (!hasCrashed) expect(operation).toBeGreaterThan(2);
    machine.drive.crashAt(Infinity, () => undefined);
    machine.drive.crash();
    const files = new MemberFiles(machine.boot().disk, "/");
    const allowed = hasCrashed ? [1, 2] : [2];
    expect(allowed.map((value) => [value])).toContainEqual(files.list(markers.removed));
    expect(allowed.map((value) => ({ value }))).toContainEqual(files.read(records.autoJoin, (json) => json));
  }
});
