/** A handshake of our network with somebody who shows certificates of the matrix, made by another TLS client or server. */
import { writeFileSync } from "node:fs";
import type { AddressInfo } from "node:net";
import { join } from "node:path";
import { connect, createServer, type SecureContextOptions } from "node:tls";
import type { Logger } from "../../src/platform/logger.ts";
import type { Listener } from "../../src/platform/network.ts";
import { NodeNetwork } from "../../src/platform/node/network.ts";
import type { CertificateCase } from "./certificate-matrix.ts";

const network = new NodeNetwork();

/** Dials with one logger share their last usable files, so an unusable CA file would be replaced by the previous case's. */
function newLogger(): Logger {
  return { warn() {} } as unknown as Logger;
}

/** @param folder - has `server.crt` and `server.key`. @returns why the certificate is refused; empty when it is taken. */
export async function handshakeWith(each: CertificateCase, folder: string): Promise<string> {
  const caFile = join(folder, "trusted-by-us.crt");
  writeFileSync(caFile, each.trusted.map(({ pem }) => pem).join(""));
  try {
    const shown = shownBy(each);
    return await (each.role === "server" ? dial(each, caFile, shown) : listen(each, caFile, folder, shown));
  } catch (error) {
    return (error as Error).message;
  }
}

function shownBy({ chain }: CertificateCase): SecureContextOptions {
  const key = chain[0].key.export({ type: "pkcs8", format: "pem" });
  // Others may show short keys and old signatures.
  return { cert: chain.map(({ pem }) => pem).join(""), key, ciphers: "DEFAULT@SECLEVEL=0" };
}

async function dial({ host }: CertificateCase, caFile: string, shown: SecureContextOptions): Promise<string> {
  const server = createServer(shown);
  server.on("tlsClientError", () => undefined);
  server.on("secureConnection", (socket) => socket.on("error", () => undefined));
  await new Promise<void>((resolve) => server.listen(0, "127.0.0.1", resolve));
  const { port } = server.address() as AddressInfo;
  const tls = { caFile, serverName: host, verifiesServer: true, alpn: [], log: newLogger() };
  try {
    const connection = await network.connect({ host: "127.0.0.1", port }, { timeoutMs: 10_000, tls });
    connection.destroy();
    return "";
  } finally {
    server.close();
  }
}

async function listen(
  { role }: CertificateCase,
  caFile: string,
  folder: string,
  shown: SecureContextOptions,
): Promise<string> {
  let listener: Listener | undefined;
  try {
    return await new Promise<string>((resolve, reject) => {
      const tls = {
        certFile: join(folder, "server.crt"),
        keyFile: join(folder, "server.key"),
        caFile,
        requiresClientCertificate: true,
        checksClientAddress: role === "peer",
        offersHttp2: true,
        log: newLogger(),
        rejected: (_remote: unknown, error: Error) => resolve(error.message),
      };
      const accepted = network.listen(
        { host: "127.0.0.1", port: 0 },
        (connection) => {
          connection.destroy();
          resolve("");
        },
        { tls },
      );
      accepted.then((bound) => {
        listener = bound;
        const { port } = bound.address as { port: number };
        const socket = connect({ port, host: "127.0.0.1", ...shown, rejectUnauthorized: false });
        socket.on("error", () => undefined);
      }, reject);
    });
  } finally {
    await listener?.close();
  }
}
