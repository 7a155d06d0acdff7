/** The database of one member, streamed into a file. */
import { messageOf } from "../../base/errors.ts";
import { ClientError } from "../client-error.ts";
import type { Client, MessageStream } from "./client.ts";
import { methods } from "../methods.ts";
import type { Clock } from "../../platform/clock.ts";
import type { DiskFile } from "../../platform/disk.ts";
import type { Logger } from "../../platform/logger.ts";
import { statusText } from "../../wire/errors.ts";
import { StallDetector, stallSecondsMax } from "./stall-detector.ts";

/** The stream ends with the SHA-256 of all before it; the database's part is a multiple of 512 bytes. */
const digestBytes = 32;
const blockBytes = 512;

export interface Download {
  readonly endpoint: string;
  readonly log: Logger;
  /** What the client library logs. */
  readonly clientLog: Logger;
  readonly options: { timeoutMs?: number };
  /** Called as bytes come, at most once for each percent of them, and at the end. */
  readonly onProgress?: (progress: Progress) => void;
}

/** Bytes of the database. */
export interface Progress {
  readonly done: number;
  readonly total: number;
}

/**
 * Writes the stream to `file` as it comes, and checks the digest at its end; nothing is synced.
 *
 * @returns the size with the digest, and the storage version as the server tells it (empty before 3.6).
 * @throws {ClientError} or {Error} when the stream breaks or the digest is not right.
 */
export async function downloadSnapshot(
  client: Client,
  file: DiskFile,
  download: Download,
): Promise<{ size: number; version: string }> {
  const { endpoint, log, clientLog, options, onProgress } = download;
  const stream = await opened(client, options, clientLog);
  await stream.send({});
  stream.halfClose();
  clientLog.info("opened snapshot stream; downloading");
  const { createHash } = await import("node:crypto");
  const hash = createHash("sha256");
  let tail: Uint8Array = new Uint8Array(0);
  let size = 0;
  let version: string | undefined;
  let shown = 0;
  for await (const response of received(stream, client.channel.clock, download)) {
    if (version === undefined) {
      version = response.version;
      log.info("fetching snapshot", { endpoint });
    }
    await file.write(response.blob, size);
    size += response.blob.length;
    const total = size + Number(response.remainingBytes);
    if (onProgress !== undefined && size < total && size - shown >= total / 100) {
      shown = size;
      onProgress({ done: size, total });
    }
    // The digest covers all but the last bytes, which are known only at the end.
    const isShort = response.blob.length < digestBytes;
    if (!isShort) hash.update(tail);
    const bytes = isShort ? Buffer.concat([tail, response.blob]) : response.blob;
    const hashed = Math.max(0, bytes.length - digestBytes);
    hash.update(bytes.subarray(0, hashed));
    tail = bytes.subarray(hashed);
  }
  onProgress?.({ done: size, total: size });
  clientLog.info("completed snapshot read; closing");
  if (size % blockBytes !== digestBytes) throw new Error(`sha256 checksum not found [bytes: ${size}]`);
  const digest = hash.digest();
  if (!digest.equals(tail)) {
    throw new Error(`expected sha256 [${[...tail].join(" ")}], got [${[...digest].join(" ")}]`);
  }
  return { size, version: version ?? "" };
}

async function opened(client: Client, options: Download["options"], log: Logger) {
  try {
    return await client.open(methods.snapshot, options);
  } catch (error) {
    log.error("streamer failed to create ClientStream", { error: statusOf(error) });
    throw error;
  }
}

/** Go's client shows the status itself, with its code, when the stream ends before the first response. */
async function* received<Response>(
  stream: MessageStream<never, Response>,
  clock: Clock,
  { endpoint, log, clientLog }: Download,
): AsyncIterableIterator<Response> {
  let isFirst = true;
  let isGivenUp = false;
  const standstill = new StallDetector(clock, {
    quiet: (seconds) => log.warn("the snapshot stands still", { endpoint, for: `${seconds}s` }),
    givenUp() {
      isGivenUp = true;
      stream.cancel();
    },
  });
  try {
    for await (const response of stream) {
      isFirst = false;
      standstill.moved();
      yield response;
    }
  } catch (error) {
    clientLog.warn("failed to receive from snapshot stream; closing", { error: statusOf(error) });
    if (isGivenUp) throw new Error(`the snapshot has stalled for ${stallSecondsMax}s`, { cause: error });
    throw isFirst ? new Error(statusOf(error), { cause: error }) : error;
  } finally {
    standstill.stop();
  }
}

function statusOf(error: unknown): string {
  return error instanceof ClientError ? statusText(error.code, error.description) : messageOf(error);
}
