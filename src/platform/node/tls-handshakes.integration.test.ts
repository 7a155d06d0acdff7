/** TLS handshakes on real sockets: checks that must not be bypassed, and the errors that each side reports. */
import { execFileSync } from "node:child_process";
import { closeSync, mkdtempSync, openSync, renameSync, rmSync, writeFileSync } from "node:fs";
import { stat } from "node:fs/promises";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { connect as connectTls, type ConnectionOptions, type TLSSocket } from "node:tls";
import { afterAll, beforeAll, expect, test } from "vitest";
import {
  alternativeNames,
  type CertificateSpec,
  extendedUsage,
  isAuthority,
  keyUsage,
  makeCertificate,
  type GeneratedCertificate,
} from "../../../test/support/generated-certificates.ts";
import type { Certificate } from "../../x509/certificate.ts";
import type { Logger } from "../logger.ts";
import type { Connection, Listener } from "../network.ts";
import type { CertificateObserver, ClientTls, ServerTls, TlsVersion } from "../tls.ts";
import { servedExpiry } from "./certificate-expiry.ts";
import { NodeNetwork } from "./network.ts";

const log = { warn() {} } as unknown as Logger;
const network = new NodeNetwork();
const names = alternativeNames("DNS:localhost", "IP:127.0.0.1");
const root = makeCertificate({ name: "root", extensions: [isAuthority()] });
const otherRoot = makeCertificate({ name: "stranger", keyNumber: 1, extensions: [isAuthority()] });
const rejections: string[] = [];
const listeners: Listener[] = [];
let folder: string;

beforeAll(() => {
  folder = mkdtempSync(join(tmpdir(), "quorate-handshakes-"));
});

afterAll(async () => {
  for (const listener of listeners) await listener.close();
  rmSync(folder, { recursive: true });
});

let files = 0;

function write(text: string): string {
  const path = join(folder, `${files++}.pem`);
  writeFileSync(path, text);
  return path;
}

function leaf(spec: CertificateSpec = {}): GeneratedCertificate {
  return makeCertificate({ issuer: root, keyNumber: 9, extensions: [names], ...spec });
}

function pairOf({ pem, key }: GeneratedCertificate): { certFile: string; keyFile: string } {
  return { certFile: write(pem), keyFile: write(key.export({ type: "pkcs8", format: "pem" })) };
}

async function listen(changes: Partial<ServerTls> = {}): Promise<number> {
  const tls: ServerTls = {
    ...pairOf(leaf({ name: "server" })),
    caFile: write(root.pem),
    requiresClientCertificate: true,
    offersHttp2: true,
    log,
    rejected: (_remote, error) => void rejections.push(error.message),
    ...changes,
  };
  const echo = (connection: Connection): void =>
    connection.setHandlers({
      data: (chunk) => void connection.write(new Uint8Array(chunk)),
      end: () => connection.end(),
      drained() {},
      closed() {},
    });
  const listener = await network.listen({ host: "127.0.0.1", port: 0 }, echo, { tls });
  listeners.push(listener);
  return (listener.address as { port: number }).port;
}

/** Sends "ping". Returns the response, or the error message. */
async function ping(
  port: number,
  local: GeneratedCertificate | undefined,
  changes: Partial<ClientTls> = {},
): Promise<string> {
  const tls: ClientTls = {
    caFile: write(root.pem),
    serverName: "localhost",
    verifiesServer: true,
    alpn: ["h2"],
    log,
    ...(local === undefined ? {} : pairOf(local)),
    ...changes,
  };
  const dialed = network.connect({ host: "127.0.0.1", port }, { timeoutMs: 20_000, tls });
  const connection = await dialed.catch((error: Error) => error.message);
  if (typeof connection === "string") return connection;
  return new Promise((resolve) => {
    connection.setHandlers({
      data(chunk) {
        resolve(Buffer.from(chunk).toString());
        connection.end();
      },
      end: () => connection.end(),
      drained() {},
      closed: (error) => resolve(error?.message ?? "closed"),
    });
    connection.write(Buffer.from("ping"));
  });
}

const versions: readonly TlsVersion[] = ["TLSv1.2", "TLSv1.3"];

