/**
 * Fair scheduling between the identities that use this member. They contend while more than one of them has sent a
 * key-value request recently. Otherwise requests bypass the tenant's queues, and its jobs run like any other.
 */
import type { UnaryCall } from "../../grpc/calls.ts";
import { identityOf } from "../contract/client-identity.ts";
import type { Member, RequestOwner } from "../contract/member.ts";
import { type QueuedMethod, Tenant } from "./tenant.ts";
import type { ClientCall, WaitingRequests } from "./waiting-requests.ts";

/** An identity is active for this long after a request, or up to twice as long. */
const activeMs = 1000;
/** Further identities are scheduled as one. */
const tenantsMax = 1024;
const overflowIdentity = "";

interface Entry {
  readonly tenant: Tenant;
  /** It has sent a request since the last sweep. */
  isRecent: boolean;
}

export class Tenants {
  readonly #member: Member;
  readonly #waiting: WaitingRequests;
  readonly #active = new Map<string, Entry>();

  constructor(member: Member, waiting: WaitingRequests) {
    this.#member = member;
    this.#waiting = waiting;
    member.lifecycle.every(activeMs, () => this.#sweep());
  }

  /** Charges the call to its identity, and handles it now or in that identity's turn. @see Tenant.submit */
  submit<Call extends ClientCall>(call: Call, bytes: Uint8Array, method: QueuedMethod<Call>): void {
    const { auth, config } = this.#member;
    if (!config.fairScheduling) return method.handle(call, bytes);
    const name = identityOf(call, auth).tenant;
    const entry = this.#active.get(name) ?? this.#activate(this.#active.size < tenantsMax ? name : overflowIdentity);
    entry.isRecent = true;
    const { tenant } = entry;
    call.holder.share = tenant.share;
    if (tenant.share.isContended || tenant.hasWaiting) tenant.submit(call, bytes, method);
    else method.handle(call, bytes);
  }

  /** @see Tenant.releaseWrites */
  releaseWrites(call: ClientCall): void {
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
      deadline: call.deadline,
      get cancelled() {
        return call.cancelled;
      },
    };
  }

  #find(call: ClientCall): Entry | undefined {
    return this.#active.get(identityOf(call, this.#member.auth).tenant) ?? this.#active.get(overflowIdentity);
  }

  #activate(name: string): Entry {
    let entry = this.#active.get(name);
    if (entry !== undefined) return entry;
    const member = this.#member;
    const isApplying = (): boolean => member.raft.appliedIndex < member.raft.commitIndex;
    entry = { tenant: new Tenant(member.platform.clock, this.#waiting, isApplying), isRecent: true };
    this.#active.set(name, entry);
    if (this.#active.size > 2) entry.tenant.share.isContended = true;
    else this.#updateContention();
    return entry;
  }

  #sweep(): void {
    for (const [name, entry] of this.#active) {
      if (!entry.isRecent && !entry.tenant.hasWaiting) this.#active.delete(name);
      entry.isRecent = false;
    }
    this.#updateContention();
  }

  #updateContention(): void {
    for (const { tenant } of this.#active.values()) tenant.share.isContended = this.#active.size > 1;
  }
}
