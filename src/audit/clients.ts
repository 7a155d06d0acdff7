/** The encoded fields and the rules of a client. */
import type { CallOrigin, MeteredCall } from "../grpc/calls.ts";
import { type Address, addressText } from "../platform/address.ts";
import type { ClientIdentity } from "../server/contract/client-identity.ts";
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
  readonly #rules: readonly AuditRule[];
  readonly #certificatesNameUsers: boolean;
  readonly #clients = new WeakMap<ClientIdentity, AuditClient>();

  constructor(rules: readonly AuditRule[], clientCertAuth: boolean) {
    this.#rules = rules;
    this.#certificatesNameUsers = clientCertAuth;
  }

  of({ remote, tls }: MeteredCall, identity: ClientIdentity): AuditClient {
    let client = this.#clients.get(identity);
    if (client !== undefined) return client;
    const { isAuthEnabled, token, tokenUser } = identity;
    const usesCertificate =
      isAuthEnabled && token === undefined && this.#certificatesNameUsers && tls?.verified === true;
    client = auditClient(this.#rules, remote, identity, usesCertificate ? tls.commonName : tokenUser);
    this.#clients.set(identity, client);
    return client;
  }
}
