/** Handshakes on real sockets: what no way around may change, and what both ends are told. */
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
  type MadeCertificate,
} from "../../../test/support/made-certificates.ts";
import type { Logger } from "../logger.ts";
import type { Connection, Listener } from "../network.ts";
import type { ClientTls, ServerTls, TlsVersion } from "../tls.ts";
import { NodeNetwork } from "./network.ts";

const log = { warn() {} } as unknown as Logger;
const network = new NodeNetwork();
const names = alternativeNames("DNS:localhost", "IP:127.0.0.1");
const root = makeCertificate({ name: "root", extensions: [isAuthority()] });
const stranger = makeCertificate({ name: "stranger", keyNumber: 1, extensions: [isAuthority()] });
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

function leaf(spec: CertificateSpec = {}): MadeCertificate {
  return makeCertificate({ issuer: root, keyNumber: 9, extensions: [names], ...spec });
}

function pairOf({ pem, key }: MadeCertificate): { certFile: string; keyFile: string } {
  return { certFile: write(pem), keyFile: write(key.export({ type: "pkcs8", format: "pem" }) as string) };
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

/** `ping`, or why there is no answer. */
async function ping(port: number, own: MadeCertificate | undefined, changes: Partial<ClientTls> = {}): Promise<string> {
  const tls: ClientTls = {
    caFile: write(root.pem),
    serverName: "localhost",
    verifiesServer: true,
    alpn: ["h2"],
    log,
    ...(own === undefined ? {} : pairOf(own)),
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

test.each(versions)("%s: who is refused hears of the certificate, and never only of an end", async (maxVersion) => {
  const port = await listen();
  const refused = { expired: leaf({ fromDay: -9, toDay: -1 }), strange: leaf({ issuer: stranger }) };
  expect(await ping(port, refused.expired, { maxVersion })).toMatch(
    /^tls: expired certificate: .* \(CN=leaf\): x509: certificate has expired/,
  );
  expect(await ping(port, refused.strange, { maxVersion })).toMatch(/^tls: unknown certificate authority: /);
  const forServers = leaf({ extensions: [names, extendedUsage("serverAuth")] });
  expect(await ping(port, forServers, { maxVersion })).toMatch(/^tls: bad certificate: .*incompatible key usage$/);
  // Only the server knows what is wrong.
  const strict = await listen({ allowedNames: ["somebody else"] });
  expect(await ping(strict, leaf(), { maxVersion })).toMatch(/^EOF: the server closed .*CN=leaf/);
});

test("a server whose certificate has expired says so when clients leave", async () => {
  rejections.length = 0;
  const port = await listen(pairOf(leaf({ name: "old", fromDay: -9, toDay: -1 })));
  expect(await ping(port, leaf())).toMatch(/^tls: failed to verify certificate: x509: certificate has expired/);
  await expect
    .poll(() => rejections)
    .toEqual([expect.stringMatching(/our own certificate \(CN=old\) is valid from .* only$/)]);
});

test.each(versions)("%s: the key usages of Kubernetes' own recipe do, on both ends", async (maxVersion) => {
  const extensions = [
    names,
    keyUsage("keyEncipherment", "dataEncipherment"),
    extendedUsage("serverAuth", "clientAuth"),
  ];
  const own = leaf({ key: "rsa2048", extensions });
  const port = await listen(pairOf(own));
  expect(await ping(port, own, { maxVersion })).toBe("ping");
});

test.each(versions)("%s: RSA keys of 1024 bits still do, as with Go", async (maxVersion) => {
  const own = leaf({ key: "rsa1024" });
  expect(await ping(await listen(pairOf(own)), own, { maxVersion })).toBe("ping");
});

test("a chain of a company's authority, with its intermediate as the only trusted one", async () => {
  const middle = makeCertificate({ name: "middle", issuer: root, keyNumber: 2, extensions: [isAuthority()] });
  const own = leaf({ issuer: middle });
  const caFile = write(middle.pem);
  const port = await listen({ ...pairOf(own), caFile });
  expect(await ping(port, own, { caFile })).toBe("ping");
  // The whole chain in one file, the own certificate last.
  const certFile = write(`${root.pem}${middle.pem}${own.pem}`);
  expect(await ping(await listen({ certFile, keyFile: pairOf(own).keyFile }), own, { certFile })).toBe("ping");
});

/** A client of another make, which says what it did. */
async function otherClient(port: number, options: ConnectionOptions): Promise<TLSSocket> {
  const own = leaf();
  const key = own.key.export({ type: "pkcs8", format: "pem" });
  const socket = connectTls({ port, host: "127.0.0.1", rejectUnauthorized: false, cert: own.pem, key, ...options });
  socket.on("error", () => undefined);
  await new Promise<void>((resolve, reject) => socket.once("secureConnect", resolve).once("close", reject));
  return socket;
}

test.each(versions)("%s: no session is taken up again, so that each client is judged anew", async (maxVersion) => {
  const port = await listen();
  const sessions: Buffer[] = [];
  const first = await otherClient(port, { maxVersion });
  first.on("session", (session) => void sessions.push(session));
  first.write("ping");
  await new Promise((resolve) => first.once("data", resolve));
  const session = sessions.at(-1) ?? first.getSession();
  first.destroy();
  const second = await otherClient(port, { maxVersion, ...(session === undefined ? {} : { session }) });
  expect(second.isSessionReused()).toBe(false);
  second.destroy();
});

test("nobody shakes hands a second time to show another certificate", async () => {
  const socket = await otherClient(await listen(), { maxVersion: "TLSv1.2" });
  const outcome = await new Promise<string>((resolve) => {
    socket.once("close", () => resolve("closed"));
    socket.renegotiate({}, (error) => resolve(error === null ? "done" : "refused"));
  });
  expect(outcome).not.toBe("done");
  socket.destroy();
});

test("a new list of authorities counts for the next client, also for one that was taken before", async () => {
  const caFile = write(root.pem);
  const port = await listen({ caFile });
  const own = leaf();
  expect(await ping(port, own)).toBe("ping");
  writeFileSync(caFile, stranger.pem);
  expect(await ping(port, own)).not.toBe("ping");
  expect(rejections.at(-1)).toBe("tls: failed to verify certificate: x509: certificate signed by unknown authority");
  expect(await ping(port, leaf({ issuer: stranger }))).toBe("ping");
});

test("a stalled certificate volume takes one thread, and both ends keep the previous files until it recovers", async () => {
  const caFile = write(root.pem);
  const [port, otherPort] = [await listen({ caFile }), await listen({ caFile })];
  const own = { ...pairOf(leaf()), caFile };
  expect(await ping(port, undefined, own)).toBe("ping");
  // Opening a named pipe blocks until it has a writer.
  const pipe = join(folder, "pipe");
  execFileSync("mkfifo", [pipe]);
  renameSync(pipe, caFile);
  try {
    for (let round = 0; round < 3; round++) {
      const pings = [port, otherPort, port, otherPort].map((each) => ping(each, undefined, own));
      expect(new Set(await Promise.all(pings))).toEqual(new Set(["ping"]));
    }
    expect((await stat(folder)).isDirectory()).toBe(true);
  } finally {
    const writer = openSync(caFile, "r+");
    renameSync(write(stranger.pem), caFile);
    closeSync(writer);
  }
  await expect.poll(() => ping(port, leaf({ issuer: stranger })), { timeout: 30_000 }).toBe("ping");
});
