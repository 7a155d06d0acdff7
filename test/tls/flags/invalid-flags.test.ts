/** With contradictory TLS flags or missing files, the member refuses to start with etcd's message. */
import { afterAll, afterEach, beforeAll, describe, expect, test } from "vitest";
import { certificatesMissing } from "../../support/certificates.ts";
import { defaultTimeoutMs, program, runSync } from "../../support/process.ts";
import { titleOf, TlsFixture } from "../../support/tls-fixture.ts";

const halfClientPair = "ClientKeyFile and ClientCertFile must both be present or both absent";
const missingFile = "open /nowhere: no such file or directory";

describe.skipIf(certificatesMissing !== undefined)(
  titleOf("invalid TLS flags"),
  { timeout: 2 * defaultTimeoutMs },
  () => {
    let tls: TlsFixture;

    beforeAll(() => {
      tls = new TlsFixture();
    });
    afterEach(() => tls.stopMembers());
    afterAll(() => tls.close());

    test.each([
      ["--cipher-suites=TLS_X", 'unexpected TLS cipher suite \\"TLS_X\\"'],
      ["--cipher-suites=TLS_RSA_WITH_RC4_128_SHA", "TLS cipher suite TLS_RSA_WITH_RC4_128_SHA is insecure"],
      [
        "--cipher-suites=TLS_AES_128_GCM_SHA256 --tls-min-version=TLS1.3",
        "cipher suites cannot be configured when only TLS1.3 is enabled",
      ],
      ["--tls-min-version=TLS1.1", 'unexpected TLS version \\"TLS1.1\\" (must be one of: TLS1.2, TLS1.3)'],
      [
        "--tls-min-version=TLS1.3 --tls-max-version=TLS1.2",
        "min version (TLS1.3) is greater than max version (TLS1.2)",
      ],
      ["--client-cert-file=/nowhere", `${halfClientPair}: key: , cert: /nowhere]`],
      ["--client-cert-file=/nowhere --client-key-file=/nowhere", missingFile],
      ["--peer-client-key-file=/nowhere", `${halfClientPair}: key: /nowhere, cert: ]`],
      ["--peer-client-cert-file=/nowhere --peer-client-key-file=/nowhere", missingFile],
      ["--peer-trusted-ca-file=/nowhere", missingFile],
      ["--client-crl-file=/nowhere", missingFile],
      [
        "--peer-cert-allowed-cn=a --peer-cert-allowed-hostname=b --peer-cert-file=x --peer-key-file=y",
        'AllowedCNs and AllowedHostnames are mutually exclusive (cns=[\\"a\\"], hostnames=[\\"b\\"])',
      ],
    ])("%s", async (flags, reason) => {
      const member = await tls.launch([...tls.clientTlsFlags(), ...flags.split(" ")]);
      expect(await member.exit()).toBe(1);
      expect(await member.waitForLine(reason)).toBe(true);
    });
  },
);

test("help names every TLS flag", () => {
  const { stdout } = runSync(program("etcd"), ["--help"]);
  for (const name of ["--client-crl-file", "--auto-tls", "--peer-auto-tls", "--self-signed-cert-validity"]) {
    expect(stdout).toContain(name);
  }
});
