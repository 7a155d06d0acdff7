/** `etcdserverpb.Maintenance`: alarms, status, hashes, defragmentation, snapshots. */
import { AlarmType } from "../../alarm/alarm-store.ts";
import { formatDuration } from "../../base/duration.ts";
import { messageOf } from "../../base/errors.ts";
import { humanSize } from "../../base/human-size.ts";
import type { StreamCall, UnaryCall } from "../../grpc/calls.ts";
import type { Steps } from "../../base/steps.ts";
import { isV37OrLater, parseVersion } from "../../membership/version.ts";
import { slicerOf } from "../../platform/slicer.ts";
import { hashIgnores } from "../../storage/backend/schema.ts";
import type { Logger } from "../../platform/logger.ts";
import { dataDirProblems } from "../../wire/data-dir-problems.ts";
import { EtcdError } from "../../wire/errors.ts";
import {
  AlarmRequest,
  AlarmRequest_AlarmAction,
  AlarmResponse,
  DefragmentRequest,
  DefragmentResponse,
  DowngradeRequest,
  DowngradeRequest_DowngradeAction,
  DowngradeResponse,
  HashKVRequest,
  HashKVResponse,
  HashRequest,
  HashResponse,
  MoveLeaderRequest,
  MoveLeaderResponse,
  StatusRequest,
  StatusResponse,
} from "../../wire/gen/etcdserverpb/rpc.ts";
import { downgrade } from "./downgrade.ts";
import { alwaysPinned } from "./pinned-views.ts";
import type { ServiceContext } from "./service-context.ts";
import { sendSnapshot, SnapshotReads, snapshotBufferBytes } from "./snapshot-stream.ts";
import type { MethodRegistry } from "./token-gate.ts";

const alarmNames: Readonly<Record<number, string>> = { 0: "NONE", 1: "NOSPACE", 2: "CORRUPT" };

export class MaintenanceService {
  readonly #context: ServiceContext;
  readonly #onDefragment: ((isActive: boolean) => void) | undefined;
  readonly #log: Logger;
  readonly #snapshotReads = new SnapshotReads();

  /** @param onDefragment - called when a defragmentation begins (true) and ends (false). */
  constructor(context: ServiceContext, onDefragment?: (isActive: boolean) => void) {
    this.#context = context;
    this.#onDefragment = onDefragment;
    this.#log = context.member.platform.log.withCaller("server/services/maintenance.ts");
  }

