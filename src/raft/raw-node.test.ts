import { expect, test } from "vitest";
import { decodeConfChange } from "../wire/raft/conf-change-codec.ts";
import {
  ConfChangeType,
  createMessage,
  EntryType,
  isLocalThread,
  LOCAL_APPEND_THREAD,
  MessageType,
  NONE,
} from "../wire/raft/types.ts";
import type { Message } from "../wire/raft/types.ts";
import type { RaftConfig } from "./config.ts";
import { MemoryStorage } from "./memory-storage.ts";
import { RawNode } from "./raw-node.ts";
import { PENDING_READS_MAX } from "./read-only.ts";
import type { Ready } from "./ready.ts";

const silent = { debug: () => {}, info: () => {}, warn: () => {}, error: () => {} };
const text = (value: string): Uint8Array => new TextEncoder().encode(value);

function storageWith(voters: bigint[]): MemoryStorage {
  const storage = new MemoryStorage();
  const confState = { voters, learners: [], votersOutgoing: [], learnersNext: [], autoLeave: false };
  storage.applySnapshot({ data: new Uint8Array(), metadata: { confState, index: 5, term: 1 } });
  return storage;
}

function configWith(storage: MemoryStorage, options: Partial<RaftConfig> = {}): RaftConfig {
  return {
    id: 1n,
    electionTicks: 10,
    heartbeatTicks: 1,
    storage,
    random: () => 0,
    logger: silent,
    messageBytesMax: Infinity,
    inflightCountMax: 256,
    ...options,
  };
}

/** Processes Readys until none is left, and returns them. */
function drain(node: RawNode, storage: MemoryStorage): Ready[] {
  const readys: Ready[] = [];
  while (node.hasReady()) {
    const ready = node.ready();
    readys.push(ready);
    if (ready.hardState !== undefined) storage.setHardState(ready.hardState);
    storage.append(ready.entries);
    node.advance();
  }
  return readys;
}

function singleLeader(options: Partial<RaftConfig> = {}): { node: RawNode; storage: MemoryStorage } {
  const storage = storageWith([1n]);
  const node = new RawNode(configWith(storage, options));
  node.campaign();
  drain(node, storage);
  return { node, storage };
}

test("a leader ignores an acknowledgement beyond its last index", () => {
  const storage = storageWith([1n, 2n]);
  const node = new RawNode(configWith(storage));
  const respond = (type: MessageType, index: number): void => {
    node.step({ ...createMessage(type, 1n), from: 2n, term: node.term, index });
    drain(node, storage);
  };
  node.campaign();
  drain(node, storage);
  respond(MessageType.VoteResp, 0);
  respond(MessageType.AppResp, 7);
  expect([node.isLeader, node.lastIndex, node.committed]).toEqual([true, 6, 5]);
  respond(MessageType.AppResp, 6);
  expect(node.committed).toBe(6);
});

test("a probed follower gets entries once, however many heartbeats it responds to, and recovers from their loss", () => {
  const storage = storageWith([1n, 2n]);
  const node = new RawNode(configWith(storage, { emptyRepeatedProbes: true }));
  /** The number of entries in each append that results. */
  const respond = (type: MessageType, index = 0): number[] => {
    node.step({ ...createMessage(type, 1n), from: 2n, term: node.term, index });
    const messages = drain(node, storage).flatMap((ready) => ready.messages);
    return messages.filter((message) => message.type === MessageType.App).map(({ entries }) => entries.length);
  };
  node.campaign();
  drain(node, storage);
  expect(respond(MessageType.VoteResp)).toEqual([1]);
  for (let round = 0; round < 3; round++) {
    node.propose(text("a"));
    expect(respond(MessageType.HeartbeatResp)).toEqual([0]);
  }
  expect(respond(MessageType.AppResp, 5)).toEqual([4]);
  expect(respond(MessageType.AppResp, 5)).toEqual([]);
  respond(MessageType.AppResp, 9);
  expect(node.committed).toBe(9);
});

