/** An operating procedure that must end with the same result on quorate and on upstream etcd. */
import type { Release } from "../interop/upstream-etcd.ts";
import type { Machine } from "./machine.ts";
import type { Site } from "./site.ts";

export interface Runbook {
  readonly name: string;
  /** Whether it also runs under `QUORATE_SAMPLE=1`. */
  readonly sample?: true;
  /** Why it does not run on upstream. */
  readonly quorateOnly?: string;
  /** The upstream release to compare with and to migrate from. Default: 3.7. */
  readonly release?: Release;
  /** The flags of every member, in addition to its addresses and mutual TLS. */
  readonly flags?: readonly string[];
  /** @param machines - stopped, and without data. */
  run(machines: readonly Machine[], site: Site): Promise<void>;
}

/** With these flags, a member that misses 150 writes needs a Raft snapshot. */
export const shortRaftLog: readonly string[] = ["--snapshot-count=20", "--snapshot-catchup-entries=10"];

export const initialCorruptCheck = "--feature-gates=InitialCorruptCheck=true";
