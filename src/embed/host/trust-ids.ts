/** IDs by which `doctor` compares one member's certificate with another's CA bundle: it is trusted if they share one. */
import { createHash } from "node:crypto";
import { chainLengthMax, issuersOf } from "../../platform/node/issuers.ts";
import type { Certificate } from "../../x509/certificate.ts";

const authoritiesMax = 64;

/** Names each certificate and its issuer. An issuer that this member does not have is known only by its name. */
export function chainIds(chain: readonly Certificate[], authorities: readonly Certificate[]): string[] {
  const sent = chain.slice(0, chainLengthMax);
  return sent.flatMap((certificate) => {
    const issuers = issuersOf([certificate], [...authorities, ...sent.filter((one) => one !== certificate)]);
    return [keyId(certificate), ...(issuers.length > 0 ? issuers.map(keyId) : [hash(certificate.rawIssuer)])];
  });
}

export function bundleIds(authorities: readonly Certificate[]): string[] {
  return authorities.length > authoritiesMax ? [] : authorities.flatMap((one) => [keyId(one), hash(one.rawSubject)]);
}

/** The same for a CA that was renewed with its key, and different for a new CA of the same name. */
function keyId({ rawSubject, rawPublicKey }: Certificate): string {
  return hash(Buffer.concat([rawSubject, rawPublicKey]));
}

function hash(bytes: Uint8Array): string {
  return createHash("sha256").update(bytes).digest("hex").slice(0, 32);
}
