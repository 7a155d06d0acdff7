/** Runs a {@link SlowDiskPlan} on members that serve gRPC in virtual time, and measures how long their clients wait. */
import { methods } from "../../src/client/methods.ts";
import { VirtualClock } from "../../src/platform/virtual/index.ts";
import { sleep } from "../../src/platform/sleep.ts";
import { type ServedCluster, type ServedMember, startServedCluster } from "../../test/support/served-cluster.ts";
import { type DiskPhase, type SlowDiskPlan, writtenBytesMax } from "./plan.ts";

/** The longest time without a successful request, in milliseconds, by client. */
export interface Waits {
  /** Small puts and linearizable gets at the slow member, such as a controller's renewals of its lease. */
  readonly put: number;
  readonly get: number;
  /** Small puts at a healthy member. */
  readonly peerPut: number;
  readonly writer: number;
}

const probePauseMs = 250;
const retryPauseMs = 100;
const healthyBytesPerMs = 500_000;
const networkDelayMs = 1;
const recoveryMsMax = 60_000;

class Client {
  longestWaitMs = 0;
  readonly done: Promise<void>;

  constructor(clock: VirtualClock, send: () => Promise<unknown>, pauseMs: number, isOver: () => boolean) {
    this.done = this.#run(clock, send, pauseMs, isOver);
  }

  async #run(clock: VirtualClock, send: () => Promise<unknown>, pauseMs: number, isOver: () => boolean): Promise<void> {
    while (!isOver()) {
      const startedMs = clock.monotonic();
      while (!(await succeeds(send()))) await sleep(clock, retryPauseMs);
      this.longestWaitMs = Math.max(this.longestWaitMs, Math.round(clock.monotonic() - startedMs));
      if (pauseMs > 0) await sleep(clock, pauseMs);
    }
  }
}

export async function runSlowDiskPlan(plan: SlowDiskPlan, applyAhead: boolean): Promise<Waits> {
  const served = await startServedCluster({ applyAhead });
  const { cluster, leader, follower, other } = served;
  const [slow, peer] = plan.role === "leader" ? [leader, follower] : [follower, leader];
  const clock = new VirtualClock(cluster.scheduler);
  cluster.internet.delayMs = networkDelayMs;
  for (const { drive } of cluster.members) drive.bandwidth.bytesPerMs = healthyBytesPerMs;
  const { times } = slow.virtual.platform.disk;

  let isOver = false;
  const start = (send: () => Promise<unknown>): Client => new Client(clock, send, probePauseMs, () => isOver);
  const key = Buffer.from("small");
  const put = start(() => slow.send(methods.put, { key, value: key }));
  const get = start(() => slow.send(methods.range, { key }));
  const peerPut = start(() => peer.send(methods.put, { key, value: key }));
  const { count, valueBytes, pauseMs, at } = plan.writers;
  // A request to the member that crashes would never end.
  const all = plan.crashAtMs === undefined ? [slow, peer, other] : [slow, peer];
  const targets = { slow: [slow], peer: [peer], all }[at];
  const value = Buffer.alloc(valueBytes, "v");
  let writtenBytes = 0;
  const writers = Array.from({ length: count }, (_, writer) => {
    let turn = writer;
    const fields = { key: Buffer.from(`large/${writer}`), value };
    const send = (): Promise<unknown> => {
      writtenBytes += valueBytes;
      return targets[turn++ % targets.length].send(methods.put, fields);
    };
    return new Client(clock, send, pauseMs, () => isOver || writtenBytes >= writtenBytesMax);
  });

  if (plan.crashAtMs !== undefined) clock.setTimer(() => cluster.crash(other.virtual), plan.crashAtMs);
  for (const phase of plan.phases) {
    times.syncMs = phase.syncMs ?? plan.syncMs;
    await runPhase(served, slow, phase);
  }
  isOver = true;
  setSpeed(slow, healthyBytesPerMs);
  const ended = Promise.all([put, get, peerPut, ...writers].map(({ done }) => done));
  const late = sleep(clock, recoveryMsMax).then(() => Promise.reject(new Error("a client is still waiting")));
  await cluster.run(Promise.race([ended, late]));
  const writer = Math.max(...writers.map(({ longestWaitMs }) => longestWaitMs));
  return { put: put.longestWaitMs, get: get.longestWaitMs, peerPut: peerPut.longestWaitMs, writer };
}

function runPhase({ cluster }: ServedCluster, slow: ServedMember, { forMs, bytesPerMs }: DiskPhase): Promise<void> {
  setSpeed(slow, bytesPerMs);
  return cluster.scheduler.runFor(forMs);
}

function setSpeed({ virtual: { drive, platform } }: ServedMember, bytesPerMs: number): void {
  if (bytesPerMs === 0) return platform.disk.stallSyncsBelow("/data");
  drive.bandwidth.bytesPerMs = bytesPerMs;
  platform.disk.resumeSyncs();
}

function succeeds(response: Promise<unknown>): Promise<boolean> {
  return response.then(
    () => true,
    () => false,
  );
}
