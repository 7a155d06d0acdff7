/** Streams a member's database snapshot into a file. */
import { messageOf } from "../../base/errors.ts";
import { ClientError } from "../client-error.ts";
import type { Client, MessageStream } from "./client.ts";
import { methods } from "../methods.ts";
import type { Clock } from "../../platform/clock.ts";
import type { DiskFile } from "../../platform/disk.ts";
import type { Logger } from "../../platform/logger.ts";
import { Writeback } from "../../platform/writeback.ts";
import { statusText } from "../../wire/errors.ts";
import type { SnapshotResponse } from "../../wire/gen/etcdserverpb/rpc.ts";
import { digestSize, hasDigest } from "../../wire/snapshot-digest.ts";
import { StallDetector, stallSecondsMax } from "./stall-detector.ts";

/** A blob has 32 KiB, and handing a write to the thread pool costs more than writing that much. */
const writeBytes = 512 << 10;

export interface Download {
  readonly endpoint: string;
  readonly log: Logger;
  /** Receives the lines that clientv3 logs. */
  readonly clientLog: Logger;
  readonly options: { timeoutMs?: number; signal?: AbortSignal };
  /** Called at most once per percent of the download, and at the end. */
  readonly onProgress?: (progress: Progress) => void;
}

/** In bytes. */
export interface Progress {
  readonly done: number;
  readonly total: number;
}

/**
 * Writes the stream to `file` and verifies the trailing digest. The caller does the final fsync.
 *
 * @returns the size including the digest, and the storage version reported by the server (empty before 3.6).
 * @throws {ClientError} or {Error} if the stream fails or the digest does not match.
 */
export async function downloadSnapshot(
  client: Client,
  file: DiskFile,
  download: Download,
): Promise<{ size: number; version: string }> {
  const { endpoint, log, clientLog, options, onProgress } = download;
  const stream = await openStream(client, options, clientLog);
  await stream.send({});
  stream.halfClose();
  clientLog.info("opened snapshot stream; downloading");
  const { createHash } = await import("node:crypto");
  const hash = createHash("sha256");
  let tail: Uint8Array = new Uint8Array(0);
  let size = 0;
  let version: string | undefined;
  let reportedSize = 0;
  for await (const response of writeBlobs(readResponses(stream, client.channel.clock, download), file)) {
    if (version === undefined) {
      version = response.version;
      log.info("fetching snapshot", { endpoint });
    }
    size += response.blob.length;
    const total = size + Number(response.remainingBytes);
    if (onProgress !== undefined && size < total && size - reportedSize >= total / 100) {
      reportedSize = size;
      onProgress({ done: size, total });
    }
    // The last 32 bytes are the digest itself, so they are held back from the hash until more data arrives.
    const isShort = response.blob.length < digestSize;
    if (!isShort) hash.update(tail);
    const bytes = isShort ? Buffer.concat([tail, response.blob]) : response.blob;
    const hashed = Math.max(0, bytes.length - digestSize);
    hash.update(bytes.subarray(0, hashed));
    tail = bytes.subarray(hashed);
  }
  onProgress?.({ done: size, total: size });
  clientLog.info("completed snapshot read; closing");
  if (!hasDigest(size)) throw new Error(`sha256 checksum not found [bytes: ${size}]`);
  const digest = hash.digest();
  if (!digest.equals(tail)) {
    throw new Error(`expected sha256 [${[...tail].join(" ")}], got [${[...digest].join(" ")}]`);
  }
  return { size, version: version ?? "" };
}

/** Passes the responses on, and writes their blobs in batches. No call on `file` is in flight when it ends. */
async function* writeBlobs(
  responses: AsyncIterable<SnapshotResponse>,
  file: DiskFile,
): AsyncIterableIterator<SnapshotResponse> {
  const writeback = new Writeback();
  const blobs: Uint8Array[] = [];
  let written = 0;
  let received = 0;
  try {
    for await (const response of responses) {
      blobs.push(response.blob);
      received += response.blob.length;
      // The first write shows at once whether the file can be written.
      if (written === 0 || received - written >= writeBytes) {
        await file.writeMany(blobs.splice(0), written);
        writeback.wrote(file, received - written);
        written = received;
      }
      yield response;
    }
    if (received > written) await file.writeMany(blobs, written);
  } finally {
    await writeback.finish();
  }
}

async function openStream(client: Client, options: Download["options"], log: Logger) {
  try {
    return await client.open(methods.snapshot, options);
  } catch (error) {
    log.error("streamer failed to create ClientStream", { error: statusOf(error) });
    throw error;
  }
}

/** Like clientv3, reports the full status with its code if the stream fails before the first response. */
async function* readResponses<Response>(
  stream: MessageStream<never, Response>,
  clock: Clock,
  { endpoint, log, clientLog }: Download,
): AsyncIterableIterator<Response> {
  let isFirst = true;
  let isTimedOut = false;
  const stallDetector = new StallDetector(clock, {
    stalled: (seconds) => log.warn("snapshot download is stalled", { endpoint, for: `${seconds}s` }),
    timedOut() {
      isTimedOut = true;
      stream.cancel();
    },
  });
  try {
    for await (const response of stream) {
      isFirst = false;
      stallDetector.recordProgress();
      yield response;
    }
  } catch (error) {
    clientLog.warn("failed to receive from snapshot stream; closing", { error: statusOf(error) });
    if (isTimedOut) throw new Error(`the snapshot has stalled for ${stallSecondsMax}s`, { cause: error });
    throw isFirst ? new Error(statusOf(error), { cause: error }) : error;
  } finally {
    stallDetector.stop();
  }
}

function statusOf(error: unknown): string {
  const isStatus = error instanceof ClientError && error.connectionCauses.length === 0;
  return isStatus ? statusText(error.code, error.description) : messageOf(error);
}
