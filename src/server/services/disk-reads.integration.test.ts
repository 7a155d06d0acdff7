/** A member whose database pages are not in memory, on a disk whose reads are slow or hang. */
import { describe, expect, test } from "vitest";
import { fullOr } from "../../../test/support/counts.ts";
import { call, put, ServiceMember, TypedStream } from "../../../test/support/service-member.ts";
import { type Method, methods } from "../../client/methods.ts";
import type { GrpcClient } from "../../grpc/client.ts";
import { FileInode } from "../../platform/virtual/drive.ts";
import { SeededRandom } from "../../platform/virtual/random.ts";
import { memoryBudget } from "../contract/memory-budget.ts";

const hangMs = 20_000;
const text = (value: string): Buffer => Buffer.from(value);
const everything = { key: text("\0"), rangeEnd: text("\0") };

interface ReceivedEvent {
  readonly previousBytes: number | undefined;
  readonly delayMs: number;
}

class TestMember {
  readonly served: ServiceMember;
  readonly client: GrpcClient;
  reads = 0;

  private constructor(served: ServiceMember) {
    this.served = served;
    this.client = served.connect().client;
    served.platform.disk.onBlockingRead = (path) => expect.unreachable(`a read of ${path} blocked`);
  }

  static async start(pageCacheBytes: number): Promise<TestMember> {
    const memory = { ...memoryBudget(undefined), pageCacheBytes, rowCacheBytes: pageCacheBytes };
    return new TestMember(await ServiceMember.start({ memory }));
  }

  call<Request extends object, Response>(method: Method<Request, Response>, fields: object): Promise<Response> {
    return this.served.run(call(this.client, method, fields));
  }

  delayReads(delayOf: (bytes: Buffer) => number): void {
    const { disk } = this.served.platform;
    disk.readDelay = (path, position, length) => {
      const [file, bytes] = [disk.drive.find(path), Buffer.alloc(length)];
      if (file instanceof FileInode) file.current.read(bytes, position);
      this.reads++;
      return delayOf(bytes);
    };
  }

  /** @returns how long `action` took in virtual time. */
  async time(action: () => Promise<unknown>): Promise<number> {
    const { clock } = this.served.platform;
    const startMs = clock.monotonic();
    await this.served.run(action());
    return clock.monotonic() - startMs;
  }

  async watch(request: object) {
    const stream = new TypedStream(this.client, methods.watch);
    stream.send({ createRequest: request });
    await this.served.run(stream.next());
    return stream;
  }

  /** Receives `count` events of {@link putTime}, each with the time since its write. */
  async receive(watch: Awaited<ReturnType<TestMember["watch"]>>, count: number) {
    const received: ReceivedEvent[] = [];
    while (received.length < count) {
      const { events, canceled } = await watch.next();
      expect(canceled).toBe(false);
      for (const { kv, prevKv } of events) {
        const delayMs = this.served.platform.clock.monotonic() - Number(Buffer.from(kv!.value).toString());
        received.push({ previousBytes: prevKv?.value.length, delayMs });
      }
    }
    expect(received).toHaveLength(count);
    return received;
  }

  /** Writes the current time as the value. */
  putTime(key: string): Promise<unknown> {
    return put(this.client, key, String(this.served.platform.clock.monotonic()));
  }
}

function drawRequest(random: SeededRandom, revision: number): [Method<object, unknown>, object] {
  const flip = (): boolean => random.below(2) === 0;
  const key = (): Buffer => text(`k${random.below(150)}`);
  const value = (): Buffer => Buffer.alloc([5, 300, 3_000, 40_000][random.below(4)], 97 + random.below(2));
  const keys = (): object => (flip() ? { key: key() } : { key: key(), rangeEnd: text(flip() ? "l" : "k5") });
  const past = (): bigint => BigInt(flip() ? 0 : Math.max(1, revision - random.below(60)));
  const range = (): object => ({
    ...keys(),
    revision: past(),
    limit: BigInt(random.below(3) * 20),
    keysOnly: random.below(4) === 0,
    ...(flip() && { sortOrder: random.below(3), sortTarget: random.below(5) }),
    ...(random.below(5) === 0 && { minCreateRevision: BigInt(random.below(revision)) }),
  });
  const write = (): object => ({
    key: key(),
    prevKv: flip(),
    ...(random.below(5) === 0 ? { ignoreValue: true } : { value: value() }),
  });
  const compare = (): object => ({ ...keys(), target: 3, result: random.below(4), value: value() });
  const choice = random.below(100);
  if (choice < 30) return [methods.put, write()];
  if (choice < 60) return [methods.range, range()];
  if (choice < 64) return [methods.deleteRange, { key: key(), prevKv: true }];
  if (choice < 66) return [methods.compact, { revision: past(), physical: true }];
  if (choice < 68) return [methods.hashKv, {}];
  if (choice < 69) return [methods.defragment, {}];
  const branch = (): object[] => [{ requestRange: range() }, ...(flip() ? [{ requestPut: write() }] : [])];
  return [methods.txn, { compare: [compare()], success: branch(), failure: branch() }];
}

