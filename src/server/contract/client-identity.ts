/**
 * Who sent a call, for fair scheduling, the statistics and the audit log. It is resolved once per connection and token,
 * so it may outlive its token. Authorization never uses it: services/callers.ts validates the token of every request.
 */
import type { AuthStore } from "../../auth/auth-store.ts";
import { bareToken } from "../../auth/tokens.ts";
import type { CallOrigin, MeteredCall } from "../../grpc/calls.ts";

export type IdentitySource = Pick<AuthStore, "isEnabled" | "tokens">;

export interface ClientIdentity extends CallOrigin {
  readonly isAuthEnabled: boolean;
  /** As sent; undefined while authentication is disabled. */
  readonly token: string | undefined;
  /** Undefined without a valid token. */
  readonly tokenUser: string | undefined;
  /** The token's user, else the common name of a verified certificate, else empty. */
  readonly name: string;
  /** The IP address, or `unix socket`. */
  readonly host: string;
  /** The name, else the host. Equal for all connections that share the member's resources as one client. */
  readonly tenant: string;
}

/** The identity that the call had when it was first asked for. A request may invalidate its own token. */
export function identityOf(call: MeteredCall, auth: IdentitySource): ClientIdentity {
  const own = call.identity as ClientIdentity | undefined;
  return own === undefined || hasUnknownToken(own) ? currentIdentityOf(call, auth) : own;
}

/** As {@link identityOf}, for a message of a stream during which authentication may have been enabled or disabled. */
export function currentIdentityOf(call: MeteredCall, auth: IdentitySource): ClientIdentity {
  const token = auth.isEnabled ? (call.metadata("token") ?? call.metadata("authorization")) : undefined;
  const userAgent = call.origin === undefined ? call.metadata("user-agent") : call.origin.userAgent;
  const known = (call.identity ?? call.connection?.identity) as ClientIdentity | undefined;
  const isSame = known?.isAuthEnabled === auth.isEnabled && known.token === token && known.userAgent === userAgent;
  if (isSame && !hasUnknownToken(known)) return (call.identity = known);
  const tokenUser = token === undefined ? undefined : auth.tokens.userOf(bareToken(token));
  if (isSame && tokenUser === undefined) return (call.identity = known);
  const { protocol, tls } = call.origin ?? { protocol: "grpc" as const, tls: call.tls };
  const name = tokenUser ?? (tls?.verified === true ? tls.commonName : undefined) ?? "";
  const host = "path" in call.remote ? "unix socket" : call.remote.host.replace(/^::ffff:(?=.*\.)/, "");
  const tenant = name === "" ? `address ${host}` : `name ${name}`;
  const identity = { protocol, tls, userAgent, isAuthEnabled: auth.isEnabled, token, tokenUser, name, host, tenant };
  if (call.connection !== undefined) call.connection.identity = identity;
  return (call.identity = identity);
}

/** The token may become valid when this member applies the entry that assigns it. */
function hasUnknownToken({ token, tokenUser }: ClientIdentity): boolean {
  return token !== undefined && tokenUser === undefined;
}
