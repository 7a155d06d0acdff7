/** Why a leader sends a follower a further snapshot. The keys are the `cause` of its log line and of `quorate_server_follower_snapshots`. */
export const snapshotCauses = {
  "not-installed": {
    reason: "the transfer failed, or the follower rejected or lost the snapshot",
    advice: "The server logs of both members have the error.",
  },
  "no-response": {
    reason: "the follower stopped responding before it had caught up",
    advice: "Check whether it was restarted, or cut off from the leader.",
  },
  "too-slow": {
    reason: "clients write faster than the follower takes entries",
    advice: "Give it a faster disk, link or CPU, or reduce the write rate.",
  },
  "volume-full": {
    reason: "the leader's WAL volume has no space for the entries that are written meanwhile",
    advice: "Enlarge that volume, or reduce the write rate.",
  },
  "wal-unreadable": {
    reason: "the leader could not read the entries from its WAL",
    advice: "Check the leader's server log and its disk, or transfer leadership with `etcdctl move-leader`.",
  },
} as const;

export type SnapshotCause = keyof typeof snapshotCauses;
