/** npm run bench:limits: the rate of sequential appends with fdatasync, to compare with a member measured at about the same time. */
import { fdatasync, openSync, closeSync, write } from "node:fs";
import { join } from "node:path";
import { Latencies } from "./latencies.ts";
import type { OptionsOf } from "./scenarios.ts";

/** Sequential writes, each followed by fdatasync, as the WAL does for a single client. */
async function measureFsyncs(options: OptionsOf<"limits">, bytes: number): Promise<void> {
  const file = openSync(join(options.work, "log"), "w");
  const data = Buffer.alloc(bytes, 1);
  const latencies = new Latencies();
  // Preallocate the file like a WAL segment, so that fdatasync has no metadata to flush.
  const positions = 1024;
  for (let at = 0; at < positions; at++) await writeAt(file, data, at * bytes);
  await dataSync(file);
  const deadline = performance.now() + options.seconds * 1000;
  for (let count = 0; performance.now() < deadline; count++) {
    const started = performance.now();
    await writeAt(file, data, (count % positions) * bytes);
    await dataSync(file);
    latencies.record(performance.now() - started);
  }
  closeSync(file);
  const rate = latencies.count / options.seconds;
  const [median, p99] = [0.5, 0.99].map((share) => latencies.percentile(share).toFixed(2));
  console.log(`write of ${bytes} bytes and fdatasync: ${rate.toFixed(0)}/s, median ${median} ms, p99 ${p99} ms`);
}

function writeAt(file: number, data: Buffer, position: number): Promise<void> {
  return new Promise((resolve, reject) =>
    write(file, data, 0, data.length, position, (error) => (error === null ? resolve() : reject(error))),
  );
}

function dataSync(file: number): Promise<void> {
  return new Promise((resolve, reject) => fdatasync(file, (error) => (error === null ? resolve() : reject(error))));
}

export async function limits(options: OptionsOf<"limits">): Promise<void> {
  for (const bytes of [512, 4096, 65_536]) await measureFsyncs(options, bytes);
}
