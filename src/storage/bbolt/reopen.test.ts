import { expect, test } from "vitest";
import { VirtualMachine } from "../../../test/support/virtual-machine.ts";
import { BoltDb } from "./db.ts";

test("a mount that keeps its cached file size until a truncation learns the current size", async () => {
  const machine = new VirtualMachine(1);
  const { disk, clock } = machine.boot();
  const db = BoltDb.open(disk, "/db");
  let cachedSize = disk.stat("/db").size;
  disk.open("/db", "write").truncate(1 << 20);
  machine.drive.remount();
  const open = disk.open.bind(disk);
  disk.open = (...args) => Object.assign(open(...args), { truncate: (size: number) => (cachedSize = size) });
  await machine.scheduler.run(db.reopen(disk, clock, "/db"));
  expect(cachedSize).toBe(1 << 20);
  db.close();
});
