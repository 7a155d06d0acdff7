/** Constructs the space management components of this folder and runs them every second. */
import { humanSize } from "../../base/human-size.ts";
import { addressOf, HttpDialer } from "../../http1/client.ts";
import { registerSpaceHandler, type SpaceReport } from "../../peer/space-handler.ts";
import type { PeerServer } from "../../peer/server.ts";
import { AlarmType } from "../../alarm/alarm-store.ts";
import { describeUsage, type UsageSummary } from "../usage/summary.ts";
import type { MemberState } from "../apply/state.ts";
import { peerDial } from "../cluster/peer-dial.ts";
import { peerDialTimeoutMs } from "../cluster/peers.ts";
import type { MemberContext } from "../consensus/member-context.ts";
import type { SpaceUsage } from "../contract/member.ts";
import type { SpaceCounters, SpaceGate } from "../contract/space.ts";
import { type CompactableHistory, compactableHistory, historyToKeepMs } from "./compaction-rule.ts";
import { KubernetesStore } from "./kubernetes-store.ts";
import { PeerUsage } from "./peer-usage.ts";
import { MemberPrefixQuotas } from "./prefix/prefix-quotas.ts";
import { Reclaimer } from "./reclaimer.ts";
import { ReserveCompactor } from "./reserve-compactor.ts";
import { RevisionHistory } from "./revision-history.ts";
import { Headroom } from "./headroom.ts";
import { ShortageMonitor } from "./shortage-monitor.ts";
import { QuotaAdmission } from "./quota-admission.ts";
import { QuotaController } from "./quota-controller.ts";
import { VolumeMonitor } from "./volume-monitor.ts";

const TICK_MS = 1_000;
/** The volume is polled less often, because it fills more slowly than a database with a small quota. */
const VOLUME_MS = 5_000;

const emptySummary: UsageSummary = { prefix: undefined, share: 0, bytesPerMinute: undefined, minutesLeft: undefined };

export interface SpaceComponentsParts {
  readonly base: MemberContext;
  readonly state: MemberState;
  readonly spaceAlarm: { raise(callback: () => void): void };
  readonly spaceUsage: Pick<SpaceUsage, "summary">;
  /** It is polled and reported here, but does not affect the admission of writes. */
  readonly walVolume: VolumeMonitor;
}

export class SpaceComponents {
  readonly prefixQuotas: MemberPrefixQuotas;
  readonly peers: PeerUsage;
  readonly #parts: SpaceComponentsParts;
  readonly #volume: VolumeMonitor;
  readonly #headroom: Headroom;
  readonly #gate: QuotaAdmission;
  readonly #monitor: ShortageMonitor;
  readonly #compactor: ReserveCompactor;
  readonly #history: RevisionHistory;
  readonly #kubernetes: KubernetesStore;
  readonly #reclaimer: Reclaimer;
  readonly #controller: QuotaController;
  readonly #dialer: HttpDialer;