test.each(fullOr([0, 64 << 10], [64 << 10]))(
  "responses and events do not depend on what is in memory (cache of %i bytes)",
  async (cacheBytes) => {
    const random = new SeededRandom(cacheBytes + 1);
    const nodes = [await TestMember.start(64 << 20), await TestMember.start(cacheBytes)];
    const cold = nodes[1];
    cold.delayReads(() => random.float() * 30);
    const watches = await Promise.all(nodes.map((node) => node.watch({ ...everything, prevKv: true })));
    const events: unknown[][] = [[], []];
    const both = async (method: Method<object, unknown>, fields: object): Promise<void> => {
      const results: unknown[] = [];
      for (const [at, node] of nodes.entries()) {
        const before = node.served.member.store.currentRevision;
        const result = await node.call(method, fields).catch((error: Error) => error.message);
        if (node.served.member.store.currentRevision > before)
          events[at].push((await node.served.run(watches[at].next())).events);
        results.push([result, events[at].pop()]);
      }
      expect(digest(results[1]), digest(fields)).toBe(digest(results[0]));
    };
    for (let at = 0; at < 150; at++) await both(methods.put, { key: text(`k${at}`), value: Buffer.alloc(at * 20, 97) });
    for (let count = 0; count < 200; count++)
      await both(...drawRequest(random, cold.served.member.store.currentRevision));
    expect(cold.reads).toBeGreaterThan(200);
  },
);

/** JSON in which long byte strings are abbreviated. All of them consist of one letter. */
function digest(value: unknown): string {
  return JSON.stringify(value, function (this: Record<string, unknown>, name, converted: unknown) {
    const field = this[name];
    if (typeof field === "bigint") return String(field);
    if (!(field instanceof Uint8Array)) return converted;
    return `${Buffer.from(field.subarray(0, 8)).toString()}*${field.length}.${field.at(-1)}`;
  });
}

describe("while the read of one page hangs", () => {
  const stuck = { key: text("stuck") };
  /** The page of the key `stuck` is in the middle of the file, far from that of `other`. */
  async function start(): Promise<TestMember> {
    const node = await TestMember.start(64 << 10);
    for (let at = 0; at < 300; at++) {
      const key = { 100: "stuck", 280: "other" }[at] ?? `filler${at}`;
      await node.served.run(put(node.client, key, (key === "stuck" ? "HANG" : "fine").repeat(250)));
    }
    await node.served.scheduler.runFor(500);
    node.delayReads((bytes) => (bytes.includes("HANG") ? hangMs : 1));
    return node;
  }

  async function expectOthersServed(node: TestMember): Promise<void> {
    await node.served.scheduler.runFor(50);
    const tookMs = await node.time(async () => {
      await put(node.client, "new", "value");
      expect((await call(node.client, methods.range, { key: text("other") })).count).toBe(1n);
    });
    expect(tookMs).toBeLessThan(50);
  }

  const previous = { ...stuck, prevKv: true };
  test.each<[string, Method<object, unknown>, object]>([
    ["get", methods.range, stuck],
    ["list", methods.range, { key: text("s"), rangeEnd: text("t") }],
    ["put with prev_kv", methods.put, previous],
    ["delete with prev_kv", methods.deleteRange, previous],
    [
      "range in a transaction that writes",
      methods.txn,
      { success: [{ requestRange: stuck }, { requestPut: { key: text("x") } }] },
    ],
    ["HashKV", methods.hashKv, {}],
    ["physical compaction", methods.compact, { revision: 250n, physical: true }],
    ["defragmentation", methods.defragment, {}],
  ])("only the %s that needs the page waits", async (_, method, fields) => {
    const node = await start();
    const waiting = call(node.client, method, fields);
    await expectOthersServed(node);
    expect(await node.time(() => waiting)).toBeGreaterThan(hangMs / 2);
  });

  test("a compare of its value delays later writes, which stay in order, but no serializable read", async () => {
    const node = await start();
    const compare = [{ ...stuck, target: 3, result: 3, value: text("x") }];
    void call(node.client, methods.txn, {
      compare,
      success: [{ requestPut: { key: text("x"), value: text("1") } }],
    }).catch(() => undefined);
    void put(node.client, "x", "2").catch(() => undefined);
    await node.served.scheduler.runFor(1_000);
    expect((await node.call(methods.range, { key: text("x"), serializable: true })).count).toBe(0n);
    await node.served.scheduler.runFor(hangMs);
    expect((await node.call(methods.range, { key: text("x") })).kvs).toMatchObject([
      { version: 2n, value: Uint8Array.of(50) },
    ]);
  });

  test("only the watches that need the page wait, and they miss no event", async () => {
    const node = await start();
    const blocked = [
      await node.watch({ ...everything, prevKv: true }),
      await node.watch({ ...stuck, startRevision: 100n }),
    ];
    // The timeouts of many groups must not add up.
    for (let at = 0; at < 20; at++) await node.watch({ ...stuck, rangeEnd: text(`stuck${at}`), prevKv: true });
    const recent = await node.watch({ key: text("other"), startRevision: 270n });
    const others = [await node.watch(everything), await node.watch({ key: text("other"), prevKv: true })];
    const revisions = async (watch: (typeof others)[number], count: number): Promise<number[]> => {
      const seen: number[] = [];
      while (seen.length < count) seen.push(...(await watch.next()).events.map(({ kv }) => Number(kv?.modRevision)));
      return seen;
    };
    const tookMs = await node.time(async () => {
      await put(node.client, "stuck", "new");
      await put(node.client, "other", "new");
      expect(await revisions(others[0], 2)).toEqual([302, 303]);
      expect(await revisions(others[1], 1)).toEqual([303]);
      expect(await revisions(recent, 2)).toEqual([282, 303]);
    });
    expect(tookMs).toBeLessThan(1_000);
    const lateMs = await node.time(async () => {
      expect(await revisions(blocked[0], 2)).toEqual([302, 303]);
      expect(await revisions(blocked[1], 2)).toEqual([102, 302]);
    });
    expect(lateMs).toBeGreaterThan(hangMs / 2);
  });
});

