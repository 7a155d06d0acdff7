/** A stand-in for cert-manager's CA issuer. */
import { execFileSync } from "node:child_process";
import { mkdtempSync, readFileSync } from "node:fs";
import { join } from "node:path";
import type { KubeObject } from "../kubernetes/api-client.ts";
import { CertificateAuthority } from "../support/certificates.ts";

interface CertificateSpec {
  readonly secretName: string;
  readonly commonName: string;
  readonly dnsNames?: readonly string[];
  readonly usages: readonly string[];
}

/** Every instance has the same subject and a key of its own. */
export class CaIssuer {
  readonly #authority: CertificateAuthority;

  constructor(folder: string) {
    this.#authority = new CertificateAuthority(mkdtempSync(join(folder, "issuer-")));
  }

  /** Renews the CA certificate as with `rotationPolicy: Never`. */
  renewWithSameKey(): void {
    const args = ["req", "-x509", "-new", "-key", "ca.key", "-subj", "/CN=ca", "-days", "730", "-out", "ca.crt"];
    execFileSync("openssl", args, { cwd: this.#authority.folder });
  }

  /** The Secret for a Certificate object. */
  issue(certificate: KubeObject): KubeObject {
    const { secretName, commonName, dnsNames = [], usages } = certificate.spec as unknown as CertificateSpec;
    const { cert, key } = this.#authority.sign(commonName, {
      usage: usages.filter((usage) => usage.endsWith(" auth")).map((usage) => usage.replace(" auth", "Auth")),
      names: dnsNames.map((name) => `DNS:${name}`),
    });
    const files = Object.entries({ "tls.crt": cert, "tls.key": key, "ca.crt": this.#authority.cert });
    const data = Object.fromEntries(files.map(([name, path]) => [name, readFileSync(path, "base64")]));
    return { apiVersion: "v1", kind: "Secret", metadata: { ...certificate.metadata, name: secretName }, data };
  }
}