  register(server: MethodRegistry): void {
    const context = this.#context;
    const path = (method: string): string => `/etcdserverpb.Maintenance/${method}`;
    server.unary(
      path("Alarm"),
      context.unary(AlarmRequest, AlarmResponse, (request, reply, call) => this.#alarm(request, reply, call)),
    );
    server.unary(
      path("Status"),
      context.unary(StatusRequest, StatusResponse, (_request, reply) => reply(this.#status())),
    );
    server.unary(
      path("Defragment"),
      context.unary(DefragmentRequest, DefragmentResponse, async (_request, reply) => {
        await this.#defragment();
        reply({ header: undefined });
      }),
    );
    server.unary(
      path("Hash"),
      context.unary(HashRequest, HashResponse, async (_request, reply) => {
        const { clock } = context.member.platform;
        const startedMs = clock.monotonic();
        const hash = await context.member.backend.hash(hashIgnores);
        context.metrics.hashSeconds.observe((clock.monotonic() - startedMs) / 1000);
        reply({ header: context.coldHeader(), hash });
      }),
    );
    server.unary(
      path("HashKV"),
      context.unary(HashKVRequest, HashKVResponse, (request, reply, call) => this.#hashKv(request, reply, call)),
    );
    server.unary(
      path("MoveLeader"),
      context.unary(MoveLeaderRequest, MoveLeaderResponse, async ({ targetID }, reply) => {
        await context.member.moveLeader(targetID);
        reply({ header: undefined });
      }),
    );
    server.unary(
      path("Downgrade"),
      context.unary(DowngradeRequest, DowngradeResponse, (request, reply, call) =>
        downgrade(context, request, reply, call).catch((error: unknown) => {
          if (request.action === DowngradeRequest_DowngradeAction.ENABLE)
            this.#log.warn("reject downgrade request", { error });
          throw error;
        }),
      ),
    );
    server.serverStream(path("Snapshot"), (call) => {
      const start = (): void => context.attemptLater(call, () => this.#snapshot(call));
      if (context.admit(call, "stream") && call.reserve(snapshotBufferBytes, start)) start();
    });
  }

  async #defragment(): Promise<void> {
    const { backend, events } = this.#context.member;
    const sizeBefore = backend.size;
    this.#log.info("starting defragment");
    this.#onDefragment?.(true);
    try {
      await backend.defragment();
    } catch (error) {
      this.#log.warn("failed to defragment", { error });
      events.record({ kind: "compaction", level: "problem", summary: `Failed to defragment: ${messageOf(error)}` });
      throw error;
    } finally {
      this.#onDefragment?.(false);
    }
    this.#log.info("finished defragment");
    const summary = `Defragmented the database from ${humanSize(sizeBefore)} to ${humanSize(backend.size)}`;
    events.record({ kind: "compaction", level: "notable", summary });
  }

  async #alarm(request: AlarmRequest, reply: (response: AlarmResponse) => void, call: UnaryCall): Promise<void> {
    const { member } = this.#context;
    const { action } = request;
    if (action < AlarmRequest_AlarmAction.GET || action > AlarmRequest_AlarmAction.DEACTIVATE) {
      throw new EtcdError("unknownMethod");
    }
    if (action === AlarmRequest_AlarmAction.GET) this.#context.callers.require(call);
    else await this.#context.proposer.confirmAdmin(call);
    // Every 3.5 member panics when it applies the activation of an unknown type.
    const isUnknownType = action === AlarmRequest_AlarmAction.ACTIVATE && !(request.alarm in alarmNames);
    if (isUnknownType && member.membership.clusterVersion?.minor === 5) throw new EtcdError("unknownMethod");
    member.propose(
      "alarm",
      AlarmRequest.encode(request).finish(),
      this.#context.settle(call, "alarm", ({ alarms }) => {
        const response = {
          header: this.#context.coldHeader(),
          alarms: alarms.map(({ memberId, alarm }) => ({ memberID: memberId, alarm: alarm as never })),
        };
        // `etcdctl endpoint health` lists the alarms, and must fail for a member whose disk hangs.
        const durable = action === AlarmRequest_AlarmAction.GET ? member.applyAhead.whenDurable() : undefined;
        if (durable === undefined) reply(response);
        else this.#context.attemptLater(call, () => durable.then(() => reply(response)));
      }),
      call,
    );
  }

  #status(): StatusResponse {
    const { member } = this.#context;
    const { raft, backend, membership, quota } = member;
    const errors: string[] = [];
    if (raft.leaderId === 0n) errors.push(new EtcdError("noLeader").message);
    if (member.dataDir.problem !== undefined) errors.push(dataDirProblems[member.dataDir.problem]);
    for (const { memberId, alarm } of member.alarms.list()) {
      const text = alarmText(memberId, alarm);
      errors.push(isV37OrLater(parseVersion(member.serverVersion)) ? text.trimEnd() : text);
    }
    return {
      header: this.#context.coldHeader(),
      version: member.serverVersion,
      dbSize: BigInt(backend.size),
      leader: raft.leaderId,
      raftIndex: BigInt(raft.commitIndex),
      raftTerm: BigInt(raft.appliedTerm),
      raftAppliedIndex: BigInt(raft.durableIndex),
      errors,
      dbSizeInUse: BigInt(backend.sizeInUse),
      isLearner: raft.isLearner,
      storageVersion: member.storageVersion ?? "",
      dbSizeQuota: Number.isFinite(quota.limitBytes) ? BigInt(quota.limitBytes) : -1n,
      downgradeInfo: membership.downgrade,
    };
  }

