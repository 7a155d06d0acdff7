/**
 * Merges messages queued for the same stream when that loses no information.
 *
 *     App 5..6   commit 4 ┐                          AppResp to 6 ┐
 *     App 7..7   commit 5 ├─► App 5..7  commit 7     AppResp to 7 ├─► AppResp to 7
 *     App (none) commit 7 ┘                          AppResp (no) ┘   AppResp (no)
 *
 * One event loop iteration on the leader often produces several appends for a follower: new entries, forwarded proposals, a
 * commit index. Each costs the follower a response, and each response costs the leader a step. To either Raft core, a
 * merge looks as if the entries had been proposed together, or a response had been superseded by a later one. Raft
 * tolerates both from any peer, including upstream etcd.
 */
import { type Message, MessageType } from "../wire/raft/types.ts";

/** Maximum entries in a merged append. An append from the Raft core may have more. */
const MERGED_ENTRIES_MAX = 1024;
/** Maximum entry data in a merged append. */
const MERGED_BYTES_MAX = 512 << 10;

/** The merged message that replaces `before`; undefined if the two cannot be merged. */
export function mergeMessages(before: Message, message: Message): Message | undefined {
  if (before.type !== message.type || before.term !== message.term || before.from !== message.from) return undefined;
  if (message.type === MessageType.App) return mergeAppends(before, message);
  if (message.type === MessageType.AppResp) return laterAcknowledgement(before, message);
  return undefined;
}

function mergeAppends(before: Message, message: Message): Message | undefined {
  const { entries } = before;
  const lastTerm = entries.length === 0 ? before.logTerm : entries[entries.length - 1].term;
  if (message.index !== before.index + entries.length || message.logTerm !== lastTerm) return undefined;
  if (entries.length === 0) return message.commit >= before.commit ? message : undefined;
  const commit = Math.max(before.commit, message.commit);
  if (message.entries.length === 0) return { ...before, commit };
  if (entries.length + message.entries.length > MERGED_ENTRIES_MAX) return undefined;
  if (bytesOf(before) + bytesOf(message) > MERGED_BYTES_MAX) return undefined;
  return { ...before, entries: [...entries, ...message.entries], commit };
}

/** An acknowledgement of an index implies all earlier indexes. */
function laterAcknowledgement(before: Message, message: Message): Message | undefined {
  return before.reject || message.reject || message.index < before.index ? undefined : message;
}

function bytesOf({ entries }: Message): number {
  let bytes = 0;
  for (let index = 0; index < entries.length; index++) bytes += entries[index].data.length;
  return bytes;
}
