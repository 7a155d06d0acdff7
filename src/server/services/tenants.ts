/**
 * Fair scheduling between the identities that use this member. They contend while more than one of them has sent a
 * key-value request recently. Otherwise requests bypass the tenant's queues, and its jobs run like any other.
 */
import type { StreamCall, UnaryCall } from "../../grpc/calls.ts";
import type { Member, RequestOwner } from "../contract/member.ts";
import { type Callers, tokenOf } from "./callers.ts";
import { type QueuedMethod, Tenant, type WaitingMemory } from "./tenant.ts";

/** An identity is active for this long after a request, or up to twice as long. */
const activeMs = 1000;
/** Further identities are scheduled as one. */
const tenantsMax = 1024;
const overflowIdentity = "";

type Call = UnaryCall | StreamCall;

interface Entry {
  readonly tenant: Tenant;
  lastRequestMs: number;
  /** False once it has been removed from the table. */
  isActive: boolean;
}

export class Tenants {
  readonly #member: Member;
  readonly #callers: Callers;
  readonly #memory: WaitingMemory;
  readonly #active = new Map<string, Entry>();
  /** The identity of each connection's last request. */
  readonly #byConnection = new WeakMap<object, { readonly token: string | undefined; readonly entry: Entry }>();
  #sweptMs = 0;

  constructor(member: Member, callers: Callers) {
    this.#member = member;
    this.#callers = callers;
    this.#memory = { bytes: 0, bytesMax: member.config.memory.proposalBytes / 2 };
  }

  get hasWaiting(): boolean {
    return this.#memory.bytes > 0;
  }

  /** Charges the call to its identity, and handles it now or in that identity's turn. @see Tenant.submit */
  submit<C extends Call>(call: C, bytes: Uint8Array, method: QueuedMethod<C>): void {
    // The Raft loop reads the clock at least once per tick, which is precise enough.
    const { nowMs } = this.#member.writeTimeline;
    if (nowMs - this.#sweptMs >= activeMs) this.#sweep(nowMs);
    const entry = this.#known(call) ?? this.#activate(call);
    entry.lastRequestMs = nowMs;
    const { tenant } = entry;
    call.holder.share = tenant.share;
    if (tenant.share.isContended || this.hasWaiting) tenant.submit(call, bytes, method);
    else method.handle(call, bytes);
  }

  /** @see Tenant.releaseWrites */
  releaseWrites(call: Call): void {
    this.#find(call)?.tenant.releaseWrites(call);
  }

  isContended(call: UnaryCall): boolean {
    return call.holder.share?.isContended === true;
  }

  /**
   * The owner of a proposal for the call. Under contention, the proposal counts against its tenant's window.
   *
   * @param units - the work of applying it, besides its puts.
   */
  ownerOf(call: UnaryCall, units = 0): RequestOwner {
    if (!this.isContended(call)) return call;
    return {
      window: this.#find(call)?.tenant.windowFor(units),
      get cancelled() {
        return call.cancelled;
      },
    };
  }

  #find(call: Call): Entry | undefined {
    return this.#known(call) ?? this.#active.get(this.#callers.identityOf(call)) ?? this.#active.get(overflowIdentity);
  }

  #known(call: Call): Entry | undefined {
    const known = call.connectionNotes && this.#byConnection.get(call.connectionNotes);
    return known?.entry.isActive === true && known.token === this.#tokenOf(call) ? known.entry : undefined;
  }

  #tokenOf(call: Call): string | undefined {
    return this.#member.auth.isEnabled ? tokenOf(call) : undefined;
  }

  #activate(call: Call): Entry {
    const own = this.#callers.identityOf(call);
    const identity = this.#active.size < tenantsMax || this.#active.has(own) ? own : overflowIdentity;
    let entry = this.#active.get(identity);
    if (entry === undefined) {
      const member = this.#member;
      const isApplying = (): boolean => member.raft.appliedIndex < member.raft.commitIndex;
      entry = { tenant: new Tenant(member.platform.clock, this.#memory, isApplying), lastRequestMs: 0, isActive: true };
      this.#active.set(identity, entry);
      if (this.#active.size > 2) entry.tenant.share.isContended = true;
      else this.#updateContention();
    }
    const { connectionNotes } = call;
    if (connectionNotes !== undefined) this.#byConnection.set(connectionNotes, { token: this.#tokenOf(call), entry });
    return entry;
  }

  #sweep(nowMs: number): void {
    this.#sweptMs = nowMs;
    for (const [identity, entry] of this.#active) {
      if (nowMs - entry.lastRequestMs < activeMs || entry.tenant.hasWaiting) continue;
      this.#active.delete(identity);
      entry.isActive = false;
    }
    this.#updateContention();
  }

  #updateContention(): void {
    for (const { tenant } of this.#active.values()) tenant.share.isContended = this.#active.size > 1;
  }
}
