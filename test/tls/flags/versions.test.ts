/** `--tls-min-version`, `--tls-max-version` and `--cipher-suites`: what a handshake with a real member negotiates. */
import { afterAll, afterEach, beforeAll, describe, expect, test } from "vitest";
import { certificatesMissing } from "../../support/certificates.ts";
import { defaultTimeoutMs } from "../../support/process.ts";
import { handshake, type HandshakeOptions, titleOf, TlsFixture } from "../../support/tls-fixture.ts";
import type { TlsMember } from "../../support/tls-member.ts";

describe.skipIf(certificatesMissing !== undefined)(titleOf("TLS versions"), { timeout: 2 * defaultTimeoutMs }, () => {
  let tls: TlsFixture;

  beforeAll(() => {
    tls = new TlsFixture();
  });
  afterEach(() => tls.stopMembers());
  afterAll(() => tls.close());

  const start = (...flags: string[]): Promise<TlsMember> => tls.start([...tls.clientTlsFlags(), ...flags]);

  /** The negotiated version and cipher suite; undefined if the handshake fails. */
  const negotiate = (
    member: TlsMember,
    clientOptions: Omit<HandshakeOptions, "authority"> = {},
  ): Promise<string | undefined> =>
    handshake(
      member,
      { authority: tls.authority, pair: tls.client, ...clientOptions },
      (socket) => `${socket.getProtocol()} ${socket.getCipher().name}`,
    );

  test("with a maximum version and cipher suites, only TLS 1.2 with those suites is accepted", async () => {
    const member = await start("--tls-max-version=TLS1.2", "--cipher-suites=TLS_ECDHE_ECDSA_WITH_AES_256_GCM_SHA384");
    expect(await negotiate(member)).toBe("TLSv1.2 ECDHE-ECDSA-AES256-GCM-SHA384");
    const other = { ciphers: "ECDHE-ECDSA-AES128-GCM-SHA256", maxVersion: "TLSv1.2" } as const;
    expect(await negotiate(member, other)).toBeUndefined();
    expect(await negotiate(member, { minVersion: "TLSv1.3" })).toBeUndefined();
    expect(await member.waitForLine("tls: no cipher suite supported by both client and server")).toBe(true);
    expect(await tls.acceptsClient(member, tls.client)).toBe(true);
  });

  test.each([
    ["a minimum version of 1.3", "--tls-min-version=TLS1.3"],
    ["only TLS 1.3 cipher suites, as in Go", "--cipher-suites=TLS_AES_128_GCM_SHA256"],
  ])("%s: older versions are rejected", async (_what, flag) => {
    const member = await start(flag);
    expect(await negotiate(member)).toMatch(/^TLSv1\.3 /);
    expect(await negotiate(member, { maxVersion: "TLSv1.2" })).toBeUndefined();
  });
});
