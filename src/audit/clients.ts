/** Identifies the client of a call. The result, with its encoded fields, is cached on the connection. */
import type { AuthStore } from "../auth/auth-store.ts";
import { bareToken } from "../auth/tokens.ts";
import type { CallOrigin, MeteredCall } from "../grpc/calls.ts";
import { type Address, addressText } from "../platform/address.ts";
import { encodeName } from "../wire/exact-names.ts";
import { shareOf } from "./queue.ts";
import { ascii, quoted } from "./record-buffer.ts";
import { type AuditRule, Selector } from "./rules.ts";

const agentBytesMax = 128;

export interface AuditClient {
  /** The JSON members that identify the client, each after a comma. */
  readonly fragment: Uint8Array;
  readonly user: string | undefined;
  readonly selector: Selector;
  /** See {@link shareOf}. */
  readonly share: number;
}

interface CallClient extends AuditClient {
  readonly token: string | undefined;
  readonly userAgent: string | undefined;
  readonly isAuthEnabled: boolean;
  /** The token may become valid when this member applies the entry that assigns it. */
  readonly hasUnknownToken: boolean;
}

export function auditClient(
  rules: readonly AuditRule[],
  remote: Address,
  { protocol, tls, userAgent }: CallOrigin,
  user?: string,
): AuditClient {
  const { commonName, serialNumber } =
    tls?.verified === true ? tls : { commonName: undefined, serialNumber: undefined };
  const fields = {
    user: user === undefined ? undefined : encodeName(user),
    certificate: commonName,
    serial: serialNumber,
    address: addressText(remote),
    // A header value has one character per byte.
    agent: userAgent === undefined ? undefined : Buffer.from(userAgent.slice(0, agentBytesMax + 1), "latin1"),
    protocol,
  };
  const members = Object.entries(fields).map(([name, value]) =>
    value === undefined ? "" : `,"${name}":${quoted(value, name === "agent" ? agentBytesMax : undefined)}`,
  );
  return {
    fragment: ascii(members.join("")),
    user,
    selector: new Selector(rules, user, commonName),
    share: shareOf(user ?? commonName ?? ("host" in remote ? remote.host : remote.path)),
  };
}

export class AuditClients {
  readonly #auth: Pick<AuthStore, "isEnabled" | "tokens">;
  readonly #rules: readonly AuditRule[];
  readonly #certificatesNameUsers: boolean;

  constructor(auth: Pick<AuthStore, "isEnabled" | "tokens">, rules: readonly AuditRule[], clientCertAuth: boolean) {
    this.#auth = auth;
    this.#rules = rules;
    this.#certificatesNameUsers = clientCertAuth;
  }

  /** Call when the request arrives, because it may invalidate its own token. */
  of(call: MeteredCall): AuditClient {
    const isAuthEnabled = this.#auth.isEnabled;
    const token = isAuthEnabled ? (call.metadata("token") ?? call.metadata("authorization")) : undefined;
    const userAgent = call.origin === undefined ? call.metadata("user-agent") : call.origin.userAgent;
    const known = call.connectionNotes?.audit as CallClient | undefined;
    const isSame = known?.isAuthEnabled === isAuthEnabled && known.token === token && known.userAgent === userAgent;
    if (isSame && !known.hasUnknownToken) return known;
    const user = token === undefined ? this.#certificateUser(call) : this.#auth.tokens.userOf(bareToken(token));
    const hasUnknownToken = token !== undefined && user === undefined;
    const origin = call.origin ?? { protocol: "grpc", tls: call.tls, userAgent };
    const { fragment, selector, share } = auditClient(this.#rules, call.remote, origin, user);
    const client: CallClient = { fragment, user, selector, share, token, userAgent, isAuthEnabled, hasUnknownToken };
    if (call.connectionNotes !== undefined) call.connectionNotes.audit = client;
    return client;
  }

  /** The client at the end of a call. @param arrived - from {@link of}. */
  atEnd(call: MeteredCall, arrived: AuditClient): AuditClient {
    return (arrived as CallClient).hasUnknownToken ? this.of(call) : arrived;
  }

  #certificateUser({ tls }: MeteredCall): string | undefined {
    return this.#auth.isEnabled && this.#certificatesNameUsers && tls?.verified === true ? tls.commonName : undefined;
  }
}
