/**
 * Checks every second that the open WAL segment and the database are the files that a restart would open.
 *
 *     in place ──► a file is displaced ──► suspended ──► after 30 s, while the peers have a leader: exit
 *         ▲                                    │
 *         └──── both files are back ───────────┘
 *
 * A suspended member neither sends nor steps Raft messages and is never the leader, so it acknowledges no write, append or vote.
 * To Raft that is a partition. It exits only if a quorum works without it, because its open files may be the last copy of the data.
 * It starts no write to its files either, because another process may use them by now. Its shutdown therefore equals a crash.
 * The exception is a database that is still in place and locked, which is the only copy if the WAL was deleted.
 * A check that fails or hangs changes nothing. After a remount the files are back once they are open and locked on the new mount, which
 * requires the proof of platform/remount.ts.
 *
 * etcd notices only a missing directory, and exits: see `purgeFile` in server/etcdserver/server.go. It also exits if a purge fails, or
 * if hashing or defragmentation cannot read the database. This member then only becomes unhealthy.
 */
import { DiskError } from "../../platform/disk.ts";
import { DisplacedFileError, type FileLocation } from "../../platform/file-location.ts";
import type { Logger } from "../../platform/logger.ts";
import { orTimeout } from "../../platform/or-timeout.ts";
import { notSameFile } from "../../platform/remount.ts";
import { type DataDirProblem, dataDirProblems } from "../../wire/data-dir-problems.ts";
import type { MemberContext } from "../consensus/member-context.ts";
import type { DataDirStatus } from "../contract/member.ts";

const CHECK_INTERVAL_MS = 1_000;
/** The longest that etcd runs without its directory. An earlier exit could let a supervisor restart the member amid a restore. */
const EXIT_AFTER_MS = 30_000;
/** Each attempt to follow a remount writes to the open files, and briefly locks a directory that may be another member's. */
const REMOUNT_RETRY_MS = 5_000;
/** A few checks of a suspended member may be inconclusive because a file is being replaced. */
const INCONCLUSIVE_CHECKS_MAX = 5;
/** A hung mount must not prevent the shutdown of a member whose open files work. */
const STOP_CHECK_TIMEOUT_MS = 2_000;
const SAVE_ADVICE =
  "this process may hold the last copy of the data: run `etcdctl snapshot save` against it before you stop it";

interface Displacement {
  readonly error: DiskError;
  readonly sinceMs: number;
  hasAdvisedRestart: boolean;
  inconclusiveChecks: number;
}

export class DataDirMonitor implements DataDirStatus {
  /** Set by the owner of the purge. */
  isPurgeFailing = false;
  /** Whether the member serves entries that its stalled WAL lacks. Without apply-ahead, its reads fail instead. */
  isWalStalled = (): boolean => false;
  readonly #base: MemberContext;
  readonly #log: Logger;
  #displacement: Displacement | undefined;
  #hasWalFailed = false;
  #isShuttingDown = false;
  #nextRemountAttemptMs = 0;
  #isUnreadable = false;
  #isReading = false;
  #checking: Promise<FileLocation> | undefined;

  constructor(base: MemberContext) {
    this.#base = base;
    this.#log = base.log.withCaller("server/background/data-dir-monitor.ts");
  }

