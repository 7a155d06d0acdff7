/** quorate's verdicts on the certificate matrix, in the format of Go's recorded verdicts. */
import { join } from "node:path";
import { runToCompletion } from "../../src/base/steps.ts";
import { checkClientAddress } from "../../src/platform/node/certificate-checks.ts";
import { NodeResolver } from "../../src/platform/node/resolver.ts";
import { Trust } from "../../src/platform/node/trust.ts";
import { parseCertificate } from "../../src/x509/certificate.ts";
import { type CertificateCase, certificateMatrix, mlDsaMatrix } from "./certificate-matrix.ts";
import { root } from "./process.ts";

const testdata = join(root, "src", "platform", "node", "testdata");

/** Each matrix with the Go that judges it, and the file of its verdicts. */
export const matrices = [
  // The toolchain of etcd 3.6.18 and 3.7.5. Go 1.27 parses names and IPv4-mapped addresses differently.
  { name: "general", matrix: certificateMatrix, toolchain: "go1.26.12", verdictsFile: join(testdata, "verdicts.txt") },
  // The installed Go, which is 1.27 or newer.
  { name: "ML-DSA", matrix: mlDsaMatrix, toolchain: "local", verdictsFile: join(testdata, "ml-dsa-verdicts.txt") },
];

/** The error if the certificate is rejected; empty if it is accepted. */
export async function verifyCase({ role, host, chain, trusted }: CertificateCase): Promise<string> {
  try {
    const roots = trusted.map(({ der }) => parseCertificate(der));
    const other = role === "server" ? ({ name: "server", host } as const) : ({ name: "client" } as const);
    const presented = chain.map(({ der }) => der);
    const [certificate] = runToCompletion(new Trust(() => roots).verify(presented, other, Date.now()));
    if (role === "peer") await checkClientAddress(certificate, "127.0.0.1", new NodeResolver());
    return "";
  } catch (error) {
    return comparable((error as Error).message);
  }
}

/** Masks timestamps, because the certificates are generated for each run. */
export function comparable(text: string): string {
  return text.replace(/\d{4}-\d\d-\d\dT[\d:]+(?:Z|[+-]\d\d:\d\d)/g, "TIME");
}

/** One line each: `id: accepted` or `id: x509: ...`. */
export function verdictLines(cases: readonly CertificateCase[], verdicts: readonly string[]): string {
  return cases.map(({ id }, index) => `${id}: ${verdicts[index] || "accepted"}\n`).join("");
}
