import { expect, test } from "vitest";
import { SeededRandom } from "../../platform/virtual/index.ts";
import { ResponsePacer } from "./response-pacer.ts";

const timeoutMs = 7_000;

/** A member whose WAL completes a write only when the test says so. */
class PacedMember {
  readonly delaysMs: number[] = [];
  readonly #backlog = { unsavedBytes: 0, savedBytes: 0 };
  readonly #pacer = new ResponsePacer({
    ahead: { isDurable: (index) => index <= this.#durableIndex },
    backlog: this.#backlog,
    timeoutMs,
  });
  #durableIndex = 0;
  #index = 0;
  #nowMs = 0;

  write(bytes: number): Promise<unknown> | undefined {
    this.#backlog.unsavedBytes += bytes;
    return this.#pacer.delay(++this.#index, bytes);
  }

  /** @returns the bytes that are acknowledged early, up to the first write that is delayed. */
  burst(bytes = 1_000): number {
    let total = 0;
    while (this.write(bytes) === undefined) total += bytes;
    return total;
  }

  pass(ms: number): void {
    this.#pacer.beginCycle((this.#nowMs += ms));
    this.#pacer.tick(this.#nowMs);
  }

  completeWrite(afterMs: number): void {
    this.#backlog.savedBytes += this.#backlog.unsavedBytes;
    this.#backlog.unsavedBytes = 0;
    this.#durableIndex = this.#index;
    this.pass(afterMs);
  }

  /** Makes writes of 5 kB for the duration of one WAL write, which stores the earlier ones. Notes their delays. */
  async writeDuringFsync(ms: number, bytesPerMs: number): Promise<void> {
    const [bytes, index] = [this.#backlog.unsavedBytes, this.#index];
    for (let leftMs = ms; leftMs > 0; leftMs -= 5_000 / bytesPerMs) {
      this.pass(Math.min(leftMs, 5_000 / bytesPerMs));
      const sinceMs = this.#nowMs;
      void this.write(5_000)?.then(() => this.delaysMs.push(this.#nowMs - sinceMs));
      await Promise.resolve();
    }
    this.#backlog.savedBytes += bytes;
    this.#backlog.unsavedBytes -= bytes;
    this.#durableIndex = index;
    this.pass(0);
    await Promise.resolve();
  }

  async msUntil(delay: Promise<unknown> | undefined): Promise<number> {
    const startedMs = this.#nowMs;
    while (!(await Promise.race([delay?.then(() => true) ?? true, Promise.resolve().then(() => false)])))
      this.pass(100);
    return this.#nowMs - startedMs;
  }

  stop(): void {
    this.#pacer.releaseAll();
  }
}

test("large writes that use up the credit leave some for a small one", () => {
  const member = new PacedMember();
  expect(member.burst(8_192 - 64)).toBeLessThan(512 << 10);
  expect(member.write(500)).toBeUndefined();
});

test("a slow WAL write lowers the burst, until the disk has been fast for a while", () => {
  const member = new PacedMember();
  expect(member.burst()).toBeGreaterThan(450_000);
  member.completeWrite(2_000);
  expect(member.burst()).toBeLessThan(128 << 10);
  member.completeWrite(400);
  member.pass(30_000);
  void member.write(100);
  member.completeWrite(10);
  member.pass(1_000);
  expect(member.burst()).toBeGreaterThan(450_000);
});

const seeds = Array.from({ length: 50 }, (_, seed) => seed);

test.each(seeds)("slow flushes delay no response, seed %d", async (seed) => {
  const random = new SeededRandom(seed);
  const member = new PacedMember();
  const [flushMs, bytesPerMs] = [1_000 + random.below(1_001), 50 + random.below(250)];
  for (let write = 0; write < 5; write++) await member.writeDuringFsync(10 + random.below(200), bytesPerMs);
  for (let write = 0; write < 20; write++) await member.writeDuringFsync((1 + random.below(4)) * flushMs, bytesPerMs);
  member.stop();
  await Promise.resolve();
  expect(member.delaysMs).toEqual([]);
});

test("fsyncs of any durations below 7 s delay a write of 5 kB by at most 160 ms and a tick", async () => {
  const delaysMs = [];
  for (const seed of seeds) {
    const random = new SeededRandom(seed);
    const member = new PacedMember();
    const [fsyncMsMax, bytesPerMs] = [500 + random.below(6_500), 50 + random.below(1_500)];
    void member.write(5_000);
    for (let write = 0; write < 20; write++) await member.writeDuringFsync(1 + random.below(fsyncMsMax), bytesPerMs);
    expect(Math.max(0, ...member.delaysMs), `seed ${seed}`).toBeLessThanOrEqual(160 + 5_000 / bytesPerMs);
    delaysMs.push(...member.delaysMs);
  }
  expect(delaysMs.length, "the writes without credit").toBeGreaterThan(1_000);
});

test("a small write waits for seconds only after a WAL write has taken 7 s longer than the latency", async () => {
  const member = new PacedMember();
  const delayAfter = (walWriteMs: number): Promise<number> => {
    member.completeWrite(0);
    void member.write(1e6);
    member.completeWrite(walWriteMs);
    member.burst(5_000);
    return member.msUntil(member.write(5_000));
  };
  expect(await delayAfter(6_900)).toBe(200);
  expect(await delayAfter(7_000)).toBeGreaterThan(2_000);
  for (let write = 0; write < 3; write++) await delayAfter(6_900);
  expect(await delayAfter(6_900)).toBe(200);
});

test("on a slow disk, a small WAL write that waits for a database commit does not end the pacing", () => {
  const member = new PacedMember();
  for (let round = 0; round < 10; round++) {
    void member.write(1_000);
    member.completeWrite(round === 0 ? 10 : 4_000);
    void member.write(500_000);
    member.completeWrite(2_000);
  }
  member.pass(1_000);
  expect(member.burst()).toBeLessThan(128 << 10);
});

test("a delay grows with the bytes that wait, and ends at the request timeout", async () => {
  const member = new PacedMember();
  const delays = Array.from({ length: 20 }, () => member.write(990_000));
  expect(await member.msUntil(delays[0])).toBe(2_500);
  expect(await member.msUntil(delays[1])).toBe(500);
  expect(await member.msUntil(delays[19])).toBe(timeoutMs - 3_000);
});

test("a shutdown ends every delay", async () => {
  const member = new PacedMember();
  const delay = member.write(1e6);
  member.stop();
  expect(await member.msUntil(delay)).toBe(0);
});