  get problem(): DataDirProblem | undefined {
    if (this.#displacement !== undefined) return "displaced";
    if (this.#isUnreadable) return "unreadable";
    if (this.isWalStalled()) return "stalled";
    return this.isPurgeFailing ? "unpurged" : undefined;
  }

  get mayBeLastCopy(): boolean {
    return this.#displacement !== undefined && !this.#base.consensus.peersHaveLeader;
  }

  get #canResume(): boolean {
    return !this.#hasWalFailed && !this.#isShuttingDown && !this.#base.lifecycle.isStopping;
  }

  start(): void {
    const { lifecycle } = this.#base;
    lifecycle.every(CHECK_INTERVAL_MS, () => {
      lifecycle.unlessStopping(() => this.#exitIfDispensable());
      if (lifecycle.isStopping) return;
      if (this.#checking === undefined) void this.check();
      if (!this.#isReading) void this.#checkReads();
    });
  }

  /**
   * Call before creating or deleting the member's files by path: the directory may hold a restored member by now.
   * Concurrent calls share one check, so that a hung file system occupies one thread.
   */
  check(): Promise<FileLocation> {
    return (this.#checking ??= this.#check().finally(() => (this.#checking = undefined)));
  }

  /**
   * Call before each step of a shutdown that writes. Here a remount suspends the member too, because its successor may have started
   * on the new mount. A suspension is final from then on.
   */
  checkBeforeStop(): Promise<void> {
    const { wal, backend, dirs } = this.#base.bootstrapped;
    this.#isShuttingDown = true;
    const locating = orTimeout(this.#base.platform.clock, this.#locate(true), STOP_CHECK_TIMEOUT_MS, () => []);
    const decided = locating.then(async (locations) => {
      if (locations.some((each) => each === "displaced" || each === "remounted"))
        this.#suspend(new DisplacedFileError(dirs.memberDir));
      if (this.#displacement === undefined) return wal.unsuspend();
      this.#commitOnlyInPlace(locations.at(1));
      await wal.abandon();
    });
    // A process that was paused handles its overdue timers and requests together with the signal.
    wal.suspend();
    backend.holdCommits(decided);
    return decided;
  }

  /** Call when a WAL write has failed because of a displacement. The member then stays suspended until it is restarted. */
  walFailed(error: DiskError): void {
    this.#hasWalFailed = true;
    this.#suspend(error);
    this.#adviseRestart(error);
  }

  async #locate(reportsRemount: boolean): Promise<readonly FileLocation[]> {
    const { wal, lock } = this.#base.bootstrapped;
    return [await wal.locate(reportsRemount), await lock.locateDatabase(reportsRemount)];
  }

  async #check(): Promise<FileLocation> {
    const { lock, dirs } = this.#base.bootstrapped;
    // A remount alone suspends no member: as in etcd, it keeps using its open files.
    const wasSuspended = this.#displacement !== undefined;
    const locations = await this.#locate(wasSuspended);
    const [segment, database] = locations;
    if (wasSuspended && !this.#isShuttingDown) this.#commitOnlyInPlace(database);
    if (segment === "displaced") this.#suspend(new DisplacedFileError(dirs.walDir));
    else if (database === "displaced") this.#suspend(new DisplacedFileError(dirs.backendPath));
    // The directory is still this member's, so a defragmentation may recreate the database.
    const isDeleted = segment === "inPlace" && database === "displaced" && (await this.#isMissing(dirs.backendPath));
    lock.disk.exemptPrefix = isDeleted ? dirs.backendPath : undefined;
    if (locations.includes("remounted") && !locations.includes("displaced")) void this.#followRemount();
    const isInPlace = segment === "inPlace" && database === "inPlace";
    if (isInPlace) this.#resume();
    const displacement = this.#displacement;
    if (displacement === undefined) return isInPlace ? "inPlace" : "unknown";
    const isInconclusive = !isInPlace && locations.every((each) => each === "inPlace" || each === "unknown");
    displacement.inconclusiveChecks = isInconclusive ? displacement.inconclusiveChecks + 1 : 0;
    if (displacement.inconclusiveChecks === INCONCLUSIVE_CHECKS_MAX)
      this.#adviseRestart(notSameFile(dirs.memberDir, "holds a copy of the open files, or they cannot be accessed"));
    return "displaced";
  }

  /** @param database - from a check that reports a remount. */
  #commitOnlyInPlace(database: FileLocation | undefined): void {
    const { backend } = this.#base.bootstrapped;
    if (database === "inPlace") backend.unsuspend();
    else backend.suspend();
  }

  #isMissing(path: string): Promise<boolean> {
    return this.#base.platform.disk.statAsync(path).then(
      (status) => status === undefined,
      () => false,
    );
  }

  async #followRemount(): Promise<void> {
    const { bootstrapped, platform } = this.#base;
    if (!this.#canResume || platform.clock.monotonic() < this.#nextRemountAttemptMs) return;
    this.#nextRemountAttemptMs = Infinity;
    try {
      await bootstrapped.wal.followRemount();
      if (!this.#canResume) return;
      await bootstrapped.backend.followRemount();
      this.#nextRemountAttemptMs = 0;
    } catch (error) {
      if (!this.#canResume) return;
      if (!(error instanceof DiskError)) throw error;
      this.#nextRemountAttemptMs = platform.clock.monotonic() + REMOUNT_RETRY_MS;
      this.#adviseRestart(error);
    }
  }

  async #checkReads(): Promise<void> {
    const { backend, dirs } = this.#base.bootstrapped;
    this.#isReading = true;
    const isUnreadable = await backend.isUnreadable();
    this.#isReading = false;
    if (isUnreadable && !this.#isUnreadable) {
      const advice = "check the disk, and replace the member unless its database can be read again";
      this.#log.error(dataDirProblems.unreadable, { path: dirs.backendPath, advice });
    }
    this.#isUnreadable = isUnreadable;
  }

  #suspend(error: DiskError): void {
    const { consensus, platform, events, bootstrapped } = this.#base;
    if (this.#displacement !== undefined) return;
    this.#displacement = {
      error,
      sinceMs: platform.clock.monotonic(),
      hasAdvisedRestart: false,
      inconclusiveChecks: 0,
    };
    consensus.suspend();
    bootstrapped.lock.disk.isFenced = true;
    bootstrapped.wal.suspend();
    bootstrapped.backend.suspend();
    if (this.#isShuttingDown) {
      this.#log.warn("the data directory was remounted or displaced; stopping without writing to it", { error });
      return void bootstrapped.wal.abandon();
    }
    const outlook = this.#hasWalFailed
      ? "It needs a restart"
      : "It resumes if the same files are moved back or mounted again, and otherwise needs a restart, as with a copy of them";
    this.#log.error("the files of this member are no longer in its data directory; rejecting writes", {
      error,
      advice: `${SAVE_ADVICE}. ${outlook}. It exits after 30 s if its peers have a leader`,
    });
    events.record({ kind: "repair", level: "problem", summary: `Stopped accepting writes: ${error.message}` });
  }

  #adviseRestart(error: DiskError): void {
    const displacement = this.#displacement;
    if (displacement === undefined || displacement.hasAdvisedRestart) return;
    displacement.hasAdvisedRestart = true;
    this.#log.error("this member cannot resume with the files in its data directory; a restart is needed", {
      error,
      advice: `${SAVE_ADVICE}. A restart uses the files that are in the data directory then`,
    });
  }

  #resume(): void {
    const { consensus, config, events, bootstrapped } = this.#base;
    // The member has forgotten its leader, whose leader lease assumes that it grants no vote for an election timeout.
    if (!this.#canResume || !this.#isSuspendedFor(config.electionTimeoutMs)) return;
    this.#displacement = undefined;
    bootstrapped.lock.disk.isFenced = false;
    bootstrapped.wal.unsuspend();
    bootstrapped.backend.unsuspend();
    consensus.resume();
    this.#log.info("the files of this member are back in its data directory; accepting writes");
    events.record({ kind: "repair", level: "notable", summary: "Found its files in the data directory again" });
  }

  #exitIfDispensable(): void {
    if (this.#displacement === undefined || this.mayBeLastCopy || !this.#isSuspendedFor(EXIT_AFTER_MS)) return;
    this.#base.lifecycle.fail(this.#displacement.error);
  }

  #isSuspendedFor(ms: number): boolean {
    return this.#base.platform.clock.monotonic() - (this.#displacement?.sinceMs ?? Infinity) >= ms;
  }
}
