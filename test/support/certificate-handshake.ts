/**
 * A TLS handshake between quorate's network layer and a Node.js client or server that presents a certificate of the
 * matrix.
 */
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

/**
 * @param folder - contains `server.crt` and `server.key`.
 * @returns the error if the certificate is rejected; empty if it is accepted.
 */
export async function handshakeWith(each: CertificateCase, folder: string): Promise<string> {
  const caFile = join(folder, "trusted-by-us.crt");
  writeFileSync(caFile, each.trusted.map(({ pem }) => pem).join(""));
  try {
    const presented = presentedBy(each);
    return await (each.role === "server" ? dial(each, caFile, presented) : listen(each, caFile, folder, presented));
  } catch (error) {
    return (error as Error).message;
  }
}

function presentedBy({ chain }: CertificateCase): SecureContextOptions {
  const key = chain[0].key.export({ type: "pkcs8", format: "pem" });
  // Lets the remote side present short keys and obsolete signatures.
  const ciphers = "DEFAULT@SECLEVEL=0";
  // Node.js signs with this key only on request. Otherwise, the remote side keeps its default algorithms.
  const signatures = String(chain[0].key.asymmetricKeyType) === "ml-dsa-44" ? { sigalgs: "mldsa44:ECDSA+SHA256" } : {};
  return { cert: chain.map(({ pem }) => pem).join(""), key, ciphers, ...signatures };
}

async function dial({ host }: CertificateCase, caFile: string, presented: SecureContextOptions): Promise<string> {
  const server = createServer(presented);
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
  presented: SecureContextOptions,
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
        const socket = connect({ port, host: "127.0.0.1", ...presented, rejectUnauthorized: false });
        socket.on("error", () => undefined);
      }, reject);
    });
  } finally {
    await listener?.close();
  }
}
