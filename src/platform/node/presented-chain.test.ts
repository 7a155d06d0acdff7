import { X509Certificate } from "node:crypto";
import { once } from "node:events";
import type { AddressInfo } from "node:net";
import { connect, createSecureContext, createServer, type TLSSocket } from "node:tls";
import { expect, onTestFinished, test } from "vitest";
import { presentedChain } from "./presented-chain.ts";
import { selfSigned } from "./self-signed.ts";

test.each([1, 3])("both ends read %i unrelated certificates in order", async (count) => {
  const pairs = Array.from({ length: count }, () => selfSigned({ hosts: [], notBeforeMs: 0, notAfterMs: 1000 }));
  const sent = pairs.map(({ certificate }) => new X509Certificate(certificate).raw);
  const material = { cert: pairs.map(({ certificate }) => certificate).join(""), key: pairs[0].key };
  const server = createServer({ ...material, requestCert: true, rejectUnauthorized: false }).listen(0, "127.0.0.1");
  onTestFinished(() => void server.close());
  await once(server, "listening");
  const { port } = server.address() as AddressInfo;
  const secureContext = createSecureContext(material);
  const client = connect({ host: "127.0.0.1", port, secureContext, rejectUnauthorized: false });
  const [accepted] = (await once(server, "secureConnection")) as [TLSSocket];
  for (const socket of [client, accepted]) {
    expect(presentedChain(socket)).toEqual(sent);
    // A Node.js that removes the chain from the session never frees it.
    expect(presentedChain(socket)).toEqual(sent);
    socket.destroy();
  }
});
