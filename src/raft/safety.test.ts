/**
 * Raft's safety properties under random schedules: messages are lost, duplicated and reordered; nodes crash, lose their
 * pending writes and restart; members are added, demoted and removed; logs are compacted. Each run has one random seed.
 *
 * Checked at every step: each term has at most one leader, all nodes apply the same entry at each index, and a read index
 * covers every entry that any node had applied when the read began. Checked at the end, after the network has healed: the
 * group commits a proposal, and all logs agree.
 */
import { expect, onTestFinished, test } from "vitest";
import { wrap } from "../../sim/world/wrap.ts";
import { fullOr } from "../../test/support/counts.ts";
import { isLocalThread, LOCAL_APPEND_THREAD, MessageType } from "../wire/raft/types.ts";
import type { ConfChangeSingle, ConfState, Entry, Message } from "../wire/raft/types.ts";
import { decodeConfChangeEntry, isConfChangeEntry } from "./confchange/conf-change.ts";
import { RaftError } from "./errors.ts";
import { MemoryStorage } from "./memory-storage.ts";
import { RawNode } from "./raw-node.ts";
import { Tracker } from "./tracker.ts";

const NODES = 5;
const STEPS = 4_000;
/** Rounds within which a healed group must elect a leader and commit. Each election takes a few dozen ticks. */
const HEALING_ROUNDS = 2_000;
const DIFFERENT_ENTRIES = "two nodes applied different entries at one index";
const staleRead = "a read index is below an entry that was applied before the read";

const silent = { debug: () => {}, info: () => {}, warn: () => {}, error: () => {} };

type Random = (limit: number) => number;

/** mulberry32 */
function seeded(seed: number): Random {
  let state = seed >>> 0;
  return (limit) => {
    state = (state + 0x6d2b79f5) >>> 0;
    let t = Math.imul(state ^ (state >>> 15), state | 1);
    t ^= t + Math.imul(t ^ (t >>> 7), t | 61);
    return ((t ^ (t >>> 14)) >>> 0) % limit;
  };
}

interface Features {
  async: boolean;
  preVote: boolean;
  checkQuorum: boolean;
  small: boolean;
  emptyProbes?: boolean;
}

class SimNode {
  readonly id: bigint;
  readonly storage = new MemoryStorage();
  raft: RawNode | undefined;
  appendWork: Message[] = [];
  applyWork: Message[] = [];
  applied = 0;
  confState: ConfState;

  constructor(id: bigint, confState: ConfState) {
    this.id = id;
    this.confState = confState;
    this.storage.applySnapshot({ data: new Uint8Array(), metadata: { confState, index: 1, term: 1 } });
  }
}

class Cluster {
  readonly nodes: SimNode[] = [];
  network: Message[] = [];
  confirmedReads = 0;
  readonly #random: Random;
  readonly #features: Features;
  readonly #leaders = new Map<number, bigint>();
  readonly #history = new Map<number, string>();
  /** By read, the highest index that any node had applied at its start. */
  readonly #reads: number[] = [];
  #appliedMax = 0;
  #proposals = 0;

  constructor(random: Random, features: Features, voters = [1n, 2n, 3n], learners: bigint[] = []) {
    this.#random = random;
    this.#features = features;
    const confState = { voters, learners, votersOutgoing: [], learnersNext: [], autoLeave: false };
    for (let i = 1; i <= NODES; i++) this.nodes.push(new SimNode(BigInt(i), confState));
    for (const node of this.nodes) this.start(node);
  }

  /** Starts or restarts a node from its storage. Entries after its snapshot are applied again. */
  start(node: SimNode): void {
    const { metadata } = node.storage.snapshot();
    node.applied = metadata.index;
    node.confState = metadata.confState;
    node.raft = new RawNode({
      id: node.id,
      electionTicks: 5,
      heartbeatTicks: 1,
      storage: node.storage,
      random: this.#random,
      logger: silent,
      asyncStorageWrites: this.#features.async,
      preVote: this.#features.preVote,
      checkQuorum: this.#features.checkQuorum,
      messageBytesMax: this.#features.small ? 20 : Infinity,
      inflightCountMax: this.#features.small ? 2 : 256,
      applyingBytesMax: this.#features.small ? 30 : Infinity,
      emptyRepeatedProbes: this.#features.emptyProbes === true,
      pairConfirmsReads: true,
      stepDownOnRemoval: true,
    });
  }

  crash(node: SimNode): void {
    node.raft = undefined;
    node.appendWork = [];
    node.applyWork = [];
  }

