import { X509Certificate } from "node:crypto";
import { once } from "node:events";
import type { AddressInfo } from "node:net";
import { connect, createSecureContext, createServer, type TLSSocket } from "node:tls";
import { expect, onTestFinished, test } from "vitest";
import { ChainReader } from "./presented-chain.ts";
import { selfSigned } from "./self-signed.ts";
import { createStderrLogger } from "./stderr-logger.ts";

test.each([1, 3])("both ends read %i unrelated certificates in order, and warn once if they leak", async (count) => {
  const pairs = Array.from({ length: count }, () => selfSigned({ hosts: [], notBeforeMs: 0, notAfterMs: 1000 }));
  const sent = pairs.map(({ certificate }) => new X509Certificate(certificate).raw);
  const material = { cert: pairs.map(({ certificate }) => certificate).join(""), key: pairs[0].key };
  const server = createServer({ ...material, requestCert: true, rejectUnauthorized: false }).listen(0, "127.0.0.1");
  onTestFinished(() => void server.close());
  await once(server, "listening");
  const { port } = server.address() as AddressInfo;
  const secureContext = createSecureContext(material);
  const ends = [0, 1].map(() => ({ reader: new ChainReader(2), lines: new Array<string>() }));

  for (let connections = 1; connections <= 4; connections++) {
    const client = connect({ host: "127.0.0.1", port, secureContext, rejectUnauthorized: false });
    const [accepted] = (await once(server, "secureConnection")) as [TLSSocket];
    for (const [at, socket] of [client, accepted].entries()) {
      const { reader, lines } = ends[at];
      const log = createStderrLogger("warn", (line) => lines.push(line));
      expect(Buffer.concat(reader.read(socket, log)).equals(Buffer.concat(sent))).toBe(true);
      const hasLeaked = count > 1 && socket.getPeerX509Certificate()?.issuerCertificate === undefined;
      if (process.version.startsWith("v20.")) expect(hasLeaked).toBe(count > 1);
      expect(lines).toEqual(hasLeaked && connections >= 2 ? [expect.stringContaining("leaks memory")] : []);
      socket.destroy();
    }
  }
});
