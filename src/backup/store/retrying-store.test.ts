import { expect, test } from "vitest";
import { ManualClock } from "../../../test/support/manual-clock.ts";
import { SeededRandom } from "../../platform/virtual/index.ts";
import { MissingObjectError, type ObjectStore, StoreError } from "./object-store.ts";
import { retryingStore } from "./retrying-store.ts";
import { bytesBody, getBytes } from "./transfer.ts";

const slowDown = new StoreError("SlowDown", true);

function wrap(methods: Partial<ObjectStore>) {
  const clock = new ManualClock();
  const retriesMs: number[] = [];
  const inner = { url: "s3://b", close: () => undefined, ...methods } as ObjectStore;
  const onRetry = (): void => void retriesMs.push(clock.monotonic());
  const store = retryingStore(inner, { clock, random: new SeededRandom(1), onRetry });
  async function run<Result>(work: Promise<Result>): Promise<{ outcome: unknown; atMs: number }> {
    const ended = work.catch((error: unknown) => error).then((outcome) => ({ outcome, atMs: clock.monotonic() }));
    await clock.advanceAsync(3_600_000);
    return ended;
  }
  return { clock, store, retriesMs, run };
}

test.each([
  [slowDown, 300_000, "unavailable for 300 s; repeat the command"],
  [new StoreError("ECONNREFUSED", true, false), 10_000, "or its endpoint is wrong"],
  [new StoreError("AccessDenied", false), 0, "AccessDenied"],
  [new MissingObjectError("s3://b", "a"), 0, "is missing"],
])("%s ends after %d ms", async (thrown, atMs, message) => {
  const { store, run, retriesMs } = wrap({
    put: (_key, _body, _signal, retry) => retry!(() => Promise.reject(thrown)),
  });
  expect(await run(store.put("a", bytesBody(new Uint8Array())))).toMatchObject({
    outcome: { message: expect.stringContaining(message) },
    atMs,
  });
  expect(retriesMs.length).toBeLessThan(60);
});

test("the wait for a silent store counts toward its ten seconds", async () => {
  const { store, clock, run } = wrap({
    children: () =>
      new Promise((_, reject) => clock.setTimer(() => reject(new StoreError("timeout", true, false)), 10_000)),
  });
  expect(await run(store.children(""))).toMatchObject({ outcome: expect.any(StoreError), atMs: 10_000 });
});

test("a store that has responded may be unreachable for minutes", async () => {
  const { store, clock, run } = wrap({
    remove: () => Promise.resolve(),
    children: async () => (clock.monotonic() < 200_000 ? Promise.reject(new StoreError("down", true, false)) : ["a"]),
  });
  await store.remove("a");
  expect(await run(store.children(""))).toMatchObject({ outcome: ["a"] });
});

test("downloads and listings resume, and progress extends the limit", async () => {
  const chunks = Array.from({ length: 5 }, (_, at) => Buffer.alloc(70_000, at));
  const keys = ["a", "b", "c", "d", "e"];
  /** One more item becomes available every four minutes. */
  const checkAvailable = (at: number): void => {
    if (at > clock.monotonic() / 240_000) throw slowDown;
  };
  const { store, clock, run } = wrap({
    async *get() {
      for (const [at, chunk] of chunks.entries()) yield (checkAvailable(at), chunk);
    },
    async *list(_folder, { after = "" } = {}) {
      for (const [at, key] of keys.entries()) if (key > after) yield (checkAvailable(at), { key, size: 0 });
    },
  });
  const list = async (): Promise<string[]> => {
    const listed: string[] = [];
    for await (const { key } of store.list("")) listed.push(key);
    return listed;
  };
  const isIntact = getBytes(store, "a", Infinity).then((bytes) => bytes.equals(Buffer.concat(chunks)));
  expect((await run(Promise.all([isIntact, list()]))).outcome).toEqual([true, keys]);
});

test("a document that is overwritten between two attempts is read as one version", async () => {
  let attempts = 0;
  const { store, run } = wrap({
    async *get() {
      yield Buffer.from(++attempts === 1 ? "ol" : "newer");
      if (attempts === 1) throw slowDown;
    },
  });
  expect(String((await run(getBytes(store, "a", 10))).outcome)).toBe("newer");
});

test("closing or aborting ends the pending retries and leaves no timer", async () => {
  const { store, clock } = wrap({ remove: () => Promise.reject(slowDown) });
  const controller = new AbortController();
  const [aborted, closed] = [store.remove("a", controller.signal), store.remove("b")];
  await clock.advanceAsync(5_000);
  controller.abort();
  await expect(aborted).rejects.toBe(slowDown);
  store.close();
  await expect(closed).rejects.toBe(slowDown);
  expect(clock.pendingTimers).toBe(0);
});
