/** Certificate and CA files are replaced while the members run. */
import { copyFileSync, readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { afterAll, beforeAll, describe, expect, test } from "vitest";
import { CertificateAuthority, certificatesMissing } from "../../support/certificates.ts";
import { defaultTimeoutMs } from "../../support/process.ts";
import { handshake, titleOf, TlsFixture } from "../../support/tls-fixture.ts";
import { clientFlags, etcdctl } from "../../support/tls-member.ts";

/** The certificate, key and trusted CA files of one member. */
class MemberFiles {
  readonly cert: string;
  readonly key: string;
  readonly #trusted: string;
  readonly #name: string;

  constructor(folder: string, name: string) {
    this.#name = name;
    [this.cert, this.key, this.#trusted] = ["crt", "key", "ca"].map((end) => join(folder, `live-${name}.${end}`));
  }

  /** The flags for both the client and the peer listener. */
  get flags(): string[] {
    return ["", "peer-"].flatMap((side) => [
      `--${side}cert-file=${this.cert}`,
      `--${side}key-file=${this.key}`,
      `--${side}trusted-ca-file=${this.#trusted}`,
      `--${side}client-cert-auth`,
    ]);
  }

  install(signer: CertificateAuthority, trusted: readonly CertificateAuthority[]): void {
    const pair = signer.sign(`live-${this.#name}`, { usage: ["serverAuth", "clientAuth"], names: ["IP:127.0.0.1"] });
    copyFileSync(pair.cert, this.cert);
    copyFileSync(pair.key, this.key);
    writeFileSync(this.#trusted, trusted.map(({ cert }) => readFileSync(cert, "utf8")).join(""));
  }
}

describe.skipIf(certificatesMissing !== undefined)(titleOf("certificate rotation"), () => {
  let tls: TlsFixture;

  beforeAll(() => {
    tls = new TlsFixture();
  });
  afterAll(async () => {
    await tls.stopMembers();
    tls.close();
  });

  test(
    "the client and peer listeners of both members rotate to another CA without a restart",
    async () => {
      const { authority: old, client, folder } = tls;
      const next = new CertificateAuthority(folder, "next");
      const files = [new MemberFiles(folder, "0"), new MemberFiles(folder, "1")];
      for (const each of files) each.install(old, [old]);
      const [first, second] = await tls.launchPair((index) => ({ flags: files[index].flags }));
      await Promise.all([first.ready(), second.ready()]);
      expect(await tls.acceptsClient(first, client)).toBe(true);

      // First all members trust both CAs, then each gets a certificate from the new CA, then the old CA is removed.
      for (const each of files) each.install(old, [old, next]);
      for (const each of files) each.install(next, [old, next]);
      for (const each of files) each.install(next, [next]);

      expect(await tls.acceptsClient(first, client)).toBe(false);
      const newClient = next.sign("k8sclient");
      const hello = { authority: next, pair: newClient };
      const certificate = await handshake(first, hello, (socket) => socket.getPeerCertificate());
      expect(certificate?.issuer.CN).toBe("next");

      // A restarted member trusts only the new CA, and the member that kept running accepts it.
      await second.kill();
      const { name, port, peerPort, dataDir, initialCluster } = second;
      const options = { name, ports: [port, peerPort], dataDir, initialCluster, peerScheme: "https" } as const;
      const restarted = await tls.start(files[1].flags, options);
      const identity = clientFlags(next, newClient);
      expect(etcdctl([`--endpoints=${restarted.endpoint}`, ...identity, "put", "rotated", "yes"]).stdout).toBe("OK\n");
      expect(etcdctl([`--endpoints=${first.endpoint}`, ...identity, "get", "rotated"]).stdout).toBe("rotated\nyes\n");
    },
    2 * defaultTimeoutMs,
  );
});
