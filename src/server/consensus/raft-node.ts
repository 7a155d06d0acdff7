/** Configures the Raft core, adapts its logging to etcd's logger name, and exposes a live view of its state. */
import { formatId } from "../../membership/member.ts";
import type { Membership } from "../../membership/membership.ts";
import { streamQueueBytesMax } from "../../peer/limits.ts";
import type { Logger } from "../../platform/logger.ts";
import type { Random } from "../../platform/random.ts";
import type { RaftLogger } from "../../raft/logger.ts";
import { RawNode } from "../../raft/raw-node.ts";
import type { Storage } from "../../raft/storage.ts";
import { NONE } from "../../wire/raft/types.ts";
import { electionTicksOf, type MemberConfig } from "../contract/config.ts";
import type { RaftState } from "../contract/member.ts";
import type { Applied } from "./applied.ts";
import type { ApplyAhead } from "./apply-ahead.ts";

/** Maximum bytes of entries in one message to a peer, and in flight to the state machine. */
const MESSAGE_BYTES_MAX = 1024 * 1024;
/** Maximum number of in-flight appends per follower. */
const INFLIGHT_MESSAGES_MAX = 512;
/** The same for followers that apply ahead. A stalled one acknowledges nothing, so each write takes a message. */
const INFLIGHT_MESSAGES_AHEAD_MAX = 16_384;

/**
 * Maximum bytes of in-flight appends per follower. The leader retains them even after it has compacted its log. They fill at most
 * half of the stream's queue, and half of the log backlog of a follower with the same budget, so that neither drops them.
 */
function inflightBytesMax({ memory }: MemberConfig): number {
  return Math.max(MESSAGE_BYTES_MAX, Math.min(memory.raftLogBytes, streamQueueBytesMax) / 2);
}

export interface RaftNodeParts {
  readonly config: MemberConfig;
  readonly memberId: bigint;
  readonly storage: Storage;
  readonly random: Random;
  readonly log: Logger;
}

export function createRaftNode({ config, memberId, storage, random, log }: RaftNodeParts): RawNode {
  return new RawNode({
    id: memberId,
    electionTicks: electionTicksOf(config),
    heartbeatTicks: 1,
    storage,
    random: (limit) => Math.floor(random.float() * limit),
    logger: raftLogger(log),
    asyncStorageWrites: true,
    messageBytesMax: MESSAGE_BYTES_MAX,
    inflightCountMax: config.applyAhead ? INFLIGHT_MESSAGES_AHEAD_MAX : INFLIGHT_MESSAGES_MAX,
    inflightBytesMax: inflightBytesMax(config),
    emptyRepeatedProbes: true,
    pairConfirmsReads: true,
    checkQuorum: true,
    preVote: config.preVote,
  });
}

/** Demoted from info to debug: with asynchronous storage, several responses routinely acknowledge the same entry. */
const NOISY_MESSAGE_SUFFIX = "missing from unstable log; ignoring";

const loggerFields = { logger: "raft" };

function raftLogger(log: Logger): RaftLogger {
  const fields = loggerFields;
  return {
    debug: (message) => log.debug(message, fields),
    info: (message) =>
      message.endsWith(NOISY_MESSAGE_SUFFIX) ? log.debug(message, fields) : log.info(message, fields),
    warn: (message) => log.warn(message, fields),
    error: (message) => log.error(message, fields),
  };
}

/** Logs a leader change with the messages of etcd-io/raft. */
export function logLeaderChange(log: Logger, { id, term, lead }: RawNode, before: bigint): void {
  const [own, old, now] = [id, before, lead].map(formatId);
  let change = `changed leader from ${old} to ${now}`;
  if (lead === NONE) change = `lost leader ${old}`;
  else if (before === NONE) change = `elected leader ${now}`;
  log.withCaller("raft").info(`raft.node: ${own} ${change} at term ${term}`, loggerFields);
}

/** A live, read-only view of the Raft state. */
export class RaftView implements RaftState {
  readonly #node: RawNode;
  readonly #applied: Applied;
  readonly #membership: Membership;
  readonly #ahead: ApplyAhead;

  constructor(node: RawNode, ahead: ApplyAhead, applied: Applied, membership: Membership) {
    this.#node = node;
    this.#ahead = ahead;
    this.#applied = applied;
    this.#membership = membership;
  }

  get term(): number {
    return this.#node.term;
  }
  get leaderId(): bigint {
    return this.#node.lead;
  }
  get isLeader(): boolean {
    return this.#node.isLeader;
  }
  get isLearner(): boolean {
    return this.#membership.member(this.#node.id)?.isLearner ?? false;
  }
  get commitIndex(): number {
    return this.#node.committed;
  }
  get appliedIndex(): number {
    return this.#applied.index;
  }
  get durableIndex(): number {
    return this.#ahead.durableIndex;
  }
  get appliedTerm(): number {
    return this.#applied.term;
  }
}
