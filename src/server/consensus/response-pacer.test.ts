import { expect, test } from "vitest";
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
