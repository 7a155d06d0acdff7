/**
 * What etcd's own TLS code says of some hundred certificates, and what ours says: the same, for clients, servers and peers, in
 * the verifier alone and on sockets. `UPDATE=1` writes Go's verdicts down for the tests that need nothing but npm.
 */
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { afterAll, beforeAll, describe, expect, test } from "vitest";
import { SeededRandom } from "../../src/platform/virtual/random.ts";
import { parseCertificate } from "../../src/x509/certificate.ts";
import { CertificateError } from "../../src/x509/certificate-error.ts";
import { handshakeWith } from "../support/certificate-handshake.ts";
import { type CertificateCase, certificateMatrix } from "../support/certificate-matrix.ts";
import { comparable, judgeCase, verdictLines, verdictsFile } from "../support/certificate-verdicts.ts";
import { alternativeNames, makeCertificate } from "../support/made-certificates.ts";
import { patienceMs, removeFolder, runToEnd, temporaryFolder } from "../support/process.ts";
import { buildGo, buildMs, hasGo } from "./go-build.ts";

const title = `certificates as Go judges them${hasGo ? "" : " (skipped: Go is not here)"}`;

describe.skipIf(!hasGo)(title, { timeout: 5 * patienceMs }, () => {
  let folder = "";
  let program = "";
  let cases: readonly CertificateCase[] = [];
  /** Go's; empty for a certificate that is taken. */
  let verdicts: readonly string[] = [];

  beforeAll(() => {
    folder = temporaryFolder();
    program = join(folder, "verdicts");
    buildGo("go-client/verdicts", program);
    const listener = makeCertificate({ extensions: [alternativeNames("DNS:localhost")] });
    writeFileSync(join(folder, "server.crt"), listener.pem);
    writeFileSync(join(folder, "server.key"), listener.key.export({ type: "pkcs8", format: "pem" }));
    cases = certificateMatrix();
    const described = cases.map(({ role, host, chain, trusted }) => ({
      role,
      host,
      chain: chain.map(({ pem }) => pem).join(""),
      key: chain[0].key.export({ type: "pkcs8", format: "pem" }),
      trusted: trusted.map(({ pem }) => pem).join(""),
    }));
    verdicts = (ask("judge", "cases.json", described) as string[]).map(comparable);
    if (process.env["UPDATE"] !== undefined) writeFileSync(verdictsFile, verdictLines(cases, verdicts));
  }, buildMs);
  afterAll(() => removeFolder(folder));

  function ask(mode: string, file: string, question: unknown): unknown {
    writeFileSync(join(folder, file), JSON.stringify(question));
    const { code, stdout, stderr } = runToEnd(program, [mode, folder]);
    expect([code, stderr]).toEqual([0, ""]);
    return JSON.parse(stdout);
  }

  test("no certificate of the matrix gets another verdict than from Go, nor another reason", async () => {
    const ours = await Promise.all(cases.map(judgeCase));
    expect(verdictLines(cases, ours)).toBe(verdictLines(cases, verdicts));
  });

  test("nobody gets through on a socket whom Go refuses, and everybody whom Go takes", async () => {
    const differences: string[] = [];
    for (const [index, each] of cases.entries()) {
      const refusal = await handshakeWith(each, folder);
      if ((refusal === "") !== (verdicts[index] === "")) differences.push(`${each.id}: ${refusal || "taken"}`);
    }
    expect(differences).toEqual([]);
  });

  test("of ten thousand damaged certificates those can be read that Go reads", () => {
    const random = new SeededRandom(20_261_218);
    const whole = cases.flatMap(({ chain }) => chain.slice(0, 2));
    const damaged = Array.from({ length: 10_000 }, () => {
      const der = Buffer.from(whole[random.below(whole.length)].der);
      for (let count = 1 + random.below(2); count > 0; count--) der[random.below(der.length)] = random.uint32() & 0xff;
      return der;
    });
    const readable = ask(
      "parse",
      "certificates.json",
      damaged.map((der) => der.toString("base64")),
    ) as boolean[];
    const differences = damaged.filter((der, index) => canRead(der) !== readable[index]);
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
