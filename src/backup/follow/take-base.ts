/** A followed member as the source of a base (snapshot-pipeline.ts). The replica provides the hash that the copy must have. */
import { formatId } from "../../membership/member.ts";
import type { Platform } from "../../platform/platform.ts";
import { Backend } from "../../storage/backend/backend.ts";
import { readConsistentIndex } from "../../storage/backend/schema.ts";
import type { BackupTool } from "../backup-tool.ts";
import type { BaseJob, SourceMember } from "../continuous/source.ts";
import { digestFile } from "../encrypt.ts";
import { saveSnapshot, type SnapshotCopy, type SnapshotSource } from "../snapshot-pipeline.ts";
import type { TakenBackup } from "../take-backup.ts";
import type { MemberEndpoint, MemberIdentity } from "./member-endpoint.ts";
import type { ReplicaCheck } from "./replica-check.ts";
import type { Replica } from "./replica.ts";
import type { WorkDirectory } from "./work-directory.ts";

export interface BaseParts extends Pick<SourceMember, "platform" | "membership"> {
  readonly identity: MemberIdentity;
  readonly endpoint: MemberEndpoint;
  readonly work: WorkDirectory;
  readonly replica: Replica;
  readonly check: ReplicaCheck;
  readonly tool: BackupTool;
  /** Resolves when the uploader may see the entry at `index`, and the member still has the same history. */
  readonly whenConfirmed: (index: number) => Promise<void>;
}

type Copy = SnapshotCopy & Pick<TakenBackup, "index" | "timeMs">;

/** @throws {Error} if no verified snapshot was produced. */
export async function takeBase(parts: BaseParts, job: BaseJob): Promise<TakenBackup> {
  const { platform, identity, endpoint, membership, tool, check } = parts;
  if (check.suspicion !== undefined) throw new Error(`no base is taken, because ${check.suspicion}`);
  const source: SnapshotSource<Copy> = {
    name: "the follower's replica",
    id: formatId(identity.memberId),
    take: (part, scratch) => takeCopy(parts, part, scratch, job.signal),
    isReplay: true,
    async compareWithPeers(_, { original }) {
      const isWitnessed = (await check.isWitnessed()) && original !== "omitted";
      const isCompared = isWitnessed || membership.voters().length === 1;
      return { isCompared, isWitnessed, isDisputed: check.suspicion !== undefined, isInconclusive: false };
    },
    describe: () =>
      Promise.resolve({
        clusterId: formatId(identity.clusterId),
        endpoint: endpoint.url,
        peerUrls: membership.members().flatMap(({ peerUrls }) => peerUrls),
      }),
    encrypt: (files) => tool.encrypt(files, job.recipients, job.signal),
  };
  const { taken, ...saved } = await saveSnapshot(platform, source, job);
  return { ...saved, index: taken.index, timeMs: taken.timeMs };
}

async function takeCopy(parts: BaseParts, part: string, scratch: string, signal: AbortSignal): Promise<Copy> {
  const { platform, endpoint, work, replica, check, tool } = parts;
  tool.requireMemory?.();
  await work.requireSpaceForBase((await endpoint.status()).databaseBytes, false);
  await work.download(part, signal);
  const timeMs = platform.clock.now();
  const index = await indexOf(platform, part);
  // The snapshot belongs to the timeline only if the member has not been restored meanwhile.
  await parts.whenConfirmed(index);
  const copy = await tool.verify(part, scratch, signal, true);
  const own = await replica.hash(copy.hashRevision, signal);
  // Another attempt after a compaction would cost the member another snapshot.
  const isComparable = own?.compactRevision === copy.compactRevision;
  if (isComparable) check.noteHashes(own.revision, own.hash === copy.hash);
  return {
    copy,
    original: isComparable ? own : "omitted",
    digest: () => digestFile(platform.disk, part),
    index,
    timeMs,
  };
}

async function indexOf({ disk, clock, log }: Platform, path: string): Promise<number> {
  const backend = await Backend.open(disk, clock, log, path, { readOnly: true, pageCacheBytes: 1 << 20 });
  try {
    return readConsistentIndex(backend);
  } finally {
    await backend.close();
  }
}
