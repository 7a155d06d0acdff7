/** The certificates of a test cluster with mutual TLS for clients and peers. */
import { CertificateAuthority, type Pair } from "./certificates.ts";

export interface ClusterTls {
  readonly authority: CertificateAuthority;
  /** Shared by all members. */
  readonly server: Pair;
  readonly client: Pair;
}

/** @param user - the common name of the client certificate. By default, clients use the members' certificate. */
export function issueCertificates(folder: string, user?: string): ClusterTls {
  const authority = new CertificateAuthority(folder);
  const server = authority.sign("member", { usage: ["serverAuth", "clientAuth"], names: ["IP:127.0.0.1"] });
  return { authority, server, client: user === undefined ? server : authority.sign(user) };
}

/** The files that a client needs. */
export function securityOf({ authority, client }: ClusterTls): { certFile: string; keyFile: string; caFile: string } {
  return { certFile: client.cert, keyFile: client.key, caFile: authority.cert };
}