  propose(node: SimNode): void {
    const data = new TextEncoder().encode(`p${this.#proposals++}`);
    this.#unlessDropped(() => node.raft?.propose(data));
  }

  read(node: SimNode): void {
    node.raft?.readIndex(Buffer.from(String(this.#reads.push(this.#appliedMax) - 1)));
  }

  proposeConfChange(node: SimNode): void {
    if (node.raft?.isLeader !== true) return;
    const changes: ConfChangeSingle[] = [];
    for (let count = this.#random(3); count >= 0; count--) {
      // Node 1 always stays a voter, so that no change removes the last one.
      changes.push({ type: ([0, 1, 3] as const)[this.#random(3)], nodeId: BigInt(2 + this.#random(NODES - 1)) });
    }
    const transition = ([0, 1, 2] as const)[this.#random(3)];
    const leave = this.#random(3) === 0;
    const change = leave
      ? { transition: 0 as const, changes: [], context: new Uint8Array() }
      : { transition, changes, context: new Uint8Array() };
    this.#unlessDropped(() => node.raft?.proposeConfChange(change));
  }

  compact(node: SimNode): void {
    if (node.applied <= node.storage.snapshot().metadata.index) return;
    // With async writes, the applied index may exceed the persisted commit index. A snapshot must not, or a restart
    // would find it beyond the commit index.
    if (node.applied > node.storage.initialState().hardState.commit) return;
    node.storage.createSnapshot(node.applied, node.confState, new Uint8Array());
    if (node.applied >= node.storage.firstIndex()) node.storage.compact(node.applied);
  }

  takeReady(node: SimNode): void {
    if (node.raft === undefined || !node.raft.hasReady()) return;
    const ready = node.raft.ready();
    for (const { index, context } of ready.readStates) {
      expect(index, staleRead).toBeGreaterThanOrEqual(this.#reads[Number(Buffer.from(context).toString())]);
      this.confirmedReads++;
    }
    if (!this.#features.async) {
      if (ready.hardState !== undefined) node.storage.setHardState(ready.hardState);
      if (ready.snapshot !== undefined) this.#installSnapshot(node, ready.snapshot);
      node.storage.append(ready.entries);
      this.#apply(node, ready.committedEntries);
    }
    for (const message of ready.messages) {
      if (!isLocalThread(message.to)) this.network.push(message);
      else (message.to === LOCAL_APPEND_THREAD ? node.appendWork : node.applyWork).push(message);
    }
    if (!this.#features.async) node.raft.advance();
    this.#checkLeader(node);
  }

  doAppendWork(node: SimNode): void {
    const message = node.appendWork.shift();
    if (message === undefined) return;
    const { term, vote, commit } = message;
    if (term !== 0) node.storage.setHardState({ term, vote, commit });
    if (message.snapshot !== undefined) this.#installSnapshot(node, message.snapshot);
    node.storage.append(message.entries);
    this.#respond(node, message);
  }

  doApplyWork(node: SimNode): void {
    const message = node.applyWork.shift();
    if (message === undefined) return;
    this.#apply(node, message.entries);
    this.#respond(node, message);
  }

  deliver(position: number, keep: boolean): void {
    const message = this.network[position];
    if (!keep) this.network.splice(position, 1);
    const node = this.nodes[Number(message.to) - 1];
    this.#unlessDropped(() => node.raft?.step(message));
    if (message.type === MessageType.Snap) {
      this.nodes[Number(message.from) - 1].raft?.reportSnapshot(message.to, node.raft !== undefined);
    }
    this.#checkLeader(node);
  }

  lose(position: number): void {
    const [message] = this.network.splice(position, 1);
    // The core waits for a status report on each snapshot that it sent.
    if (message.type === MessageType.Snap) this.nodes[Number(message.from) - 1].raft?.reportSnapshot(message.to, false);
  }

  leader(): SimNode | undefined {
    const leaders = this.nodes.filter((node) => node.raft?.isLeader);
    return leaders.sort((a, b) => (b.raft?.term ?? 0) - (a.raft?.term ?? 0))[0];
  }

  #respond(node: SimNode, message: Message): void {
    for (const response of message.responses) {
      if (response.to === node.id) this.#unlessDropped(() => node.raft?.step(response));
      else this.network.push(response);
    }
    this.#checkLeader(node);
  }

  #installSnapshot(node: SimNode, snapshot: Message["snapshot"] & object): void {
    node.storage.applySnapshot(snapshot);
    node.applied = snapshot.metadata.index;
    node.confState = snapshot.metadata.confState;
  }

  #apply(node: SimNode, entries: readonly Entry[]): void {
    for (const entry of entries) {
      // A snapshot may have been installed while these entries waited for the apply thread.
      if (entry.index <= node.applied) continue;
      expect(entry.index).toBe(node.applied + 1);
      const content = `${entry.term} ${entry.type} ${Buffer.from(entry.data).toString("hex")}`;
      const recorded = this.#history.get(entry.index);
      if (recorded === undefined) this.#history.set(entry.index, content);
      else expect(content, DIFFERENT_ENTRIES).toBe(recorded);
      node.applied = entry.index;
      this.#appliedMax = Math.max(this.#appliedMax, entry.index);
      if (isConfChangeEntry(entry) && node.raft !== undefined) {
        node.confState = node.raft.applyConfChange(decodeConfChangeEntry(entry));
      }
    }
  }

  #checkLeader(node: SimNode): void {
    if (node.raft?.isLeader !== true) return;
    const recorded = this.#leaders.get(node.raft.term);
    if (recorded === undefined) this.#leaders.set(node.raft.term, node.id);
    else expect(node.id).toBe(recorded);
  }

  #unlessDropped(action: () => void): void {
    try {
      action();
    } catch (error) {
      if (!(error instanceof RaftError)) throw error;
    }
  }
}

function runSchedule(seed: number, features: Features): void {
  const random = seeded(seed);
  const cluster = new Cluster(random, features);
  for (let i = 0; i < STEPS; i++) {
    const node = cluster.nodes[random(NODES)];
    const roll = random(1000);
    if (roll < 300 && cluster.network.length > 0) cluster.deliver(random(cluster.network.length), random(20) === 0);
    else if (roll < 330 && cluster.network.length > 0) cluster.lose(random(cluster.network.length));
    else if (roll < 560) cluster.takeReady(node);
    else if (roll < 700) cluster.doAppendWork(node);
    else if (roll < 800) cluster.doApplyWork(node);
    else if (roll < 890) node.raft?.tick();
    else if (roll < 940) cluster.propose(node);
    else if (roll < 955) cluster.proposeConfChange(node);
    else if (roll < 962) node.raft?.transferLeader(BigInt(1 + random(NODES)));
    else if (roll < 970) cluster.compact(node);
    else if (roll < 975) node.raft?.reportUnreachable(BigInt(1 + random(NODES)));
    else if (roll < 985) cluster.crash(node);
    else if (node.raft === undefined) cluster.start(node);
  }
  heal(cluster);
}

/** Restarts all nodes and stops losing messages. A proposal must then commit, and every member must apply it. */
function heal(cluster: Cluster): void {
  for (const node of cluster.nodes) if (node.raft === undefined) cluster.start(node);
  for (let round = 0; round < HEALING_ROUNDS; round++) {
    for (const node of cluster.nodes) {
      node.raft?.tick();
      cluster.takeReady(node);
      while (node.appendWork.length > 0) cluster.doAppendWork(node);
      while (node.applyWork.length > 0) cluster.doApplyWork(node);
    }
    for (let pending = cluster.network.length; pending > 0; pending--) cluster.deliver(0, false);
    const leader = cluster.leader();
    if (leader === undefined) continue;
    // A member that was added after the last snapshot is not in it and cannot restore it, so keep taking snapshots.
    if (round % 10 === 0) cluster.compact(leader);
    if (round % 20 === 0) cluster.propose(leader);
    const status = leader.raft?.status();
    const members = [...(status?.progress.values() ?? [])];
    const allApplied = members.every((member) => cluster.nodes[Number(member.id) - 1].applied === status?.lastIndex);
    if (round > 100 && allApplied && status?.hardState.commit === status?.lastIndex) return;
  }
  throw new Error("the group did not recover");
}

test.each(Array.from({ length: 32 }, (_, seed) => seed))(
  "the safety properties hold for the schedule of seed %i",
  (seed) => {
    const bit = (position: number): boolean => ((seed >> position) & 1) === 1;
    runSchedule(seed, { async: bit(0), preVote: bit(1), checkQuorum: bit(2), small: bit(3), emptyProbes: bit(4) });
  },
);

/**
 * Reads at every node, while partitions leave the leader with one other node. Messages across a partition are delayed until it
 * ends. @returns the number of confirmed reads.
 */
function runPartitionedReads(seed: number): number {
  const random = seeded(seed);
  const features = { async: random(2) === 0, preVote: random(2) === 0, checkQuorum: random(4) === 0, small: false };
  const ids = [1n, 2n, 3n, 4n, 5n];
  const voterCount = 2 + random(4);
  const members = [ids.slice(0, voterCount), ids.slice(voterCount)] as const;
  const cluster = new Cluster(random, features, ...members);
  let pair: (bigint | undefined)[] = [];
  const delayed: Message[] = [];
  for (let i = 0; i < 3 * STEPS; i++) {
    if (i % 1_500 === 0) {
      cluster.network.push(...delayed.splice(0));
      pair = pair.length > 0 ? [] : [cluster.leader()?.id, ids[random(NODES)]];
    }
    const node = cluster.nodes[random(NODES)];
    const roll = random(1000);
    if (roll < 400) {
      const position = random(Math.min(cluster.network.length, 8) || 1);
      const message = cluster.network.at(position);
      if (message === undefined) continue;
      if (pair.includes(message.from) !== pair.includes(message.to))
        delayed.push(...cluster.network.splice(position, 1));
      else if (random(50) === 0) cluster.lose(position);
      else cluster.deliver(position, random(50) === 0);
    } else if (roll < 650) cluster.takeReady(node);
    else if (roll < 800) cluster.doAppendWork(node);
    else if (roll < 900) cluster.doApplyWork(node);
    else if (roll < 950) node.raft?.tick();
    else if (roll < 960) cluster.propose(node);
    else if (roll < 980) cluster.read(node);
    else if (roll < 984) cluster.proposeConfChange(node);
    else if (roll < 985) node.raft?.transferLeader(ids[random(NODES)]);
    else if (roll < 986) cluster.crash(node);
    else if (node.raft === undefined) cluster.start(node);
  }
  return cluster.confirmedReads;
}

const readSeeds = (count: number): number[] =>
  Array.from({ length: count }, (_, at) => 1000 * Number(process.env["QUORATE_SEED"] ?? 0) + at);

test("no read is stale when a leader and the follower that asks confirm it", () => {
  const seeds = readSeeds(Number(process.env["QUORATE_RUNS"] ?? fullOr(200, 40)));
  const confirmed = seeds.reduce((sum, seed) => sum + runPartitionedReads(seed), 0);
  expect(confirmed).toBeGreaterThan(20 * seeds.length);
});

const widerPairs: Record<string, (tracker: Tracker, leader: bigint, asker: bigint) => boolean> = {
  "a learner": ({ config }, _leader, asker) => config.learners.has(asker),
  "two of four or five voters": ({ config: { voters } }, leader, asker) =>
    !voters.joint && leader !== asker && voters.has(leader) && voters.has(asker),
};

test.each(Object.entries(widerPairs))("the checker detects reads that are confirmed with %s", (_name, isAlsoPair) => {
  onTestFinished(
    wrap(Tracker.prototype, "isQuorumPair", function (this: Tracker, isQuorumPair, one, other) {
      return isQuorumPair.call(this, one, other) || isAlsoPair(this, one, other);
    }),
  );
  expect(() => readSeeds(200).forEach(runPartitionedReads)).toThrow(staleRead);
});

test("the checker detects two nodes applying different entries", () => {
  // A node that loses its log after acknowledging entries violates Raft's assumptions, which must be detected.
  const isDetected = Array.from({ length: 30 }, (_, seed) => seed).some((seed) => {
    const random = seeded(seed);
    const cluster = new Cluster(random, { async: false, preVote: false, checkQuorum: false, small: false });
    try {
      for (let i = 0; i < STEPS; i++) {
        const position = random(3);
        const node = cluster.nodes[position];
        const roll = random(100);
        if (roll < 50 && cluster.network.length > 0) cluster.deliver(random(cluster.network.length), false);
        else if (roll < 75) cluster.takeReady(node);
        else if (roll < 88) node.raft?.tick();
        else if (roll < 97) cluster.propose(node);
        else {
          cluster.crash(node);
          cluster.nodes[position] = new SimNode(node.id, node.confState);
          cluster.start(cluster.nodes[position]);
        }
      }
      return false;
    } catch (error) {
      // With other seeds, Raft or the check for two leaders notices the lost log first.
      return error instanceof Error && error.name === "AssertionError" && error.message.includes(DIFFERENT_ENTRIES);
    }
  });
  expect(isDetected).toBe(true);
});
