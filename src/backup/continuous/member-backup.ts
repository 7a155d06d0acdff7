/** Continuous backup of the member in this process, which coordinates with the other members over the peer port. */
import { promised } from "../../base/promised.ts";
import type { PeerServer } from "../../peer/server.ts";
import type { TakenBase } from "../../server/contract/backup-counters.ts";
import type { Member } from "../../server/contract/member.ts";
import type { ContinuousSettings } from "../backup-settings.ts";
import type { BackupTool } from "../backup-tool.ts";
import { hashMember, scratchDirOf, takeBackup } from "../take-backup.ts";
import { BackupPeers } from "./backup-peers.ts";
import type { BackupHost } from "./context.ts";
import { ContinuousBackup } from "./continuous-backup.ts";
import { type Peers, uploaderIn } from "./peers.ts";
import type { SourceMember } from "./source.ts";

export class MemberBackup extends ContinuousBackup {
  readonly #peers: BackupPeers;

  constructor(settings: ContinuousSettings, member: Member, host: BackupHost) {
    const peers = new BackupPeers(member);
    super(settings, sourceOf(member, peers, host.tool), host);
    this.#peers = peers;
  }

  registerPeerEndpoint(server: PeerServer): void {
    this.#peers.serve(server, { report: () => this.report(), takeBase: () => super.takeBase() });
  }

  /** Has the uploader take a base now, so that it has the recipients of the segments. @throws {Error} */
  override async takeBase(): Promise<TakenBase> {
    const isStandby = this.report()?.isUploader === false || this.isUnencryptedRefused;
    const uploader = isStandby ? uploaderIn(await this.#peers.poll()) : undefined;
    return uploader === undefined ? super.takeBase() : this.#peers.takeBase(uploader.id);
  }
}

function sourceOf(member: Member, peers: Peers, tool: BackupTool): SourceMember {
  const { platform, memberId, clusterId, committedLog, raft, store, backend, membership, lifecycle, events } = member;
  return {
    platform,
    memberId,
    clusterId,
    committedLog,
    raft,
    store,
    backend,
    membership,
    lifecycle,
    events,
    peers,
    get receivesCommits() {
      return raft.leaderId !== 0n;
    },
    get firstRecentIndex() {
      return committedLog.firstIndexInMemory;
    },
    get seesEveryCommit() {
      return membership.voters().every(({ id }) => id === memberId);
    },
    firstUploadableIndex: 0,
    scratchDir: scratchDirOf(member, "base"),
    catchUp: () => promised((done) => member.readIndex(done)),
    takeSnapshot: (job) => takeBackup({ ...job, member, tool }),
    hashKv: (signal) => hashMember(member, store.currentRevision, signal),
  };
}