test.each(versions)("%s: a rejected client gets an error about its certificate, not a bare EOF", async (maxVersion) => {
  const port = await listen();
  const rejected = { expired: leaf({ fromDay: -9, toDay: -1 }), untrusted: leaf({ issuer: otherRoot }) };
  expect(await ping(port, rejected.expired, { maxVersion })).toMatch(
    /^tls: expired certificate: .* \(CN=leaf\): x509: certificate has expired/,
  );
  expect(await ping(port, rejected.untrusted, { maxVersion })).toMatch(/^tls: unknown certificate authority: /);
  const forServers = leaf({ extensions: [names, extendedUsage("serverAuth")] });
  expect(await ping(port, forServers, { maxVersion })).toMatch(/^tls: bad certificate: .*incompatible key usage$/);
  // The client cannot detect this cause locally.
  const strict = await listen({ allowedNames: ["other"] });
  expect(await ping(strict, leaf(), { maxVersion })).toMatch(/^EOF: the server closed .*CN=leaf/);
});

test("a server with an expired certificate mentions it when a handshake fails", async () => {
  rejections.length = 0;
  const port = await listen(pairOf(leaf({ name: "old", fromDay: -9, toDay: -1 })));
  expect(await ping(port, leaf())).toMatch(/^tls: failed to verify certificate: x509: certificate has expired/);
  await expect
    .poll(() => rejections)
    .toEqual([expect.stringMatching(/this server's certificate \(CN=old\) is valid only from .* to /)]);
});

test.each(versions)(
  "%s: the key usages from the Kubernetes documentation work for client and server",
  async (maxVersion) => {
    const extensions = [
      names,
      keyUsage("keyEncipherment", "dataEncipherment"),
      extendedUsage("serverAuth", "clientAuth"),
    ];
    const local = leaf({ key: "rsa2048", extensions });
    const port = await listen(pairOf(local));
    expect(await ping(port, local, { maxVersion })).toBe("ping");
  },
);

test.each(versions)("%s: 1024-bit RSA keys are accepted, as in Go", async (maxVersion) => {
  const local = leaf({ key: "rsa1024" });
  expect(await ping(await listen(pairOf(local)), local, { maxVersion })).toBe("ping");
});

test.each(versions)("%s: a CA with a 1024-bit RSA key is accepted, as in Go", async (maxVersion) => {
  const weakRoot = makeCertificate({ name: "weak root", key: "rsa1024", extensions: [isAuthority()] });
  const [local, caFile] = [leaf({ issuer: weakRoot }), write(weakRoot.pem)];
  expect(await ping(await listen({ ...pairOf(local), caFile }), local, { maxVersion, caFile })).toBe("ping");
});

test("a client with a 1024-bit RSA key can read the server's expiry date", async () => {
  const options = { ...pairOf(leaf({ key: "rsa1024" })), serverName: "localhost", timeoutMs: 20_000 };
  expect(await servedExpiry({ host: "127.0.0.1", port: await listen() }, options)).toMatchObject({
    subject: "CN=server",
  });
});

test("an IP address with a trailing dot is not sent as the server name", async () => {
  expect(await ping(await listen(), leaf(), { serverName: "127.0.0.1.", verifiesServer: false })).toBe("ping");
});

test("an alert is reported with Go's message", async () => {
  const port = await listen({ ciphers: "ECDHE-ECDSA-AES256-GCM-SHA384" });
  const other = { maxVersion: "TLSv1.2", ciphers: "ECDHE-ECDSA-AES128-GCM-SHA256" } as const;
  expect(await ping(port, leaf(), other)).toBe("remote error: tls: handshake failure");
});

test("an intermediate CA can be the only trust anchor", async () => {
  const intermediate = makeCertificate({ name: "middle", issuer: root, keyNumber: 2, extensions: [isAuthority()] });
  const local = leaf({ issuer: intermediate });
  const caFile = write(intermediate.pem);
  const port = await listen({ ...pairOf(local), caFile });
  expect(await ping(port, local, { caFile })).toBe("ping");
  // The whole chain in one file, with the leaf last.
  const certFile = write(`${root.pem}${intermediate.pem}${local.pem}`);
  expect(await ping(await listen({ certFile, keyFile: pairOf(local).keyFile }), local, { certFile })).toBe("ping");
});

/** A plain node:tls client that has completed its handshake. */
async function nodeClient(port: number, options: ConnectionOptions): Promise<TLSSocket> {
  const local = leaf();
  const key = local.key.export({ type: "pkcs8", format: "pem" });
  const socket = connectTls({ port, host: "127.0.0.1", rejectUnauthorized: false, cert: local.pem, key, ...options });
  socket.on("error", () => undefined);
  await new Promise<void>((resolve, reject) => socket.once("secureConnect", resolve).once("close", reject));
  return socket;
}

test.each(versions)("%s: sessions are not resumed, so every client is verified", async (maxVersion) => {
  const port = await listen();
  const sessions: Buffer[] = [];
  const first = await nodeClient(port, { maxVersion });
  first.on("session", (session) => void sessions.push(session));
  first.write("ping");
  await new Promise((resolve) => first.once("data", resolve));
  const session = sessions.at(-1) ?? first.getSession();
  first.destroy();
  const second = await nodeClient(port, { maxVersion, ...(session === undefined ? {} : { session }) });
  expect(second.isSessionReused()).toBe(false);
  second.destroy();
});

test("renegotiation is rejected, so a client cannot switch certificates", async () => {
  const socket = await nodeClient(await listen(), { maxVersion: "TLSv1.2" });
  const outcome = await new Promise<string>((resolve) => {
    socket.once("close", () => resolve("closed"));
    socket.renegotiate({}, (error) => resolve(error === null ? "done" : "refused"));
  });
  expect(outcome).not.toBe("done");
  socket.destroy();
});

test("a changed CA file applies to the next connection, also for a previously accepted client", async () => {
  const caFile = write(root.pem);
  const port = await listen({ caFile });
  const local = leaf();
  expect(await ping(port, local)).toBe("ping");
  writeFileSync(caFile, otherRoot.pem);
  expect(await ping(port, local)).not.toBe("ping");
  expect(rejections.at(-1)).toBe("tls: failed to verify certificate: x509: certificate signed by unknown authority");
  expect(await ping(port, leaf({ issuer: otherRoot }))).toBe("ping");
});

test("a stalled certificate volume takes one thread, and both ends keep the previous files until it recovers", async () => {
  const caFile = write(root.pem);
  const [port, otherPort] = [await listen({ caFile }), await listen({ caFile })];
  const local = { ...pairOf(leaf()), caFile };
  expect(await ping(port, undefined, local)).toBe("ping");
  // Opening a named pipe blocks until it has a writer.
  const pipe = join(folder, "pipe");
  execFileSync("mkfifo", [pipe]);
  renameSync(pipe, caFile);
  try {
    for (let round = 0; round < 3; round++) {
      const pings = [port, otherPort, port, otherPort].map((each) => ping(each, undefined, local));
      expect(new Set(await Promise.all(pings))).toEqual(new Set(["ping"]));
    }
    expect((await stat(folder)).isDirectory()).toBe(true);
  } finally {
    const writer = openSync(caFile, "r+");
    renameSync(write(otherRoot.pem), caFile);
    closeSync(writer);
  }
  await expect.poll(() => ping(port, leaf({ issuer: otherRoot })), { timeout: 30_000 }).toBe("ping");
});

test("the observer learns a client's trust anchor, also when the client is rejected because that has expired", async () => {
  const old = makeCertificate({ name: "old", keyNumber: 2, fromDay: -9, toDay: -1, extensions: [isAuthority()] });
  const seen: string[] = [];
  const note = (what: string, chain: readonly Certificate[]): void =>
    void seen.push(`${what} ${chain.map(({ subject }) => subject.text).join()}`);
  const observer: CertificateObserver = {
    loaded() {},
    loadedRevocations() {},
    accepted(_host, chain) {
      note("accepted", chain);
      return () => undefined;
    },
    expired: (_host, chain) => note("expired", chain),
  };
  const port = await listen({ caFile: write(root.pem + old.pem), observer });
  for (const issuer of [root, otherRoot, old]) await ping(port, leaf({ issuer }));
  expect(seen).toEqual(["accepted CN=leaf,CN=root", "expired CN=leaf,CN=old"]);
});
