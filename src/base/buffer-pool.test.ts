import { expect, test } from "vitest";
import { BufferPool } from "./buffer-pool.ts";

test.each([100_000, (1 << 20) + 1, 5_000_000])(
  "buffers of %i bytes are reused beyond the limit until they are collected",
  (size) => {
    const pool = new BufferPool();
    pool.idleBytesMax = 0;
    const bytes = pool.take(size);
    expect(bytes.length).toBeGreaterThanOrEqual(size);
    expect(bytes.length).toBeLessThanOrEqual(size * 1.25);
    pool.release(bytes);
    expect([pool.take(size) === bytes, pool.take(size) === bytes]).toEqual([true, false]);
  },
);

test("only a buffer beyond the limit is given away, and only once", () => {
  const pool = new BufferPool();
  const [kept, surplus] = [pool.take(3_000_000), pool.take(3_000_000)];
  pool.release(kept);
  pool.release(surplus);
  const taken = pool.takeSurplus(2_999_000);
  expect([taken?.buffer === surplus.buffer, taken?.length]).toEqual([true, 2_999_000]);
  expect([pool.takeSurplus(2_999_000), pool.take(3_000_000) === kept]).toEqual([undefined, true]);
});

test("verification rejects a second release", () => {
  const pool = new BufferPool();
  const bytes = pool.take(1);
  pool.release(bytes);
  expect(() => pool.release(bytes)).toThrow("whole and once");
});
