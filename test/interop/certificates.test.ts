/**
 * Compares the verdicts of etcd's TLS code and quorate's on several hundred client, server and peer certificates, both
 * in the verifier alone and in real handshakes. `UPDATE=1` records upstream's verdicts for the tests that run without
 * Go.
 */
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { afterAll, beforeAll, describe, expect, test } from "vitest";
import { SeededRandom } from "../../src/platform/virtual/random.ts";
import { parseCertificate } from "../../src/x509/certificate.ts";
import { CertificateError } from "../../src/x509/certificate-error.ts";
import { handshakeWith } from "../support/certificate-handshake.ts";
import type { CertificateCase } from "../support/certificate-matrix.ts";
import { comparable, matrices, verifyCase, verdictLines } from "../support/certificate-verdicts.ts";
import { alternativeNames, makeCertificate } from "../support/generated-certificates.ts";
import { defaultTimeoutMs, removeFolder, runSync, temporaryFolder } from "../support/process.ts";
import { buildGo, buildMs, hasGo } from "./go-build.ts";

const title = `certificate verification compared with Go${hasGo ? "" : " (skipped: Go is not installed)"}`;

describe.skipIf(!hasGo).each(matrices)(`${title}: $name`, { timeout: 5 * defaultTimeoutMs }, (suite) => {
  const { matrix, toolchain, verdictsFile } = suite;
  let folder = "";
  let program = "";
  let cases: readonly CertificateCase[] = [];
  /** Go's verdicts; empty for an accepted certificate. */
  let verdicts: readonly string[] = [];

  beforeAll(() => {
    folder = temporaryFolder();
    program = join(folder, "verdicts");
    buildGo("go-client/verdicts", program, { GOTOOLCHAIN: toolchain });
    const listener = makeCertificate({ extensions: [alternativeNames("DNS:localhost")] });
    writeFileSync(join(folder, "server.crt"), listener.pem);
    writeFileSync(join(folder, "server.key"), listener.key.export({ type: "pkcs8", format: "pem" }));
    cases = matrix();
    const described = cases.map(({ role, host, chain, trusted }) => ({
      role,
      host,
      chain: chain.map(({ pem }) => pem).join(""),
      key: chain[0].key.export({ type: "pkcs8", format: "pem" }),
      trusted: trusted.map(({ pem }) => pem).join(""),
    }));
    verdicts = (runGoProgram("judge", "cases.json", described) as string[]).map(comparable);
    if (process.env["UPDATE"] !== undefined) writeFileSync(verdictsFile, verdictLines(cases, verdicts));
  }, buildMs);
  afterAll(() => removeFolder(folder));

  function runGoProgram(mode: string, file: string, input: unknown): unknown {
    writeFileSync(join(folder, file), JSON.stringify(input));
    const { code, stdout, stderr } = runSync(program, [mode, folder]);
    expect([code, stderr]).toEqual([0, ""]);
    return JSON.parse(stdout);
  }

  test("every certificate of the matrix gets the same verdict and reason as in Go", async () => {
    const quorate = await Promise.all(cases.map(verifyCase));
    expect(verdictLines(cases, quorate)).toBe(verdictLines(cases, verdicts));
  });

  test("a handshake succeeds exactly when Go accepts the certificate", async () => {
    const differences: string[] = [];
    for (const [index, each] of cases.entries()) {
      const rejection = await handshakeWith(each, folder);
      if ((rejection === "") !== (verdicts[index] === "")) differences.push(`${each.id}: ${rejection || "accepted"}`);
    }
    expect(differences).toEqual([]);
  });

  // Corruption also reaches the names, which quorate parses as Go 1.26 does.
  if (suite.name !== "general") return;

  test("of 10,000 corrupted certificates, the parser accepts exactly those that Go parses", () => {
    const random = new SeededRandom(20_261_218);
    const intact = cases.flatMap(({ chain }) => chain.slice(0, 2));
    const corrupted = Array.from({ length: 10_000 }, () => {
      const der = Buffer.from(intact[random.below(intact.length)].der);
      for (let count = 1 + random.below(2); count > 0; count--) der[random.below(der.length)] = random.uint32() & 0xff;
      return der;
    });
    const readable = runGoProgram(
      "parse",
      "certificates.json",
      corrupted.map((der) => der.toString("base64")),
    ) as boolean[];
    const differences = corrupted.filter((der, index) => canRead(der) !== readable[index]);
    expect(differences.map((der) => der.toString("base64"))).toEqual([]);
    expect(readable.filter((each) => each).length).toBeGreaterThan(1000);
  });
});

function canRead(der: Uint8Array): boolean {
  try {
    parseCertificate(der);
    return true;
  } catch (error) {
    if (error instanceof CertificateError) return false;
    throw error;
  }
}
