/** The other members' space, as they tell it: ours at their peer URLs, Go's etcd at its client URLs while the alarm is raised. */
import type { HttpDialer } from "../../http1/client.ts";
import { formatId, type ClusterMember } from "../../membership/member.ts";
import type { Membership } from "../../membership/membership.ts";
import { askForSpace, type SpaceReport } from "../../peer/space-handler.ts";
import type { Store } from "../../mvcc/store.ts";
import type { Backend } from "../../storage/backend/backend.ts";
import type { Clock } from "../../platform/clock.ts";
import type { Logger } from "../../platform/logger.ts";
import { defragmentUpstreamMember, type UpstreamMemberParts, sizeOfUpstreamMember } from "./upstream-member.ts";
import type { KnownMember } from "./member-space.ts";
import { type LastReclamation, wantsToReclaim } from "./reclaim-rule.ts";

const TIMEOUT_MS = 3_000;

export interface PeerUsageParts {
  readonly memberId: bigint;
  readonly clusterId: bigint;
  readonly membership: Pick<Membership, "members">;
  readonly dialer: HttpDialer;
  readonly goMembers: UpstreamMemberParts;
  /** Whether Go's members are defragmented; ours decide for themselves. */
  readonly reclaims: boolean;
  /** What the same data take in this member's file. */
  readonly own: { readonly backend: Pick<Backend, "sizeNeeded">; readonly store: Pick<Store, "compactRevision"> };
  readonly clock: Clock;
  readonly log: Logger;
}

/** What is remembered of a member between two looks. */
interface Memory {
  kind: KnownMember["kind"];
  /** When it last told its size, or did not have to. */
  toldMs: number;
  isReclaiming: boolean;
  last: LastReclamation | undefined;
  /** Up to where the store was compacted when the member was last defragmented. */
  compactRevision: number;
}

export class PeerUsage {
  readonly #parts: PeerUsageParts;
  readonly #memories = new Map<bigint, Memory>();

  constructor(parts: PeerUsageParts) {
    this.#parts = parts;
  }

  /** Whether this one runs Go's etcd; what was known last when it does not answer. */
  async isGo(id: bigint): Promise<boolean> {
    const member = this.#parts.membership.members().find((one) => one.id === id);
    if (member === undefined) return false;
    const memory = this.#memoryOf(id);
    await this.#ask(member, memory, "GET");
    return memory.kind === "go";
  }

  /** All but this member. */
  look(isArmed: boolean): Promise<KnownMember[]> {
    const { membership, memberId } = this.#parts;
    const others = membership.members().filter(({ id }) => id !== memberId);
    for (const id of this.#memories.keys()) if (!others.some((one) => one.id === id)) this.#memories.delete(id);
    return Promise.all(others.map((member) => this.#lookAt(member, isArmed)));
  }

  /** Tells a member to give its free pages back; does not wait for the end. */
  async reclaim(id: bigint): Promise<void> {
    const member = this.#parts.membership.members().find((one) => one.id === id);
    if (member === undefined) return;
    const memory = this.#memoryOf(id);
    if (memory.kind === "go") void this.#defragment(member, memory);
    else await this.#ask(member, memory, "POST");
  }

  async #lookAt(member: ClusterMember, isArmed: boolean): Promise<KnownMember> {
    const { clock, log } = this.#parts;
    const memory = this.#memoryOf(member.id);
    let space = await this.#ask(member, memory, "GET");
    if (space === undefined && memory.kind === "go" && !isArmed) memory.toldMs = clock.monotonic();
    if (memory.kind === "go" && isArmed) {
      try {
        space = this.#reportOf(await sizeOfUpstreamMember(this.#parts.goMembers, member), memory);
        memory.toldMs = clock.monotonic();
      } catch (error) {
        log.debug("failed to get the database size of a peer", { "remote-member-id": formatId(member.id), error });
      }
    }
    const silentMs = space === undefined ? clock.monotonic() - memory.toldMs : 0;
    return { id: member.id, kind: memory.kind, space, silentMs };
  }

  /** Any of its URLs. Undefined when none answers, or it is not one of ours. */
  async #ask(member: ClusterMember, memory: Memory, method: "GET" | "POST"): Promise<SpaceReport | undefined> {
    const { dialer, clusterId, clock, log } = this.#parts;
    for (const url of member.peerUrls) {
      try {
        const report = await askForSpace(dialer, { url, clusterId, method, timeoutMs: TIMEOUT_MS });
        memory.kind = report === undefined ? "go" : "ours";
        if (report !== undefined) memory.toldMs = clock.monotonic();
        return report;
      } catch (error) {
        log.debug("failed to get the space usage of a peer", { "remote-member-id": formatId(member.id), url, error });
      }
    }
    return undefined;
  }

  #reportOf(known: { size: number; inUse: number; limit: number | undefined }, memory: Memory): SpaceReport {
    const { size, limit = Infinity } = known;
    const { own } = this.#parts;
    // Go's etcd counts as free what a compaction has left only after the next write, and nobody can write now.
    const isOutdated = own.store.compactRevision > memory.compactRevision;
    const inUse = isOutdated ? Math.min(known.inUse, own.backend.sizeNeeded) : known.inUse;
    const need = { nowMs: this.#parts.clock.monotonic(), size, inUse, limit, isArmed: true, last: memory.last };
    const idle = this.#parts.reclaims && wantsToReclaim(need) ? "wanted" : "none";
    return { size, inUse, limit: known.limit, reclaim: memory.isReclaiming ? "running" : idle, oldRevision: 0 };
  }

  async #defragment(member: ClusterMember, memory: Memory): Promise<void> {
    const { clock, log, goMembers } = this.#parts;
    const fields = { "remote-member-id": formatId(member.id) };
    memory.isReclaiming = true;
    memory.compactRevision = this.#parts.own.store.compactRevision;
    const startedMs = clock.monotonic();
    let failures = 0;
    try {
      log.info("defragmenting a member, as the space alarm is raised", fields);
      await defragmentUpstreamMember(goMembers, member);
    } catch (error) {
      failures = (memory.last?.failures ?? 0) + 1;
      const advice = "defragment this member manually: etcdctl defrag";
      log.warn("failed to defragment a member", { ...fields, error, advice });
    }
    memory.isReclaiming = false;
    const endedMs = clock.monotonic();
    memory.last = { way: "copy", endedMs, tookMs: endedMs - startedMs, failures };
  }

  #memoryOf(id: bigint): Memory {
    let memory = this.#memories.get(id);
    if (memory === undefined) {
      memory = {
        kind: "away",
        toldMs: this.#parts.clock.monotonic(),
        isReclaiming: false,
        last: undefined,
        compactRevision: 0,
      };
      this.#memories.set(id, memory);
    }
    return memory;
  }
}
