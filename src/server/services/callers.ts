/**
 * Identifies the caller: the user of the token in the call's metadata, or else of the client's certificate. With
 * authentication disabled, every caller is `anonymous`, except in a proposal.
 *
 * @see etcd server/auth/store.go, `AuthInfoFromCtx`, `AuthInfoFromTLS`.
 */
import { createHash } from "node:crypto";
import { type Caller, anonymous } from "../../auth/caller.ts";
import { bareToken } from "../../auth/tokens.ts";
import type { UnaryCall } from "../../grpc/calls.ts";
import { EtcdError } from "../../wire/errors.ts";
import type { Member } from "../contract/member.ts";

/** The parts of a call that identify its caller. */
export type IdentifiedCall = Pick<UnaryCall, "metadata" | "tls">;

const fingerprintLength = 12;

/** The token a call carries. */
export function tokenOf(call: Pick<UnaryCall, "metadata">): string | undefined {
  const token = call.metadata("token") ?? call.metadata("authorization");
  return token === undefined ? undefined : bareToken(token);
}

export class Callers {
  readonly #member: Member;

  constructor(member: Member) {
    this.#member = member;
  }

  /** @throws {EtcdError} `invalidAuthToken`. Without credentials the caller is `anonymous`. */
  of(call: IdentifiedCall): Caller {
    const { auth } = this.#member;
    if (!auth.isEnabled) return anonymous;
    const token = tokenOf(call);
    if (token === undefined) return this.#ofCertificate(call) ?? anonymous;
    try {
      return auth.callerOf(token);
    } catch (error) {
      const log = this.#member.platform.log.withCaller("server/services/callers.ts");
      log.warn("invalid auth token", { "token-fingerprint": fingerprint(token) });
      throw error;
    }
  }

  /** As {@link of}. Authentication may be enabled before the entry is applied, so a certificate always counts, as in etcd. */
  ofProposal(call: IdentifiedCall): Caller {
    return this.#member.auth.isEnabled ? this.of(call) : (this.#ofCertificate(call) ?? anonymous);
  }

  /** Whether the call has a token, valid or not, or a certificate that names a user. */
  hasCredentials(call: IdentifiedCall): boolean {
    return tokenOf(call) !== undefined || this.#ofCertificate(call) !== undefined;
  }

  /** Whether {@link requireAdmin} passes. */
  isAdmin(call: IdentifiedCall): boolean {
    const { auth } = this.#member;
    const token = tokenOf(call);
    const caller = token === undefined ? this.#ofCertificate(call) : auth.tokens.identify(token, auth.revision);
    return auth.authorizer.isAdmin(caller ?? anonymous);
  }

  /** Requires any authenticated caller. @throws {EtcdError} `userEmpty`, `invalidAuthToken`. */
  require(call: IdentifiedCall): void {
    if (this.#member.auth.isEnabled && this.of(call) === anonymous) throw new EtcdError("userEmpty");
  }

  /** @throws {EtcdError} as {@link require}, and `userNotFound`, `permissionDenied`. */
  requireAdmin(call: IdentifiedCall): void {
    const { auth } = this.#member;
    if (auth.isEnabled) auth.authorizer.requireAdmin(this.of(call));
  }

  /** The log index that must be applied before the call's token can be validated; 0 if no wait is needed. */
  awaitedIndex(call: IdentifiedCall): number {
    const { auth, raft } = this.#member;
    if (!auth.isEnabled) return 0;
    const token = tokenOf(call);
    const index = token === undefined ? 0 : auth.tokens.awaitedIndex(token);
    return index > raft.appliedIndex ? index : 0;
  }

  /** The gateway connects with the server's own certificate, which does not identify its client. */
  #ofCertificate(call: IdentifiedCall): Caller | undefined {
    const { auth, config } = this.#member;
    if (!config.clientCertAuth || call.tls?.verified !== true) return undefined;
    if (call.metadata("grpcgateway-accept") !== undefined) return undefined;
    return { username: call.tls.commonName ?? "", revision: auth.revision };
  }
}

/** Identifies a token in the server log without revealing it. */
function fingerprint(token: string): string {
  return createHash("sha256").update(token).digest("hex").slice(0, fingerprintLength);
}
