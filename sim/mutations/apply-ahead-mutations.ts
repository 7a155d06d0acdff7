/** Violations of the guarantees in docs/decisions/0021-apply-ahead.md. */
import { PeerTransport } from "../../src/peer/transport.ts";
import { Raft } from "../../src/raft/raft.ts";
import { RawNode } from "../../src/raft/raw-node.ts";
import { ApplyAhead } from "../../src/server/consensus/apply-ahead.ts";
import { LogBacklog } from "../../src/server/consensus/log-backlog.ts";
import { RaftView } from "../../src/server/consensus/raft-node.ts";
import { type Message, MessageType } from "../../src/wire/raft/types.ts";
import { type Undo, wrap } from "../world/wrap.ts";
import type { Mutation } from "./mutation.ts";

const hints = { applyAhead: true, faults: ["compareHashes"] } as const;

export const applyAheadMutations = {
  "ahead-acknowledges": {
    description: "a follower acknowledges appends before its fsync",
    hints,
    install: () => {
      const undos = [
        wrap(Raft.prototype, "send", function (this: Raft, send, message) {
          send.call(this, message);
          if (message.type !== MessageType.AppResp || message.to === this.id) return;
          this.messagesAfterAppend.pop();
          this.messages.push({ ...message, type: MessageType.Unreachable });
        }),
        // The Raft loop asserts that no acknowledgement takes this path, so it passes under another type.
        wrap(PeerTransport.prototype, "send", function (this: PeerTransport, send, messages) {
          const restored = (message: Message): Message =>
            message.type === MessageType.Unreachable ? { ...message, type: MessageType.AppResp } : message;
          send.call(this, messages.map(restored));
        }),
      ];
      return () => undos.forEach((undo) => undo());
    },
  },
  "ahead-commits-database": {
    description: "database commits do not wait for the WAL",
    hints,
    install: () => wrap(ApplyAhead.prototype, "walBarrier", () => undefined),
  },
  "ahead-unbounded": {
    description: "the lead over the WAL has no bound",
    hints: { ...hints, scarceMemory: true },
    install: () => replaceGetter(LogBacklog.prototype, "unsavedBytes", () => 0),
  },
  "ahead-changes-membership": {
    description: "membership changes are applied ahead of the WAL",
    hints: { ...hints, faults: ["grow", "shrink", "slowDisk"], pace: { meanMs: 700, longestMs: 3_000 } },
    install: () =>
      wrap(RawNode.prototype, "applyAhead", function (this: RawNode, applyAhead) {
        return applyAhead.call(this, () => true);
      }),
  },
  "ahead-reports-applied": {
    description: "a member reports its applied index as durable",
    hints,
    install: () =>
      replaceGetter(RaftView.prototype, "durableIndex", function (this: RaftView) {
        return this.appliedIndex;
      }),
  },
} satisfies Record<string, Mutation>;

function replaceGetter<This extends object, Name extends keyof This>(
  target: This,
  name: Name,
  get: (this: This) => This[Name],
): Undo {
  const descriptor = Object.getOwnPropertyDescriptor(target, name)!;
  Object.defineProperty(target, name, { ...descriptor, get });
  return () => void Object.defineProperty(target, name, descriptor);
}