test("a follower that acknowledges a repeated probe's entries is sent the commit index at once", () => {
  const storage = storageWith([1n, 2n, 3n]);
  const node = new RawNode(configWith(storage, { emptyRepeatedProbes: true }));
  const respond = (from: bigint, type: MessageType, index = 0): Message[] => {
    node.step({ ...createMessage(type, 1n), from, term: node.term, index });
    return drain(node, storage).flatMap((ready) => ready.messages);
  };
  node.campaign();
  drain(node, storage);
  respond(2n, MessageType.VoteResp);
  respond(2n, MessageType.AppResp, 6);
  respond(3n, MessageType.HeartbeatResp);
  expect(respond(3n, MessageType.AppResp, 6)).toMatchObject([{ to: 3n, index: 6, commit: 6 }]);
});

test("a follower's read is confirmed at once, and a follower that lags also gets the commit index in a heartbeat", () => {
  const storage = storageWith([1n, 2n, 3n]);
  const node = new RawNode(configWith(storage, { pairConfirmsReads: true }));
  const receive = (from: bigint, type: MessageType, fields: Partial<Message> = {}): Message[] => {
    node.step({ ...createMessage(type, 1n), from, term: node.term, ...fields });
    return drain(node, storage).flatMap((ready) => ready.messages);
  };
  const read = (from: bigint): Message[] =>
    receive(from, MessageType.ReadIndex, { entries: [{ type: EntryType.Normal, term: 0, index: 0, data: text("r") }] });
  const [heartbeat, response] = [{ type: MessageType.Heartbeat }, { type: MessageType.ReadIndexResp, index: 6 }];
  node.campaign();
  drain(node, storage);
  receive(2n, MessageType.VoteResp);
  receive(2n, MessageType.AppResp, { index: 6 });
  expect(read(2n)).toMatchObject([response]);
  expect(read(3n)).toMatchObject([{ ...heartbeat, to: 3n }, response]);
  node.propose(text("a"));
  drain(node, storage);
  expect(read(2n)).toMatchObject([{ ...heartbeat, to: 2n, commit: 6 }, response]);
  // The leader's own request, which a former leader has forwarded back.
  expect(read(1n)).toMatchObject([heartbeat, heartbeat]);
});

test("a single voter confirms a read only after it has committed an entry of its term", () => {
  const storage = storageWith([1n]);
  // Acknowledged before a crash that lost the commit index.
  storage.append([{ type: EntryType.Normal, term: 1, index: 6, data: text("a") }]);
  storage.setHardState({ term: 1, vote: 1n, commit: 5 });
  const node = new RawNode(configWith(storage));
  node.campaign();
  node.ready();
  node.advance();
  expect([node.isLeader, node.committed]).toEqual([true, 5]);
  node.readIndex(text("read"));
  expect(drain(node, storage).flatMap(({ readStates }) => readStates)).toEqual([{ index: 7, context: text("read") }]);
});

test.each(["RemoveNode", "AddLearnerNode"] as const)(
  "after its own %s a leader needs the last voter to confirm a read",
  (type) => {
    const { node, storage } = singleLeader();
    const change = { id: 0n, context: text("") };
    node.applyConfChange({ ...change, type: ConfChangeType.AddNode, nodeId: 2n });
    node.applyConfChange({ ...change, type: ConfChangeType[type], nodeId: 1n });
    const context = text("read");
    node.readIndex(context);
    expect(drain(node, storage).flatMap(({ readStates }) => readStates)).toEqual([]);
    node.step({ ...createMessage(MessageType.HeartbeatResp, 1n), from: 2n, term: node.term, context });
    expect(drain(node, storage).flatMap(({ readStates }) => readStates)).toEqual([{ index: 6, context }]);
  },
);

test("a single voter elects itself after its election timeout and commits proposals", () => {
  const storage = storageWith([1n]);
  const node = new RawNode(configWith(storage));
  for (let i = 0; i < 9; i++) node.tick();
  expect(node.hasReady()).toBe(false);
  node.tick();
  drain(node, storage);
  expect(node.isLeader).toBe(true);
  expect(node.lead).toBe(1n);

  node.propose(text("a"));
  const readys = drain(node, storage);
  expect(readys.flatMap((ready) => ready.committedEntries)).toEqual([
    { type: EntryType.Normal, term: 1, index: 7, data: text("a") },
  ]);
  expect(node.committed).toBe(7);
});

