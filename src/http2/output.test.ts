import { expect, test } from "vitest";
import type { Connection } from "../platform/network.ts";
import { BufferPool, FlushQueue, Output, outputBufferSize } from "./output.ts";

/** A socket whose buffer is never full: the kernel accepts every write immediately. */
class EagerSocket {
  waitingBytes = 0;
  readonly written: Buffer[] = [];

  write(bytes: Uint8Array): boolean {
    this.written.push(Buffer.from(bytes));
    return true;
  }

  cork(): void {
    // Nothing is buffered.
  }

  uncork(): void {
    // Nothing is buffered.
  }
}

test("megabytes written in one iteration reach a socket that never blocks, in order", async () => {
  const socket = new EagerSocket();
  const output = new Output(socket as unknown as Connection, new BufferPool(), new FlushQueue());
  const size = 16_384;
  const count = 300;
  expect(size * count).toBeGreaterThan(64 * outputBufferSize);
  for (let index = 0; index < count; index++) {
    output.reserve(size);
    output.bytes.set(new Uint8Array(size).fill(index), output.position);
    output.position += size;
  }
  await Promise.resolve();
  const all = Buffer.concat(socket.written);
  expect(all.length).toBe(size * count);
  for (let index = 0; index < count; index++) expect(all[index * size]).toBe(index & 0xff);
});

/** A socket that completes writes asynchronously, as a TLS socket does, and is never full. */
class AsyncSocket extends EagerSocket {
  override write(bytes: Uint8Array): boolean {
    this.waitingBytes += bytes.length;
    return super.write(bytes);
  }
}

class CountingPool extends BufferPool {
  lent = 0;

  override take(size: number): Uint8Array {
    this.lent++;
    return super.take(size);
  }

  override release(buffer: Uint8Array): void {
    this.lent--;
    super.release(buffer);
  }
}

test("buffers return to the pool when a socket completes its writes asynchronously", async () => {
  const socket = new AsyncSocket();
  const pool = new CountingPool();
  const output = new Output(socket as unknown as Connection, pool, new FlushQueue());
  for (let index = 0; index < 1000; index++) {
    output.reserve(10_000);
    output.position += 10_000;
    await Promise.resolve();
    expect(socket.waitingBytes).toBe(10_000);
    socket.waitingBytes = 0;
    output.emptied();
    expect(pool.lent).toBe(0);
  }
});

test("a quiet connection borrows small buffers, and large ones only while it is busy", async () => {
  const sizes: number[] = [];
  class RecordingPool extends BufferPool {
    override take(size: number): Uint8Array {
      const buffer = super.take(size);
      sizes.push(buffer.length);
      return buffer;
    }
  }
  const socket = new EagerSocket();
  const output = new Output(socket as unknown as Connection, new RecordingPool(), new FlushQueue());
  const writeAndFlush = async (size: number, count: number): Promise<number[]> => {
    sizes.length = 0;
    for (let index = 0; index < count; index++) {
      output.reserve(size);
      output.position += size;
    }
    await Promise.resolve();
    return [...sizes];
  };
  expect(await writeAndFlush(100, 1)).toEqual([4096]);
  expect(await writeAndFlush(100, 300)).toEqual([4096, 16_896, outputBufferSize]);
  expect(await writeAndFlush(100, 300)).toEqual([outputBufferSize]);
  expect(await writeAndFlush(100, 1)).toEqual([outputBufferSize]);
  expect(await writeAndFlush(100, 1)).toEqual([4096]);
  expect(await writeAndFlush(10_000, 1)).toEqual([16_896]);
  expect(await writeAndFlush(100, 1)).toEqual([16_896]);
  expect(await writeAndFlush(20_000, 1)).toEqual([outputBufferSize]);
});
