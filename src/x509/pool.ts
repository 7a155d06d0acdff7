/** A set of certificates, indexed for finding issuers. */
import { equalBytes, latin1Of } from "../base/bytes.ts";
import type { Certificate } from "./certificate.ts";

export class CertificatePool {
  /** By DER-encoded subject, which several certificates may share. */
  readonly #bySubject = new Map<string, Certificate[]>();

  constructor(certificates: readonly Certificate[]) {
    for (const certificate of certificates) {
      const key = latin1Of(certificate.rawSubject);
      const others = this.#bySubject.get(key);
      if (others === undefined) this.#bySubject.set(key, [certificate]);
      else if (!others.some(({ raw }) => equalBytes(raw, certificate.raw))) others.push(certificate);
    }
  }

  has({ raw, rawSubject }: Certificate): boolean {
    return this.#bySubject.get(latin1Of(rawSubject))?.some((other) => equalBytes(other.raw, raw)) ?? false;
  }

  /**
   * The candidate issuers of a certificate, most likely first: those whose key identifier matches, then those where one
   * side has none, then the rest. A key identifier is only a hint.
   */
  issuersOf({ rawIssuer, authorityKeyId }: Certificate): Certificate[] {
    const candidates = this.#bySubject.get(latin1Of(rawIssuer)) ?? [];
    const rank = ({ subjectKeyId }: Certificate): number => {
      const [subjectId, authorityId] = [subjectKeyId ?? new Uint8Array(), authorityKeyId ?? new Uint8Array()];
      if (equalBytes(subjectId, authorityId)) return 0;
      return subjectId.length === 0 || authorityId.length === 0 ? 1 : 2;
    };
    return candidates.toSorted((first, other) => rank(first) - rank(other));
  }
}