test("a batch is appended as a whole, with one acknowledgement", () => {
  const storage = storageWith([1n]);
  const node = new RawNode(configWith(storage, { asyncStorageWrites: true }));
  const work: Message[] = [];
  const takeWork = (): void => {
    while (node.hasReady()) work.push(...node.ready().messages);
  };
  const doWork = (): Message[] => {
    const done: Message[] = [];
    for (takeWork(); work.length > 0; takeWork()) {
      const message = work.shift()!;
      expect(isLocalThread(message.to)).toBe(true);
      if (message.to === LOCAL_APPEND_THREAD) storage.append(message.entries);
      for (const response of message.responses) node.step(response);
      done.push(message);
    }
    return done;
  };
  node.campaign();
  doWork();

  node.proposeBatch([text("a"), text("b"), text("c")]);
  const [append, commit, apply] = doWork();
  expect(append.entries.map((entry) => entry.index)).toEqual([7, 8, 9]);
  expect(append.responses.map((response) => response.type)).toEqual([
    MessageType.AppResp,
    MessageType.StorageAppendResp,
  ]);
  // The commit index is written without waiting for anything, while the entries are applied.
  expect(commit).toMatchObject({ type: MessageType.StorageAppend, term: 1, vote: 1n, commit: 9, responses: [] });
  expect(apply.type).toBe(MessageType.StorageApply);
  expect(apply.entries.map((entry) => entry.data)).toEqual([text("a"), text("b"), text("c")]);
  expect(node.status().applied).toBe(9);
});

test("only a write of the term, the vote or entries requires fsync", () => {
  const { node, storage } = singleLeader();
  node.propose(text("a"));
  const [write, commit] = drain(node, storage);
  expect(write.mustSync).toBe(true);
  expect(commit).toMatchObject({ mustSync: false, hardState: { term: 1, vote: 1n, commit: 7 }, entries: [] });
});

test("proposals are dropped with an error when there is no leader", () => {
  const node = new RawNode(configWith(storageWith([1n, 2n])));
  expect(() => node.propose(text("a"))).toThrow("raft proposal dropped");
  expect(() => node.proposeBatch([text("a")])).toThrow("raft proposal dropped");
});

test("proposals beyond the uncommitted limit are dropped, and the log does not change", () => {
  const storage = storageWith([1n]);
  const node = new RawNode(configWith(storage, { uncommittedBytesMax: 4 }));
  node.campaign();
  drain(node, storage);
  node.propose(text("long first one"));
  const { lastIndex } = node.status();
  expect(() => node.propose(text("b"))).toThrow("raft proposal dropped");
  expect(node.status().lastIndex).toBe(lastIndex);
  drain(node, storage);
  node.propose(text("b"));
  expect(node.status().lastIndex).toBe(lastIndex + 1);
});

test("local message types from a peer, and responses from an unknown peer, are rejected", () => {
  const node = new RawNode(configWith(storageWith([1n, 2n])));
  const hup = createMessage(MessageType.Hup, 1n);
  hup.from = 2n;
  expect(() => node.step(hup)).toThrow("raft: cannot step raft local message");
  const strangerResponse = createMessage(MessageType.AppResp, 1n);
  strangerResponse.from = 9n;
  expect(() => node.step(strangerResponse)).toThrow("raft: cannot step as peer not found");
});

test("a message delivered twice appends twice, and neither copy changes the other", () => {
  const { node, storage } = singleLeader();
  const forwarded = createMessage(MessageType.Prop, 1n);
  forwarded.from = 2n;
  forwarded.entries = [{ type: EntryType.Normal, term: 0, index: 0, data: text("x") }];
  node.step(forwarded);
  node.step(forwarded);
  drain(node, storage);
  expect(storage.entries(7, 9, Infinity)).toEqual([
    { type: EntryType.Normal, term: 1, index: 7, data: text("x") },
    { type: EntryType.Normal, term: 1, index: 8, data: text("x") },
  ]);
});

