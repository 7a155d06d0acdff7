/** The fields of a certificate that error messages and logs show. */
export interface Description {
  readonly subject: { readonly text: string };
  readonly issuer: { readonly text: string };
  readonly notBeforeMs: number;
  readonly notAfterMs: number;
}

/** Why a certificate was rejected. Error messages match Go's crypto/x509, because operators search for them. */
export type Refusal =
  /** It does not chain to a trusted root. */
  | "unknownAuthority"
  /** It, or one of its issuers, is outside its validity period. */
  | "expired"
  | "other";

export class CertificateError extends Error {
  override readonly name = "CertificateError";
  readonly refusal: Refusal;
  /** The certificate at fault, if known: the leaf or one of its issuers. */
  readonly certificate: Description | undefined;

  constructor(message: string, refusal: Refusal = "other", certificate?: Description) {
    super(message);
    this.refusal = refusal;
    this.certificate = certificate;
  }
}
