/**
 * Read-only access to the WAL of a member in another process. One reader follows the end for the replica, and one serves
 * the uploader. A restore may replace the files at any time and keep their names, so a read counts only if the last record
 * that was followed is still there afterwards.
 */
import { messageOf } from "../../base/errors.ts";
import type { Disk } from "../../platform/disk.ts";
import { CommittedReader, type LogPosition, type RecordMark } from "../../storage/wal/committed-reader.ts";
import { readMetadata } from "../../storage/wal/wal-reader.ts";
import { Metadata } from "../../wire/gen/etcdserverpb/etcdserver.ts";
import type { Entry } from "../../wire/raft/types.ts";
import { fingerprintOf } from "../repository/segment.ts";
import type { MemberIdentity } from "./member-endpoint.ts";

/** A request in the log. It occurs in only one history. */
export interface RequestPosition extends LogPosition {
  readonly fingerprint: string;
}

export function positionOf(request: Entry): RequestPosition {
  return { index: request.index, term: request.term, fingerprint: fingerprintOf(request) };
}

/** The member that writes a WAL. @throws {Error} with advice for the operator. */
export function ownerOfWal(disk: Disk, directory: string): MemberIdentity {
  try {
    const { NodeID, ClusterID } = Metadata.decode(readMetadata(disk, directory));
    return { memberId: NodeID, clusterId: ClusterID };
  } catch (cause) {
    const advice = "give the member's --data-dir and --wal-dir, and run as a user that may read them";
    throw new Error(`cannot read a WAL in ${directory} (${messageOf(cause)}): ${advice}`, { cause });
  }
}

export class MemberWal {
  readonly directory: string;
  readonly #tail: CommittedReader;
  readonly #reader: CommittedReader;
  #followed: RecordMark | undefined;

  constructor(disk: Disk, directory: string) {
    this.directory = directory;
    this.#tail = new CommittedReader(disk, directory);
    this.#reader = new CommittedReader(disk, directory);
  }

  /** See {@link CommittedReader.follow}. @throws {Error} if the files have changed; {@link resume} then decides. */
  async follow(from: number, bytesMax: number, committed?: LogPosition): Promise<Entry[] | undefined> {
    const entries = await this.#tail.follow(from, bytesMax, committed);
    await this.requireUnchanged();
    this.#followed = this.#tail.lastRecord ?? this.#followed;
    return entries;
  }

  /** Reads entries that {@link follow} has passed. One call at a time. @throws {Error} if the files have changed. */
  async read(from: number, bytesMax: number, committed: LogPosition): Promise<Entry[] | undefined> {
    const entries = await this.#reader.follow(from, bytesMax, committed);
    await this.requireUnchanged();
    return entries;
  }

  /** Reads the files again, and accepts them if they hold `request`. */
  async resume(request: RequestPosition): Promise<boolean> {
    this.#tail.reset();
    const entry = (await this.#tail.follow(request.index, 1, request))?.at(0);
    if (entry === undefined || fingerprintOf(entry) !== request.fingerprint) return false;
    this.#followed = this.#tail.lastRecord;
    return true;
  }

  /** @throws {Error} if the files no longer hold the last record that was followed. */
  async requireUnchanged(): Promise<void> {
    if (this.#followed === undefined || (await this.#tail.hasRecord(this.#followed))) return;
    throw new Error(`the WAL in ${this.directory} was replaced or purged`);
  }
}