test("a cold list reads its pages in parallel", async () => {
  const node = await TestMember.start(1 << 20);
  for (let batch = 0; batch < 30; batch++) {
    const keys = Array.from({ length: 100 }, (_, at) => text(`k${((batch * 100 + at) * 7_919) % 3_000}`));
    await node.call(methods.txn, {
      success: keys.map((key) => ({ requestPut: { key, value: Buffer.alloc(1_500) } })),
    });
  }
  await node.served.scheduler.runFor(500);
  node.delayReads(() => 10);
  const tookMs = await node.time(() => call(node.client, methods.range, everything));
  expect(tookMs).toBeLessThan(node.reads);
});

function expectPreviousValuesFromDisk(events: readonly ReceivedEvent[], readMs: number): void {
  expect(events.filter(({ previousBytes }) => previousBytes !== 5_100)).toEqual([]);
  expect(events.filter(({ delayMs }) => delayMs >= readMs).length, "events that waited for a read").toBeGreaterThan(5);
}

test.each([8, 40, 90])("misses of %i ms for a prev_kv watcher do not delay other watchers", async (readMs) => {
  const node = await TestMember.start(64 << 10);
  const { scheduler, platform } = node.served;
  const count = 100;
  for (let at = 0; at < count; at++) await node.served.run(put(node.client, `pod${at}`, "old".repeat(1_700)));
  await scheduler.runFor(500);
  node.delayReads((bytes) => (bytes.includes("old") ? readMs : 0));
  const pods = { key: text("pod"), rangeEnd: text("poe") };
  const slow = await node.watch({ ...pods, prevKv: true });
  const receiving = node.receive(slow, count);
  const others = [await node.watch(pods), await node.watch({ key: text("lease"), prevKv: true })];
  for (let at = 0; at < count; at++) {
    await node.served.run(Promise.all([node.putTime(`pod${(at * 37) % count}`), put(node.client, "lease", "v")]));
    slow.send({ progressRequest: {} });
    // The watcher lags only because of the disk, so a compaction must not cancel it.
    if (at % 10 === 0) await node.call(methods.compact, { revision: BigInt(node.served.member.store.currentRevision) });
    const startMs = platform.clock.monotonic();
    await node.served.run(Promise.all(others.map((watch) => watch.next())));
    expect(platform.clock.monotonic() - startMs).toBeLessThan(7);
    // Without pauses, all writes would overlap the first miss.
    if (at % 10 === 9) await scheduler.runFor(readMs);
  }
  expect(node.reads).toBeGreaterThan(5);
  expectPreviousValuesFromDisk(await node.served.run(receiving), readMs);
});

test("a compaction cancels none of many watchers that wait for their previous values", async () => {
  const node = await TestMember.start(64 << 10);
  const { scheduler, member } = node.served;
  const [count, rounds] = [20, 10];
  const keyOf = (at: number): string => `${at % count}/${at}`;
  for (let at = 0; at < count * rounds; at++) await node.served.run(put(node.client, keyOf(at), "old".repeat(1_700)));
  await scheduler.runFor(500);
  node.delayReads((bytes) => (bytes.includes("old") ? 150 : 0));
  const watches = [];
  for (let at = 0; at < count; at++)
    watches.push(await node.watch({ key: text(`${at}/`), rangeEnd: text(`${at}0`), prevKv: true }));
  const receiving = Promise.all(watches.map((watch) => node.receive(watch, rounds)));
  for (let at = 0; at < count * rounds; at++) {
    await node.served.run(node.putTime(keyOf((at * 37) % (count * rounds))));
    await node.call(methods.compact, { revision: BigInt(member.store.currentRevision) });
    await scheduler.runFor(6);
  }
  expectPreviousValuesFromDisk((await node.served.run(receiving)).flat(), 150);
  await scheduler.runUntil(() => member.store.pendingCompactions === 0);
});
