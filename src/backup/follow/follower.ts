/**
 * `quorate backup follow`: keeps a replica and an uploader running for one member (docs/decisions/0023-backup-follower.md).
 * Both outlast an unreachable member. Both are replaced when the replica cannot continue, and stop when the member needs the space.
 */
import { InvariantError } from "../../base/assert.ts";
import { Backoff } from "../../base/backoff.ts";
import { CorruptionError } from "../../base/corruption.ts";
import { messageOf } from "../../base/errors.ts";
import { formatId } from "../../membership/member.ts";
import type { Logger } from "../../platform/logger.ts";
import type { Platform } from "../../platform/platform.ts";
import { sleep } from "../../platform/sleep.ts";
import type { ContinuousSettings } from "../backup-settings.ts";
import type { Parent } from "../backup-tool.ts";
import type { BackupHost } from "../continuous/context.ts";
import { ContinuousBackup } from "../continuous/continuous-backup.ts";
import { StoreError } from "../store/object-store.ts";
import { abortWhen } from "./abort-when.ts";
import { checkMember } from "./check-member.ts";
import { FollowedMember, type PollResult } from "./followed-member.ts";
import { FollowerStatus } from "./follower-status.ts";
import { guardedStore } from "./guarded-store.ts";
import type { MemberEndpoint, MemberIdentity } from "./member-endpoint.ts";
import { MemberReserve, SpaceError } from "./member-reserve.ts";
import { MemberWal } from "./member-wal.ts";
import { HashMismatchError, suspicionOf } from "./replica-check.ts";
import { type Replica, ReplicaError } from "./replica.ts";
import type { Connect } from "./witnesses.ts";
import { WorkDirectory } from "./work-directory.ts";

const pollMs = 100;
/** A start reads up to a whole WAL segment. */
const retryMs = { poll: 500, start: 3_000 };
/** After failed polls. Each may cost the member a password check. */
const failurePauseMs = { first: retryMs.poll, max: 4_000 };
const repeatedErrorMs = 60_000;
/** Between two snapshots for a replica, so that one that fails again and again does not burden the member. */
const snapshotPauseMs = { first: 1_000, max: 600_000 };
/** A replica that lasts this long ends a series of failures. */
const steadyMs = 60_000;
/** A replay's size is only estimated, so one that ran out of space would do so again. */
const replayPauseMs = 600_000;

export interface FollowerOptions {
  readonly platform: Platform;
  readonly settings: ContinuousSettings;
  readonly endpoint: MemberEndpoint;
  /** To another member. */
  readonly connect: Connect;
  readonly dataDir: string;
  readonly walDir: string;
  readonly workDir: string;
  /** Each uploader gets its own host, and closes the store. */
  readonly openHost: (database: Parent["member"]) => Promise<BackupHost>;
}

export class Follower {
  readonly status: FollowerStatus;
  readonly #options: FollowerOptions;
  readonly #reserve: MemberReserve;
  readonly #work: WorkDirectory;
  readonly #log: Logger;
  readonly #snapshotPause = new Backoff(snapshotPauseMs);
  /** Monotonic times. */
  #nextSnapshotMs = 0;
  #nextReplayMs = 0;
  #loggedMs = -Infinity;

