/**
 * Transferring and verifying a snapshot can outlast the sender's term, and Raft ignores messages of earlier terms. But a
 * snapshot is committed state, which every later leader has too, so a follower takes it as if its current leader had sent it.
 */
import type { RawNode } from "../../raft/raw-node.ts";
import { type Message, NONE } from "../../wire/raft/types.ts";

export function inCurrentTerm(message: Message, node: Pick<RawNode, "term" | "lead" | "isLeader">): Message {
  if (message.term >= node.term || node.lead === NONE || node.isLeader) return message;
  // A sender that was deposed before it read its database may include entries that this follower's leader lacks. In the
  // rare case that they have an earlier term, that leader is deposed too, and cannot commit with the acknowledgement.
  if (message.snapshot === undefined || message.snapshot.metadata.term > message.term) return message;
  return { ...message, term: node.term, from: node.lead };
}
