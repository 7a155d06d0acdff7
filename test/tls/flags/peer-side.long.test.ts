/**
 * The TLS flags of the peer listener, on real members: which peers are accepted, and which certificate a member
 * presents.
 */
import { afterAll, afterEach, beforeAll, describe, expect, test } from "vitest";
import { certificatesMissing } from "../../support/certificates.ts";
import { defaultTimeoutMs } from "../../support/process.ts";
import { titleOf, TlsFixture } from "../../support/tls-fixture.ts";
import { etcdctl, type TlsMember } from "../../support/tls-member.ts";

describe.skipIf(certificatesMissing !== undefined)(
  titleOf("TLS flags for peers"),
  { timeout: 2 * defaultTimeoutMs },
  () => {
    let tls: TlsFixture;

    beforeAll(() => {
      tls = new TlsFixture();
    });
    afterEach(() => tls.stopMembers());
    afterAll(() => tls.close());

    const start = (...flags: string[]): Promise<TlsMember> =>
      tls.start([...tls.peerTlsFlags(), ...flags], { peerScheme: "https", clientScheme: "http" });

    test("--peer-cert-allowed-cn and --peer-crl-file: only named and unrevoked peers", async () => {
      const { authority, server } = tls;
      const member = await start("--peer-cert-allowed-cn=server,second", `--peer-crl-file=${authority.revoke()}`);
      const second = authority.sign("second");
      expect(await tls.acceptsPeer(member, second)).toBe(true);
      expect(await tls.acceptsPeer(member, authority.sign("third"))).toBe(false);
      expect(await member.waitForLine("client certificate authentication failed")).toBe(true);
      authority.revoke(second);
      expect(await tls.acceptsPeer(member, second)).toBe(false);
      expect(await tls.acceptsPeer(member, server)).toBe(true);
      expect(await member.waitForLine("rejected connection on peer endpoint")).toBe(true);
    });

    test("--peer-cert-allowed-hostname: only peers whose certificate is for one of the hosts", async () => {
      const member = await start("--peer-cert-allowed-hostname=localhost,other.example");
      expect(await tls.acceptsPeer(member, tls.server)).toBe(true);
      expect(await tls.acceptsPeer(member, tls.client)).toBe(false);
    });

    test("a peer's certificate must be valid for its source address", async () => {
      const member = await start();
      expect(await tls.acceptsPeer(member, tls.server)).toBe(true);
      // As in etcd, a certificate without SANs is accepted from any address.
      expect(await tls.acceptsPeer(member, tls.client)).toBe(true);
      const elsewhere = tls.authority.sign("elsewhere", { names: ["IP:192.0.2.1"] });
      expect(await tls.acceptsPeer(member, elsewhere)).toBe(false);
      expect(await member.waitForLine("x509: certificate is valid for 192.0.2.1, not 127.0.0.1")).toBe(true);
      const unresolvable = tls.authority.sign("nobody", { names: ["DNS:nobody.invalid"] });
      expect(await tls.acceptsPeer(member, unresolvable)).toBe(false);
    });

    test.each(["--peer-skip-client-san-verification", "--experimental-peer-skip-client-san-verification"])(
      "%s disables the source address check",
      async (flag) => {
        const elsewhere = tls.authority.sign("elsewhere-too", { names: ["IP:192.0.2.1"] });
        expect(await tls.acceptsPeer(await start(flag), elsewhere)).toBe(true);
      },
    );

    test("a member presents --peer-client-cert-file and --peer-client-key-file to its peers", async () => {
      const forServers = tls.authority.sign("server-only", { usage: ["serverAuth"], names: ["IP:127.0.0.1"] });
      const { cert, key } = tls.authority.sign("peer-client");
      const plain = [...tls.peerTlsFlags(forServers), "--peer-cert-allowed-cn=server-only,peer-client"];
      const withClientPair = [...plain, `--peer-client-cert-file=${cert}`, `--peer-client-key-file=${key}`];

      // The second member can present only its server certificate, which lacks the clientAuth usage.
      const flags = [withClientPair, plain];
      const [first] = await tls.launchPair((index) => ({ clientScheme: "http", flags: flags[index] }));
      expect(await first.waitForLine("x509: certificate specifies an incompatible key usage")).toBe(true);
      await tls.stopMembers();

      const members = await tls.launchPair(() => ({ clientScheme: "http", flags: withClientPair }));
      for (const member of members) await member.ready();
      expect(etcdctl([`--endpoints=${members[0].endpoint}`, "put", "a", "b"]).stdout).toBe("OK\n");
    });
  },
);