  constructor(options: FollowerOptions) {
    const { platform, settings } = options;
    this.status = new FollowerStatus(platform.clock, settings.intervalMs);
    this.#options = options;
    this.#reserve = new MemberReserve(platform, options);
    this.#work = new WorkDirectory({
      ...options,
      reserve: this.#reserve,
      repositoryDir: settings.location.kind === "directory" ? settings.location.path : undefined,
      isEncrypted: settings.recipientSources.length > 0,
    });
    this.#log = platform.log.withCaller("backup/follow/follower.ts");
  }

  /** Resolves after `signal` is aborted and the remaining changes are uploaded. The caller has locked the work directory. */
  async run(signal: AbortSignal): Promise<void> {
    const { clock } = this.#options.platform;
    while (!signal.aborted) {
      try {
        await this.#releaseSpace();
        if (await this.#followWhileSpaceLasts(signal)) await sleep(clock, retryMs.poll, signal);
      } catch (error) {
        this.#report(error, signal);
        await sleep(clock, retryMs.start, signal);
      }
    }
  }

  /** Deletes the scratch files and, if the member still lacks its reserve, the replica. @throws {SpaceError} in that case. */
  async #releaseSpace(): Promise<void> {
    await this.#work.removeScratch();
    const shortage = await this.#reserve.lastingShortage(this.#options.workDir);
    if (shortage === undefined) return;
    if (await this.#work.hasReplica()) {
      this.#log.error(
        "deleting the replica to leave its space to etcd; this follower backs up nothing until there is more",
        {
          error: shortage,
        },
      );
      await this.#work.removeReplica();
    }
    throw shortage;
  }

  /** @returns false if a shortage has ended it. */
  async #followWhileSpaceLasts(signal: AbortSignal): Promise<boolean> {
    const { platform } = this.#options;
    let shortage: SpaceError | undefined;
    const check = async (): Promise<SpaceError | undefined> => (shortage = await this.#work.shortage());
    try {
      await abortWhen(platform.clock, check, signal, (either) => this.#followWithReplica(either));
      return true;
    } catch (error) {
      if (error !== shortage) throw error;
      this.#log.warn("interrupting the backup for lack of space", { error });
      this.status.failure = messageOf(error);
      this.#nextReplayMs = platform.clock.monotonic() + replayPauseMs;
      return false;
    }
  }

  async #followWithReplica(signal: AbortSignal): Promise<void> {
    const { platform, endpoint, walDir } = this.#options;
    const status = await checkMember(platform, endpoint, walDir);
    const wal = new MemberWal(platform.disk, walDir);
    try {
      const stored = await this.#work.openReplica();
      if (stored === undefined && status.corruptAlarm !== undefined)
        throw new Error(`no replica is created, because ${suspicionOf(status.corruptAlarm)}`);
      const replica = stored ?? (await this.#createReplica(wal, status.databaseBytes, signal));
      try {
        await this.#follow(status, wal, replica, stored === undefined, signal);
      } finally {
        await replica.close();
      }
    } catch (error) {
      if (!(error instanceof ReplicaError)) throw error;
      this.#log.warn("replacing the replica", { reason: error.message });
      await this.#work.removeReplica();
    }
  }

  async #createReplica(wal: MemberWal, databaseBytes: number, signal: AbortSignal): Promise<Replica> {
    const { clock } = this.#options.platform;
    await this.#work.requireSpaceForBase(databaseBytes, true);
    await sleep(clock, Math.max(0, this.#nextSnapshotMs - clock.monotonic()), signal);
    signal.throwIfAborted();
    this.#log.info("downloading a snapshot for the replica", { size: databaseBytes });
    return this.#work
      .createReplica(wal, signal)
      .finally(() => (this.#nextSnapshotMs = clock.monotonic() + this.#snapshotPause.nextMs()));
  }

  /** Returns when `signal` is aborted, or the member must be checked again. @throws {ReplicaError} */
  async #follow(
    identity: MemberIdentity,
    wal: MemberWal,
    replica: Replica,
    isNew: boolean,
    signal: AbortSignal,
  ): Promise<void> {
    const { platform, settings } = this.#options;
    const { clock } = platform;
    const startedMs = clock.monotonic();
    const host = await this.#openHost(replica);
    const parts = { ...this.#options, work: this.#work, tool: host.tool, identity, wal, replica };
    const member = new FollowedMember(parts, isNew);
    const failurePause = new Backoff(failurePauseMs);
    let backup: ContinuousBackup | undefined;
    try {
      for (let isLast = false; !isLast;) {
        // One more poll finds the writes from just before a shutdown.
        isLast = signal.aborted;
        const result = await this.#poll(member, backup, signal);
        if (result === "replaced") return;
        if (backup === undefined && member.raft.appliedIndex > 0 && !signal.aborted) {
          this.#log.info("following a member", {
            "member-id": formatId(member.memberId),
            index: member.raft.appliedIndex,
          });
          backup = new ContinuousBackup(settings, member, { ...host, counters: this.status.totals });
          backup.start();
          this.status.attach(backup, member);
        }
        if (result !== "failed") failurePause.reset();
        if (result !== "behind") await sleep(clock, result === "failed" ? failurePause.nextMs() : pollMs, signal);
      }
    } finally {
      this.status.detach();
      if (clock.monotonic() - startedMs > steadyMs) this.#snapshotPause.reset();
      if (backup === undefined) host.store.close();
      else await backup.stop();
    }
  }

  /** A host whose verification and directory repository leave the member's reserve. */
  async #openHost(replica: Replica): Promise<BackupHost> {
    const { platform, settings, endpoint, openHost } = this.#options;
    const { location } = settings;
    const host = await openHost({ backend: replica, store: replica.store });
    const verifyNewest: BackupHost["verifyNewest"] = async (...args) => {
      if (platform.clock.monotonic() < this.#nextReplayMs)
        throw new SpaceError("no replay starts for some minutes after a lack of space");
      await this.#work.requireSpace(replica.size);
      await host.verifyNewest(...args);
    };
    if (location.kind !== "directory") return { ...host, verifyNewest };
    const admit = (bytes: number): Promise<void> =>
      this.#reserve.requireLasting(location.path, bytes, endpoint.quotaBytes).catch((error: unknown) => {
        // The store reports its own failures better.
        if (error instanceof SpaceError) throw new StoreError(error.message, false);
      });
    return { ...host, verifyNewest, store: guardedStore(host.store, admit) };
  }

  /** @throws {ReplicaError} */
  async #poll(
    member: FollowedMember,
    backup: ContinuousBackup | undefined,
    signal: AbortSignal,
  ): Promise<PollResult | "failed"> {
    try {
      const result = await member.poll();
      if (this.status.failure !== undefined) this.#log.info("the member can be followed again");
      this.status.failure = undefined;
      this.#loggedMs = -Infinity;
      return result;
    } catch (error) {
      if (error instanceof HashMismatchError) {
        await this.#recordMismatch(error, backup, signal);
        if (error.keepsReplica) return "behind";
      }
      if (error instanceof ReplicaError) throw error;
      // The WAL's readers stop at a corrupt record without an error.
      if (error instanceof CorruptionError) throw new ReplicaError(error.message, { cause: error });
      this.#report(error, signal);
      return "failed";
    }
  }

  /** Retries, because the replica that is the evidence will be removed next. */
  async #recordMismatch(
    error: HashMismatchError,
    backup: ContinuousBackup | undefined,
    signal: AbortSignal,
  ): Promise<void> {
    this.#log.error("the backup differs from the member's state", { error });
    while (!signal.aborted) {
      try {
        return await backup?.recordMismatch(error.matchedRevision, error.doubts);
      } catch (failure) {
        this.#report(failure, signal);
        await sleep(this.#options.platform.clock, retryMs.poll, signal);
      }
    }
  }

  #report(error: unknown, signal: AbortSignal): void {
    if (error instanceof InvariantError) throw error;
    if (signal.aborted) return;
    const { clock } = this.#options.platform;
    this.status.failure = messageOf(error);
    if (clock.monotonic() - this.#loggedMs >= repeatedErrorMs) {
      this.#loggedMs = clock.monotonic();
      this.#log.error("cannot follow the member; retrying", { error });
    }
  }
}
