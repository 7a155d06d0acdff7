/**
 * Certificate path validation by the rules of Go's `Certificate.Verify`. It accepts and rejects the same certificates,
 * with the same error messages.
 *
 * A chain leads from the leaf through the intermediates that the remote end sent to a trust anchor. The anchor need not
 * be self-signed: it may be an intermediate CA or the leaf itself. All candidate issuers are tried, because several may
 * share a name (a CA's old and new key). One valid chain is enough.
 */
import { quote } from "../base/quote.ts";
import { equalBytes } from "../base/bytes.ts";
import type { Steps } from "../base/steps.ts";
import { CertificateError } from "./certificate-error.ts";
import type { Certificate } from "./certificate.ts";
import { checkHost } from "./hostname.ts";
import { constraintViolation } from "./constraint-check.ts";
import { hasValidPolicies } from "./policies.ts";
import type { CertificatePool } from "./pool.ts";
import { type SignatureCheck, signatureProblem } from "./signature.ts";

/** Object identifiers of extended key usages. */
export const usage = { server: "1.3.6.1.5.5.7.3.1", client: "1.3.6.1.5.5.7.3.2", any: "2.5.29.37.0" } as const;

export interface VerifyOptions {
  /** Trusted certificates. */
  readonly roots: CertificatePool;
  /** The certificates that were sent with the leaf. */
  readonly intermediates: CertificatePool;
  readonly nowMs: number;
  /** The remote end's role. */
  readonly usage: typeof usage.server | typeof usage.client;
  /** The DNS name or IP address for which the certificate must be valid; undefined skips the check. */
  readonly host?: string | undefined;
  readonly isSigned: SignatureCheck;
}

/** Maximum signature checks per verification, so that many certificates with the same name cannot exhaust the CPU. */
const signatureChecksMax = 100;
/** Signature checks per slice: about a millisecond, or a few with the largest keys. */
const signatureChecksPerSlice = 4;
const signatureLimitText = "x509: signature check attempts limit reached while verifying certificate chain";

type Chain = readonly Certificate[];

/** @returns the valid chains, at least one, each leaf first. @throws {CertificateError} */
export function* verify(certificate: Certificate, options: VerifyOptions): Steps<Chain[]> {
  const problem = validateCertificate(certificate, "leaf", [], options);
  if (problem !== undefined) throw problem;
  if (options.host !== undefined) checkHost(certificate, options.host);
  const chains = options.roots.has(certificate) ? [[certificate]] : yield* new ChainSearch(options).from(certificate);
  return filterValidChains(chains, options.usage);
}

/** Keeps the chains that satisfy policies, key usage and name constraints. @throws {CertificateError} if none does. */
function filterValidChains(chains: readonly Chain[], requiredUsage: string): Chain[] {
  let [badPolicies, badUsages] = [0, 0];
  let violation: string | undefined;
  const valid = chains.filter((chain) => {
    if (!hasValidPolicies(chain)) badPolicies++;
    else if (!allowsUsage(chain, requiredUsage)) badUsages++;
    else {
      const found = constraintViolation(chain);
      violation ??= found;
      return found === undefined;
    }
    return false;
  });
  if (valid.length > 0) return valid;
  if (violation !== undefined) {
    const text = "x509: a root or intermediate certificate is not authorized to sign for this name";
    throw new CertificateError(`${text}: ${violation}`);
  }
  if (badPolicies === 0) throw new CertificateError("x509: certificate specifies an incompatible key usage");
  const details = [
    ...(badUsages > 0 ? [`${badUsages} candidate chains with incompatible key usage`] : []),
    `${badPolicies} candidate chains with invalid policies`,
  ];
  throw new CertificateError(`x509: no valid chains built: ${details.join(", ")}`);
}

/** Every certificate that lists extended key usages must list this usage or anyExtendedKeyUsage. */
export function allowsUsage(chain: readonly Certificate[], requiredUsage: string): boolean {
  return chain.every(
    ({ extendedUsages }) =>
      extendedUsages.length === 0 || extendedUsages.includes(requiredUsage) || extendedUsages.includes(usage.any),
  );
}

type ChainPosition = "leaf" | "intermediate" | "root";