  async #hashKv(request: HashKVRequest, reply: (response: HashKVResponse) => void, call: UnaryCall): Promise<void> {
    const { member } = this.#context;
    const revision = Number(request.revision);
    const { clock } = member.platform;
    const startedMs = clock.monotonic();
    // The header has the revision at which hashing began, regardless of concurrent writes.
    const header = this.#context.coldHeader();
    const slicer = slicerOf(clock);
    const steps = untilCancelled(member.store.hashKv(revision).run(slicer.meter), call);
    const result = await slicer.run("hash", steps);
    if (result === undefined) return;
    this.#context.metrics.hashRevisionSeconds.observe((clock.monotonic() - startedMs) / 1000);
    const { hash, compactRevision, revision: hashRevision } = result;
    reply({ header, hash, compactRevision: BigInt(compactRevision), hashRevision: BigInt(hashRevision) });
  }

  /** Streams the current database file, then its SHA-256 as a final blob. Waits whenever the client applies backpressure. */
  async #snapshot(call: StreamCall): Promise<void> {
    const { member } = this.#context;
    const log = this.#log;
    const image = await member.backend.snapshot();
    const { compactRevision } = member.store;
    if (call.cancelled) return image.close();
    const started = member.platform.clock.monotonic();
    const size = { "total-bytes": image.size, size: humanSize(image.size) };
    const version = { "storage-version": member.storageVersion ?? "" };
    log.info("sending database snapshot to client", { ...size, ...version });
    let isClosed = false;
    let wake: (() => void) | undefined;
    call.onClose(() => {
      isClosed = true;
      wake?.();
    });
    call.onDrain(() => wake?.());
    call.hold(snapshotBufferBytes);
    const untrack = this.#context.pinnedViews.add(call, alwaysPinned);
    try {
      if (call.observer !== undefined) {
        const last = await slicerOf(member.platform.clock).run("backup", image.lastRow());
        call.revision = Math.max(last?.main ?? 0, compactRevision, 1);
      }
      await sendSnapshot(
        image,
        member.storageVersion ?? "",
        {
          async send(parts) {
            const size = parts.reduce((sum, part) => sum + part.length, 0);
            if (call.sendParts(parts, size) || isClosed) return;
            await new Promise<void>((resolve) => (wake = resolve));
          },
          get isClosed() {
            return isClosed;
          },
        },
        this.#snapshotReads,
      );
      if (isClosed) return;
      call.end();
      const tookMs = member.platform.clock.monotonic() - started;
      member.backend.metrics.snapshotSeconds.observe(tookMs / 1000);
      log.info("sending database sha256 checksum to client", { ...size, "checksum-size": 32 });
      log.info("successfully sent database snapshot to client", { ...size, took: formatDuration(tookMs), ...version });
      member.events.record({
        kind: "backup",
        level: "routine",
        summary: `Sent a snapshot of ${size.size} to a client`,
      });
    } finally {
      untrack();
      image.close();
    }
  }
}

/** One alarm in protobuf text format, as upstream etcd prints it in `Status.errors`, with the trailing space of 3.6. */
function alarmText(memberId: bigint, alarm: number): string {
  const member = memberId === 0n ? "" : `memberID:${memberId} `;
  return `${member}${alarm === AlarmType.None ? "" : `alarm:${alarmNames[alarm] ?? alarm} `}`;
}

/** Ends `steps` early, with no result, when the client cancels the call. */
function* untilCancelled<T>(steps: Steps<T | undefined>, call: UnaryCall): Steps<T | undefined> {
  for (;;) {
    const step = steps.next();
    if (step.done === true) return step.value;
    yield step.value;
    if (call.cancelled) return void steps.return(undefined);
  }
}
