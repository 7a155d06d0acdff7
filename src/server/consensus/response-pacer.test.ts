import { expect, test } from "vitest";
import { SeededRandom } from "../../platform/virtual/index.ts";
import { ResponsePacer } from "./response-pacer.ts";

const timeoutMs = 7_000;

/** A member whose WAL completes a write only when the test says so. */
class PacedMember {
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

  /** An entry that a peer has proposed. */
  append(bytes: number): void {
    this.#backlog.unsavedBytes += bytes;
    this.#index++;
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

  /** Makes writes of 5 kB for the duration of one WAL write, which stores the earlier ones. @returns how many are delayed. */
  writeDuringFsync(ms: number, bytesPerMs: number): number {
    const [bytes, index] = [this.#backlog.unsavedBytes, this.#index];
    let delayed = 0;
    for (let leftMs = ms; leftMs > 0; leftMs -= 5_000 / bytesPerMs) {
      this.pass(Math.min(leftMs, 5_000 / bytesPerMs));
      if (this.write(5_000) !== undefined) delayed++;
    }
    this.#backlog.savedBytes += bytes;
    this.#backlog.unsavedBytes -= bytes;
    this.#durableIndex = index;
    this.pass(0);
    return delayed;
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

test.each(Array.from({ length: 50 }, (_, seed) => seed))("slow flushes delay no response, seed %d", (seed) => {
  const random = new SeededRandom(seed);
  const member = new PacedMember();
  const [flushMs, bytesPerMs] = [1_000 + random.below(1_001), 50 + random.below(250)];
  for (let write = 0; write < 5; write++) member.writeDuringFsync(10 + random.below(200), bytesPerMs);
  const durations = Array.from({ length: 20 }, () => (1 + random.below(4)) * flushMs);
  expect(durations.filter((ms) => member.writeDuringFsync(ms, bytesPerMs) > 0)).toEqual([]);
});

/** @returns the burst that remains after a hang of 10 s, in which each write follows `peerWrites` entries of the peers. */
function burstAmongPeers(bytes: number, peerWrites: number, peerBytes: number, totalBytesPerMs: number): number {
  const member = new PacedMember();
  const intervalMs = (bytes + peerWrites * peerBytes) / totalBytesPerMs;
  for (let ms = 0; ms < 10_000; ms += intervalMs) {
    for (let write = 0; write < peerWrites; write++) member.append(peerBytes);
    void member.write(bytes);
    member.pass(intervalMs);
  }
  return member.burst();
}

test.each(Array.from({ length: 50 }, (_, seed) => seed))("the peers' writes count by their size, seed %d", (seed) => {
  const random = new SeededRandom(seed);
  const [bytes, peerWrites] = [2_000 + random.below(40_000), 1 + random.below(4)];
  const peerBytes = 1 + random.below(bytes >> random.below(8));
  expect(burstAmongPeers(bytes, peerWrites, peerBytes, 1_900)).toBeGreaterThan(450_000);
  expect(burstAmongPeers(bytes, peerWrites, peerBytes, 2_100)).toBeLessThan(250_000);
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