/** Validates a certificate on its own and as the issuer of the chain `below` it. */
function validateCertificate(
  certificate: Certificate,
  place: ChainPosition,
  below: Chain,
  { nowMs }: Pick<VerifyOptions, "nowMs">,
): CertificateError | undefined {
  const { basicConstraints, notBeforeMs, notAfterMs } = certificate;
  if (certificate.hasUnhandledCritical) {
    return new CertificateError("x509: unhandled critical extension", "other", certificate);
  }
  if (nowMs < notBeforeMs || nowMs > notAfterMs) {
    const limit = nowMs < notBeforeMs ? `before ${timeText(notBeforeMs)}` : `after ${timeText(notAfterMs)}`;
    const text = `x509: certificate has expired or is not yet valid: current time ${timeText(nowMs)} is ${limit}`;
    return new CertificateError(text, "expired", certificate);
  }
  if (place === "intermediate" && basicConstraints?.isAuthority !== true) {
    return new CertificateError("x509: certificate is not authorized to sign other certificates", "other", certificate);
  }
  if (below.length - 1 > (basicConstraints?.pathLengthMax ?? Infinity)) {
    return new CertificateError("x509: too many intermediates for path length constraint", "other", certificate);
  }
  return undefined;
}

/** RFC 3339, to the second. */
export function timeText(ms: number): string {
  return new Date(ms).toISOString().replace(/\.\d+Z$/, "Z");
}

/** Why a candidate issuer was rejected. */
interface Hint {
  readonly reason: string;
  readonly issuer: Certificate;
}

class ChainSearch {
  readonly #options: VerifyOptions;
  #signatureChecks = 0;

  constructor(options: VerifyOptions) {
    this.#options = options;
  }

  /** @throws {CertificateError} when there is no chain. */
  *from(certificate: Certificate): Steps<Chain[]> {
    const found = yield* this.#extend([certificate]);
    if (found instanceof CertificateError) throw found;
    return found;
  }

  /** All paths from the end of a chain to a trust anchor, or an error if there is none. */
  *#extend(chain: Chain): Steps<Chain[] | CertificateError> {
    const { roots, intermediates } = this.#options;
    const child = chain[chain.length - 1];
    const found: Chain[] = [];
    let hint: Hint | undefined;
    // As in Go, the last issuer that was checked determines the error.
    let error: CertificateError | undefined;
    const candidates = [
      ...roots.issuersOf(child).map((issuer) => ({ issuer, place: "root" }) as const),
      ...intermediates.issuersOf(child).map((issuer) => ({ issuer, place: "intermediate" }) as const),
    ];
    for (const { issuer, place } of candidates) {
      if (++this.#signatureChecks > signatureChecksMax) {
        error = new CertificateError(signatureLimitText);
        break;
      }
      if (this.#signatureChecks % signatureChecksPerSlice === 0) yield undefined;
      if (issuer.publicKey === undefined || isInChain(issuer, chain)) continue;
      const reason = signatureProblem(child, issuer, this.#options.isSigned);
      if (reason !== undefined) {
        hint ??= { reason, issuer };
        continue;
      }
      error = validateCertificate(issuer, place, chain, this.#options);
      if (error !== undefined) {
        hint ??= { reason: error.message, issuer };
        continue;
      }
      const extended = place === "root" ? [[...chain, issuer]] : yield* this.#extend([...chain, issuer]);
      if (extended instanceof CertificateError) error = extended;
      else found.push(...extended);
    }
    return found.length > 0 ? found : (error ?? unknownAuthority(hint));
  }
}

/** Detects a loop: the chain already has a certificate with the same subject, key and alternative names. */
function isInChain(certificate: Certificate, chain: Chain): boolean {
  const names = certificate.alternativeNamesValue;
  for (const other of chain) {
    if (!equalBytes(certificate.rawSubject, other.rawSubject)) continue;
    if (!equalBytes(certificate.rawPublicKey, other.rawPublicKey)) continue;
    const otherNames = other.alternativeNamesValue;
    if (names === undefined || otherNames === undefined) return names === otherNames;
    if (equalBytes(names, otherNames)) return true;
  }
  return false;
}

function unknownAuthority(hint: Hint | undefined): CertificateError {
  const text = "x509: certificate signed by unknown authority";
  if (hint === undefined) return new CertificateError(text, "unknownAuthority");
  const { subject, serialNumber } = hint.issuer;
  const name = subject.commonName || subject.organization || `serial:${BigInt(`0x${serialNumber}`)}`;
  const guess = `possibly because of ${quote(hint.reason)} while trying to verify candidate authority certificate`;
  return new CertificateError(`${text} (${guess} ${quote(name)})`, "unknownAuthority");
}
