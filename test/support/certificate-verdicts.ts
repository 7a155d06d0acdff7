/** quorate's verdicts on the certificate matrix, in the format of Go's recorded verdicts. */
import { join } from "node:path";
import { runToCompletion } from "../../src/base/steps.ts";
import { checkClientAddress } from "../../src/platform/node/certificate-checks.ts";
import { NodeResolver } from "../../src/platform/node/resolver.ts";
import { Trust } from "../../src/platform/node/trust.ts";
import { parseCertificate } from "../../src/x509/certificate.ts";
import type { CertificateCase } from "./certificate-matrix.ts";
import { root } from "./process.ts";

export const verdictsFile = join(root, "src", "platform", "node", "testdata", "verdicts.txt");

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
