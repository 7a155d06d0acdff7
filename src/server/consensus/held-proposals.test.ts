import { expect, test } from "vitest";
import { createStderrLogger } from "../../platform/node/stderr-logger.ts";
import { DiskError, type DiskFile } from "../../platform/disk.ts";
import { createVirtualPlatform, Scheduler, VirtualDrive, VirtualInternet } from "../../platform/virtual/index.ts";
import { createMessage, EntryType, type Message, MessageType } from "../../wire/raft/types.ts";
import { HeldProposals } from "./held-proposals.ts";

function proposal(bytes: number, from = 2n): Message {
  const entry = { type: EntryType.Normal, term: 0, index: 0, data: new Uint8Array(bytes).fill(bytes) };
  return { ...createMessage(MessageType.Prop, 1n), from, entries: [entry] };
}

function create(memoryBytesMax: number) {
  const scheduler = new Scheduler();
  const [drive, internet, log] = [new VirtualDrive({ seed: 1 }), new VirtualInternet(), createStderrLogger("fatal")];
  const platform = createVirtualPlatform({ scheduler, drive, internet, host: "h", seed: 1, log });
  const { disk } = platform;
  disk.makeDirectory("/snap");
  const files: DiskFile[] = [];
  const open = disk.openAsync.bind(disk);
  disk.openAsync = async (...parameters) => files[files.push(await open(...parameters)) - 1];
  const errors: unknown[] = [];
  const matches = new Map<bigint, number>();
  const held = new HeldProposals({
    memoryBytesMax,
    platform,
    directory: "/snap",
    laggingMatch: (id) => matches.get(id),
    onLoaded: () => undefined,
    onError: (error) => errors.push(error),
  });
  /** @returns copies of the accepted proposals. */
  const fill = async (count: number, pauseMs = 10): Promise<Message[]> => {
    const accepted: Message[] = [];
    for (let size = 1; size <= count; size++) {
      if (held.hold(proposal(size))) accepted.push(proposal(size));
      if (pauseMs > 0) await scheduler.runFor(pauseMs);
    }
    return accepted;
  };
  const drain = async (): Promise<Message[]> => {
    const messages: Message[] = [];
    do {
      while (held.isReady) messages.push(...held.take(100));
      await scheduler.runFor(10);
    } while (held.isReady);
    expect(disk.list("/snap")).toEqual([]);
    for (const file of files) expect(() => file.size()).toThrow();
    return messages;
  };
  return { held, disk, files, errors, matches, fill, drain };
}

test("peers alternate, and each keeps its order", () => {
  const { held } = create(1 << 20);
  const [a, b, c, other] = [proposal(1), proposal(2), proposal(3), proposal(4, 3n)];
  for (const message of [a, b, c, other]) held.hold(message);
  expect([held.take(2), held.take(2), held.take(2), held.take(2)]).toEqual([[a, b], [other], [c], []]);
});

test("the count is limited for each peer", () => {
  const { held } = create(1 << 20);
  let accepted = 0;
  while (held.hold(proposal(10))) accepted += 1;
  expect(accepted).toBe(4_096);
  expect(held.hold(proposal(10, 3n))).toBe(true);
});

test("a lagging follower's proposals follow its acknowledgements, and delay no other peer", () => {
  const { held, matches } = create(256 << 20);
  matches.set(2n, 10);
  for (let count = 0; count < 4; count++) held.hold(proposal(1 << 20));
  expect([held.isReady, held.mustHold(2n), held.mustHold(3n)]).toEqual([false, true, false]);
  matches.set(2n, 11);
  expect([held.take(Infinity).length, held.take(Infinity).length]).toEqual([1, 0]);
  matches.clear();
  expect(held.take(Infinity).length).toBe(3);
});

test("proposals beyond the memory limit wait on disk", async () => {
  const { fill, drain } = create(4800);
  const accepted = await fill(200);
  expect(accepted).toHaveLength(200);
  expect(await drain()).toEqual(accepted);
});

test.each(["slow", "full"])(
  "with a %s disk the memory limit applies, and accepted proposals are kept",
  async (kind) => {
    const { disk, errors, fill, drain } = create(4800);
    if (kind === "full") disk.openAsync = (path) => Promise.reject(new DiskError("ENOSPC", path, "no space"));
    const accepted = await fill(200, kind === "slow" ? 0 : 10);
    expect(accepted).toHaveLength(98);
    expect(await drain()).toEqual(accepted);
    expect(errors.length > 0).toBe(kind === "full");
  },
);

test("only the proposals of a corrupt file are dropped", async () => {
  const { files, errors, fill, drain } = create(4800);
  const accepted = await fill(202);
  files.at(-1)!.writeSync(new Uint8Array(1), 5);
  expect(await drain()).toEqual([...accepted.slice(0, 200), accepted[201]]);
  expect(String(errors)).toContain("checksum mismatch");
});

test("clearing closes the files", async () => {
  const { held, fill, drain } = create(4800);
  await fill(200);
  held.clear();
  expect(await drain()).toEqual([]);
});
