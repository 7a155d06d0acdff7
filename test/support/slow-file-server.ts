/**
 * A process that mounts a FUSE file system of one file over the file named by its argument, and delays reads or limits the
 * bandwidth on request. Unlike a delayed system call, this also slows page faults and writeback.
 *
 * The structures are those of `linux/fuse.h`, protocol 7.31.
 */
import { execFileSync } from "node:child_process";
import { fstatSync, ftruncateSync, openSync, read, readSync, writeSync } from "node:fs";
import { constants } from "node:os";
import { setTimeout as sleep } from "node:timers/promises";
import { promisify } from "node:util";
import type { SlowFileSettings } from "./slow-file.ts";

const opcodes = { getattr: 3, setattr: 4, open: 14, read: 15, write: 16, release: 18, fsync: 20, flush: 25, init: 26 };
/** FORGET, INTERRUPT and BATCH_FORGET. */
const withoutResponse = new Set([2, 36, 42]);
const requestHeaderBytes = 40;
const writeBytesMax = 128 * 1024;
/** After a longer wait for the CPU, making up for it would be a burst. */
const oversleptMsMax = 5;
const flags = { asyncRead: 1, bigWrites: 1 << 5, keepCache: 2, setsSize: 1 << 3 };

const path = process.argv[2];
const file = openSync(path, "r+");
const device = openSync("/dev/fuse", "r+");
const settings = { readMs: 0, nextReadMs: 0, dropsCache: false, bytesPerSecond: 0 };
const neverNotified = new Int32Array(new SharedArrayBuffer(4));
/** How much longer than necessary the last transfer waited. */
let oversleptMs = 0;

/** Little-endian 32-bit words. */
function words(count: number, values: Readonly<Record<number, number>>): Buffer {
  const bytes = Buffer.alloc(4 * count);
  for (const [index, value] of Object.entries(values)) bytes.writeInt32LE(value, 4 * Number(index));
  return bytes;
}

/** Blocks, because transfers share the bandwidth and a timer has a resolution of 1 ms. */
function transfer(bytes: number): void {
  if (settings.bytesPerSecond === 0) return;
  const dueMs = performance.now() + (1000 * bytes) / settings.bytesPerSecond - oversleptMs;
  Atomics.wait(neverNotified, 0, 0, dueMs - performance.now());
  oversleptMs = Math.min(performance.now() - dueMs, oversleptMsMax);
}

/** `fuse_attr_out`, valid for an hour. */
function attributes(): Buffer {
  const { size, mode } = fstatSync(file);
  const bytes = words(26, { 0: 3600, 4: 1, 19: mode, 20: 1 });
  bytes.writeBigUInt64LE(BigInt(size), 24);
  return bytes;
}

/** @returns undefined for an operation that is not implemented. */
async function serve(opcode: number, body: Buffer): Promise<Buffer | undefined> {
  const position = (): number => Number(body.readBigUInt64LE(8));
  switch (opcode) {
    case opcodes.init:
      // 256 concurrent reads, and the kernel's own limit for read-ahead.
      return words(16, {
        0: 7,
        1: 31,
        2: body.readInt32LE(8),
        3: flags.asyncRead | flags.bigWrites,
        4: 0x100_0100,
        5: writeBytesMax,
      });
    case opcodes.setattr:
      if ((body.readUInt32LE(0) & flags.setsSize) !== 0) ftruncateSync(file, Number(body.readBigUInt64LE(16)));
      return attributes();
    case opcodes.getattr:
      return attributes();
    case opcodes.open:
      return words(4, { 2: settings.dropsCache ? 0 : flags.keepCache });
    case opcodes.read: {
      const delayMs = settings.nextReadMs || settings.readMs;
      if (settings.nextReadMs > 0) process.send?.("hung");
      settings.nextReadMs = 0;
      if (delayMs > 0) await sleep(delayMs);
      const bytes = Buffer.allocUnsafe(body.readUInt32LE(16));
      transfer(bytes.length);
      return bytes.subarray(0, readSync(file, bytes, 0, bytes.length, position()));
    }
    case opcodes.write:
      transfer(body.readUInt32LE(16));
      return words(2, { 0: writeSync(file, body, 40, body.readUInt32LE(16), position()) });
    case opcodes.fsync:
    case opcodes.flush:
    case opcodes.release:
      return Buffer.alloc(0);
    default:
      return undefined;
  }
}

async function respond(request: Buffer): Promise<void> {
  const opcode = request.readUInt32LE(4);
  if (withoutResponse.has(opcode)) return;
  const body = await serve(opcode, request.subarray(requestHeaderBytes));
  const header = words(2, { 0: 16 + (body?.length ?? 0), 1: body === undefined ? -constants.errno.ENOSYS : 0 });
  writeSync(device, Buffer.concat([header, request.subarray(8, 16), body ?? Buffer.alloc(0)]));
}

const options = "fd=3,rootmode=100000,user_id=0,group_id=0";
execFileSync("mount", ["--internal-only", "--no-canonicalize", "-t", "fuse", "-o", options, "slow-file", path], {
  stdio: ["ignore", "ignore", "inherit", device],
});
process.on("message", (changes: SlowFileSettings) => {
  Object.assign(settings, changes);
  process.send?.("done");
});
// A normal exit would wait for the thread that reads the device.
process.on("disconnect", () => process.kill(process.pid, "SIGKILL"));
process.send?.("done");
for (const buffer = Buffer.alloc(2 * writeBytesMax); ;) {
  const { bytesRead } = await promisify(read)(device, buffer, 0, buffer.length, null);
  // The kernel rejects the response to a request whose process has been killed.
  respond(Buffer.from(buffer.subarray(0, bytesRead))).catch(() => undefined);
}