  constructor(parts: SpaceComponentsParts) {
    const { config, platform, log: memberLog, bootstrapped, consensus, applied } = parts.base;
    const { backend, quota, store, alarms, membership } = parts.state;
    const { clock, disk } = platform;
    const { memberId, clusterId, dirs } = bootstrapped;
    const { space } = config;
    const log = memberLog.withCaller("server/space/space-components.ts");
    const dial = peerDial(config, platform);
    // Without ALPN, upstream's TLS client port serves HTTP/1.1 instead of gRPC.
    const dialGrpc = peerDial(config, platform, ["h2"]);
    const describe = (): Record<string, unknown> => this.#describe();
    this.#parts = parts;
    this.#dialer = new HttpDialer({ platform, dialTimeoutMs: peerDialTimeoutMs(config), dial });
    this.#volume = new VolumeMonitor(disk, dirs.snapDir, log, space.volumeReserveBytes);
    // The proposals of the peers are unknown here; they are assumed to be as large as this member's.
    const inFlightBytes = (): number => consensus.proposals.pendingBytes * applied.confState.voters.length;
    const headroom = new Headroom({ backend, quota, volume: this.#volume, inFlightBytes });
    this.#headroom = headroom;
    this.#history = new RevisionHistory(historyToKeepMs(space.historyMs, config.autoCompaction));
    this.#kubernetes = new KubernetesStore(store, clock);
    const compactable = (): CompactableHistory => compactableHistory(config, this.#kubernetes.isDetected);
    const monitor = new ShortageMonitor({
      config,
      state: parts.state,
      headroom,
      volume: this.#volume,
      history: this.#history,
      compactable,
      clock,
      log,
      describe,
    });
    this.#monitor = monitor;
    this.#compactor = new ReserveCompactor({
      compactable,
      reserveBytes: quota.reserveBytes,
      store,
      log,
      isAlarmRaised: () => alarms.isRaised(AlarmType.NoSpace),
      compact: (revision) => this.#controller.compact(revision),
    });
    this.#gate = new QuotaAdmission({
      headroom,
      store,
      compactor: this.#compactor,
      monitor,
      raiseAlarm: (callback) => parts.spaceAlarm.raise(callback),
    });
    this.prefixQuotas = new MemberPrefixQuotas({
      config,
      store,
      clock,
      log: memberLog.withCaller("server/space/prefix/prefix-quotas.ts"),
      history: this.#history,
      compactable,
      compact: (revision) => this.#controller.compact(revision),
    });
    this.#reclaimer = new Reclaimer({
      backend,
      clock,
      log,
      events: parts.base.events,
      volume: this.#volume,
      limitBytes: quota.limitBytes - quota.reserveBytes,
      isEnabled: space.reclaims,
      isBlocking: () => quota.reserveBytes > 0 && monitor.current()?.cause === "free-pages",
    });
    this.peers = new PeerUsage({
      memberId,
      clusterId,
      membership,
      dialer: this.#dialer,
      upstream: { dial: (url, timeoutMs) => dialGrpc(url, addressOf(url), timeoutMs), clock },
      reclaims: space.reclaims,
      own: { backend, store },
      clock,
      log,
    });
    this.#controller = new QuotaController({
      memberId,
      config,
      clock,
      log,
      events: parts.base.events,
      alarms,
      store,
      consensus,
      history: this.#history,
      compactable,
      peers: this.peers,
      reclaimer: this.#reclaimer,
      report: () => this.#report(),
      isFullOfHistory: () => monitor.current()?.cause === "history",
      spaceUsage: parts.spaceUsage,
      describe,
    });
  }

  get gate(): SpaceGate {
    return this.#gate;
  }

  get counters(): SpaceCounters {
    const { reclaimedBytes } = this.#reclaimer;
    const { disarmed } = this.#controller;
    const compactions = this.#controller.compactions + this.#compactor.compactions + this.prefixQuotas.compactions;
    const rejected = this.#monitor.rejected;
    const volumes = { volumeFreeBytes: this.#volume.freeBytes, walVolumeFreeBytes: this.#parts.walVolume.freeBytes };
    return { rejected, reclaimedBytes, compactions, disarmed, ...volumes };
  }

  start(): void {
    const { lifecycle } = this.#parts.base;
    // In sequence, so that a hung volume that holds both directories occupies only one thread of the pool.
    const pollVolume = (): void => {
      if (!this.#volume.isPolling) void this.#volume.poll().then(() => this.#parts.walVolume.poll());
    };
    pollVolume();
    this.#kubernetes.tick();
    lifecycle.every(VOLUME_MS, pollVolume);
    lifecycle.every(TICK_MS, () => this.#tick());
  }

  register(server: PeerServer): void {
    const { clusterId } = this.#parts.base.bootstrapped;
    const { alarms } = this.#parts.state;
    registerSpaceHandler(server, {
      clusterId,
      report: () => this.#report(),
      reclaim: () => {
        if (this.#report().reclaim === "wanted") void this.#reclaimer.run(alarms.isRaised(AlarmType.NoSpace));
      },
    });
  }

  stop(): void {
    this.prefixQuotas.stop();
    this.#kubernetes.stop();
    this.#reclaimer.stop();
    this.#dialer.close();
  }

  #tick(): void {
    const { base, state } = this.#parts;
    const { currentRevision, compactRevision, usage } = state.store;
    this.#history.observe(base.platform.clock.monotonic(), currentRevision, compactRevision, usage.historyBytes);
    this.#kubernetes.tick();
    if (this.#headroom.isReserveLow(0)) this.#compactor.observe();
    this.#monitor.tick();
    this.prefixQuotas.tick();
    void this.#controller.tick();
  }

  #report(): SpaceReport {
    const { base, state } = this.#parts;
    const { backend, store, alarms } = state;
    const { ordinaryWriteLimit } = this.#headroom;
    const isAlarmRaised = alarms.isRaised(AlarmType.NoSpace);
    return {
      size: backend.size,
      inUse: backend.sizeNeeded,
      limit: ordinaryWriteLimit === Infinity ? undefined : Math.floor(ordinaryWriteLimit),
      // Wait for pending compactions, which free more pages.
      reclaim: store.pendingCompactions > 0 ? "none" : this.#reclaimer.state(ordinaryWriteLimit, isAlarmRaised),
      oldRevision: this.#history.oldRevision(base.platform.clock.monotonic()),
      retentionMs: this.#history.retentionMs,
    };
  }

  #describe(): Record<string, unknown> {
    const { backend, quota, store } = this.#parts.state;
    const { size, sizeNeeded } = backend;
    const { freeBytes } = this.#volume;
    const usageText = describeUsage(this.#parts.spaceUsage.summary() ?? emptySummary);
    const shortage = this.#monitor.current();
    return {
      "quota-size": quota.limitBytes === Infinity ? "none" : humanSize(quota.limitBytes),
      "current-db-size": humanSize(size),
      "current-db-size-in-use": humanSize(sizeNeeded),
      ...(freeBytes === undefined ? {} : { "volume-free": humanSize(freeBytes) }),
      history: humanSize(store.usage.historyBytes),
      ...(usageText === "" ? {} : { "what-fills-it": usageText }),
      ...(shortage && { reason: shortage.reason, until: shortage.until, "to-end-it-now": shortage.command }),
    };
  }
}
