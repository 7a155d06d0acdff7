/** `DiskFile.writeDurably` as two calls, for the virtual disk and for writes that the fsync thread does not take. */
import type { DiskFile, DurableWrite, WriteTimes } from "./disk.ts";

export async function writeThenSync(
  file: DiskFile,
  { source, position, zeros }: DurableWrite,
  nowMs: () => number,
): Promise<WriteTimes> {
  const startedMs = nowMs();
  await file.writeMany(zeros === 0 ? [source] : [source, new Uint8Array(zeros)], position);
  const writtenMs = nowMs();
  await file.datasync();
  return { writeMs: writtenMs - startedMs, syncMs: nowMs() - writtenMs };
}
