/** The fields of a certificate that error messages and logs show. */
export interface CertificateSummary {
  readonly subject: { readonly text: string };
  readonly issuer: { readonly text: string };
  readonly notBeforeMs: number;
  readonly notAfterMs: number;
}

/** Why a certificate was rejected. Error messages match Go's crypto/x509, because operators search for them. */
export type RejectionReason =
  /** It does not chain to a trusted root. */
  | "unknownAuthority"
  /** It, or one of its issuers, is outside its validity period. */
  | "expired"
  | "other";

export class CertificateError extends Error {
  override readonly name = "CertificateError";
  readonly reason: RejectionReason;
  /** The certificate at fault, if known: the leaf or one of its issuers. */
  readonly certificate: CertificateSummary | undefined;

  constructor(message: string, refusal: RejectionReason = "other", certificate?: CertificateSummary) {
    super(message);
    this.reason = refusal;
    this.certificate = certificate;
  }
}