test("malformed requests from a peer are dropped", () => {
  const { node } = singleLeader();
  const read = createMessage(MessageType.ReadIndex, 1n);
  read.from = 2n;
  node.step(read);
  expect(node.hasReady()).toBe(false);
  const empty = createMessage(MessageType.Prop, 1n);
  empty.from = 2n;
  expect(() => node.step(empty)).toThrow("raft proposal dropped");
  const unknown = createMessage(99 as MessageType, 1n);
  unknown.from = 2n;
  node.step(unknown);
  expect(node.hasReady()).toBe(false);
});

test("pending reads beyond the limit are dropped with a warning", () => {
  const storage = storageWith([1n, 2n]);
  let warnings = 0;
  const logger = { ...silent, warn: () => void warnings++ };
  const node = new RawNode(configWith(storage, { logger }));
  node.campaign();
  drain(node, storage);
  const vote = createMessage(MessageType.VoteResp, 1n);
  vote.from = 2n;
  vote.term = 1;
  node.step(vote);
  drain(node, storage);
  expect(node.isLeader).toBe(true);
  for (let i = 0; i < PENDING_READS_MAX + 2; i++) node.readIndex(text(`read ${i}`));
  expect(warnings).toBe(2);
});

test("bootstrap appends a ConfChange for each peer, committed in term 1", () => {
  const storage = new MemoryStorage();
  const node = new RawNode(configWith(storage));
  node.bootstrap([
    { id: 1n, context: text("one") },
    { id: 2n, context: text("two") },
  ]);
  const ready = node.ready();
  expect(ready.hardState).toEqual({ term: 1, vote: NONE, commit: 2 });
  expect(
    ready.entries.map(({ type, term, index, data }) => ({ type, term, index, change: decodeConfChange(data) })),
  ).toEqual(
    [1n, 2n].map((nodeId, i) => ({
      type: EntryType.ConfChange,
      term: 1,
      index: i + 1,
      change: { id: 0n, type: ConfChangeType.AddNode, nodeId, context: text(["one", "two"][i]) },
    })),
  );
  expect(ready.committedEntries).toEqual(ready.entries);
  expect(node.status().config.voters.toString()).toBe("(1 2)");
});

test("a restart resumes from storage and does not emit applied entries again", () => {
  const { node, storage } = singleLeader();
  node.propose(text("a"));
  node.propose(text("b"));
  drain(node, storage);

  const restarted = new RawNode(configWith(storage, { appliedIndex: 7 }));
  expect(restarted.term).toBe(1);
  expect(restarted.isLeader).toBe(false);
  const committed = drain(restarted, storage).flatMap((ready) => ready.committedEntries);
  expect(committed.map((entry) => entry.index)).toEqual([8]);
});

test("a ConfChange that the application rejects is a no-op", () => {
  const { node } = singleLeader();
  const before = node.status().config;
  node.applyConfChange({ id: 1n, type: ConfChangeType.AddNode, nodeId: NONE, context: new Uint8Array() });
  expect(node.status().config).toEqual(before);
});

test.each<[string, Partial<RaftConfig>, string]>([
  ["no id", { id: NONE }, "cannot use none as id"],
  ["a storage thread's id", { id: LOCAL_APPEND_THREAD }, "cannot use local target as id"],
  ["no heartbeats", { heartbeatTicks: 0 }, "heartbeat tick must be greater than 0"],
  ["elections as fast as heartbeats", { electionTicks: 1 }, "election tick must be greater than heartbeat tick"],
  ["no in-flight messages", { inflightCountMax: 0 }, "max inflight messages must be greater than 0"],
  [
    "an in-flight limit below the message size",
    { inflightBytesMax: 5, messageBytesMax: 6 },
    "max inflight bytes must be >= max message size",
  ],
  ["leases without quorum checks", { readOnly: "leaseBased" }, "CheckQuorum must be enabled"],
])("a configuration with %s is rejected", (_name, options, message) => {
  expect(() => new RawNode(configWith(storageWith([1n]), options))).toThrow(message);
});
