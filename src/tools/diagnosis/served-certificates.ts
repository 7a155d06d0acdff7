/** Reads the certificates on the client and peer ports of members that do not report them. */
import type { CertificateExpiry, ClusterAccess } from "./connections.ts";
import { isTimeout, type SurveyedMember } from "./survey.ts";

/** A member logs a handshake that it rejects, so a caller that polls must not repeat it every time. */
const reuseMs = 30_000;
/** A member that has timed out may be paused, and must not cost a second timeout. */
const silentWaitMs = 1_000;

export interface ServedCertificate extends CertificateExpiry {
  /** The flag that sets it. */
  readonly use: string;
}

export class ServedCertificates {
  readonly #access: ClusterAccess;
  readonly #recent = new Map<
    string,
    { readonly atMs: number; readonly result: Promise<CertificateExpiry | undefined> }
  >();

  constructor(access: ClusterAccess) {
    this.#access = access;
  }

  async of({ endpoint, peerUrls, error }: SurveyedMember): Promise<ServedCertificate[]> {
    // An upstream member that cannot join its peers serves only its peer URL.
    const isSilent = isTimeout(error);
    const urls = [
      ["--cert-file", isSilent ? undefined : endpoint],
      ["--peer-cert-file", peerUrls.find((url) => url.startsWith("https:"))],
    ] as const;
    const served = await Promise.all(
      urls.map(async ([use, url]) => {
        const expiry = url === undefined ? undefined : await (isSilent ? this.#readBriefly(url) : this.#read(url));
        return expiry === undefined ? [] : [{ use, ...expiry }];
      }),
    );
    return served.flat();
  }

  /** A handshake that takes longer continues, and the next call gets its result. */
  #readBriefly(url: string): Promise<CertificateExpiry | undefined> {
    return new Promise((resolve, reject) => {
      const timer = this.#access.clock.setTimer(() => resolve(undefined), silentWaitMs);
      void this.#read(url)
        .then(resolve, reject)
        .finally(() => timer.cancel());
    });
  }

  #read(url: string): Promise<CertificateExpiry | undefined> {
    const atMs = this.#access.clock.monotonic();
    for (const [key, entry] of this.#recent) if (atMs - entry.atMs >= reuseMs) this.#recent.delete(key);
    const entry = this.#recent.get(url) ?? { atMs, result: this.#access.serverCertificate(url) };
    this.#recent.set(url, entry);
    return entry.result;
  }
}
