/** The `tls` option of `quorate/client` and `NODE_EXTRA_CA_CERTS`, against a member that requires client certificates. */
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { inspect } from "node:util";
import { afterAll, afterEach, beforeAll, expect, test, vi } from "vitest";
import { connect, type TlsOptions } from "../../src/client/api/index.ts";
import { alternativeNames, isAuthority, makeCertificate } from "../support/generated-certificates.ts";
import {
  defaultTimeoutMs,
  freePorts,
  program,
  removeFolder,
  runAsync,
  ServerProcess,
  temporaryFolder,
} from "../support/process.ts";

const folder = temporaryFolder();
const issuer = makeCertificate({ name: "ca", extensions: [isAuthority()] });
const otherCa = makeCertificate({ name: "other", extensions: [isAuthority()], keyNumber: 3 }).pem;
const [member, user] = [1, 2].map((keyNumber) =>
  makeCertificate({ issuer, keyNumber, extensions: [alternativeNames("IP:127.0.0.1")] }),
);
const [memberKey, key] = [member, user].map((each) => each.key.export({ type: "pkcs8", format: "pem" }));
const [ca, cert] = [issuer.pem, user.pem];
const [caFile, certFile, keyFile] = [write("ca.crt", ca), write("user.crt", cert), write("user.key", key)];
const keyLines = key.trim().split("\n").slice(1, -1);
const unknownAuthority = "certificate signed by unknown authority";
const servers: ServerProcess[] = [];
/** Of a member that requires a client certificate, and of one that does not. */
let endpoints: string;
let openEndpoint: string;

function write(name: string, text: string): string {
  writeFileSync(join(folder, name), text);
  return join(folder, name);
}

async function startMember(name: string, ...flags: string[]): Promise<string> {
  const [client, peer, secure] = await freePorts(3);
  const args = [
    `--listen-client-urls=http://127.0.0.1:${client},https://127.0.0.1:${secure}`,
    `--cert-file=${write(`${name}.crt`, member.pem)}`,
    `--key-file=${write(`${name}.key`, memberKey)}`,
    ...flags,
  ];
  servers.push(await ServerProcess.start({ dataDir: join(folder, name), ports: { client, peer }, args }));
  return `https://127.0.0.1:${secure}`;
}

beforeAll(async () => {
  endpoints = await startMember("strict", `--trusted-ca-file=${caFile}`, "--client-cert-auth");
  openEndpoint = await startMember("open");
});
afterEach(() => void vi.unstubAllEnvs());
afterAll(async () => {
  for (const server of servers) await server.kill();
  removeFolder(folder);
});

async function expectConnection(tls: TlsOptions | undefined, to = endpoints): Promise<void> {
  await using client = await connect({ endpoints: to, tls, timeoutMs: defaultTimeoutMs });
  expect(await client.get("missing")).toBeUndefined();
}

/** Doubles the deadline, because each attempt may read the system's roots, which takes long on a busy machine. */
async function expectUntrusted(tls: TlsOptions | undefined): Promise<void> {
  let timeoutMs = 100;
  const attempt = (): Promise<unknown> =>
    connect({ endpoints: openEndpoint, tls, timeoutMs: (timeoutMs *= 2) }).then((client) => client.close(), String);
  await expect.poll(attempt, { timeout: defaultTimeoutMs }).toContain(unknownAuthority);
}

const base64 = (text: string): string => Buffer.from(text).toString("base64");

test.each<[string, (pem: string) => string | Uint8Array]>([
  ["text", (pem) => pem],
  ["bytes", (pem) => new TextEncoder().encode(pem)],
  ["UTF-16", (pem) => Buffer.from(`\ufeff${pem}`, "utf16le")],
  ["text with a BOM and CRLF", (pem) => `\ufeff${pem.replaceAll("\n", "\r\n")}`],
  ["a quoted line with escaped line breaks", (pem) => JSON.stringify(pem.replaceAll("\n", "\r\n"))],
  ["a line with spaces for line breaks", (pem) => pem.replaceAll("\n", " ")],
  ["indented text after a comment", (pem) => `\n# Zürich\n${pem.replace(/^/gm, "\t ")}`],
  ["base64", base64],
  ["wrapped base64", (pem) => ` ${base64(pem).replace(/.{76}/g, "$&\n")}\n`],
])("connects with PEM content as %s", async (_, spell) => {
  await expectConnection({ ca: spell(otherCa + ca), cert: spell(cert), key: spell(key) });
});

test("content and files can be mixed, and one text can hold the certificate and the key", async () => {
  await expectConnection({ ca, cert, keyFile });
  await expectConnection({ ca: undefined, caFile, certFile, key });
  await expectConnection({ ca, cert: key + cert, key: key + cert });
});

const encrypted = (type: "pkcs8" | "sec1"): string | Buffer =>
  user.key.export({ type, format: "pem", cipher: "aes-128-cbc", passphrase: "secret" });

test.each<[string, object]>([
  ["tls.ca is empty", { ca: "" }],
  ["tls.ca is empty", { ca: ' ""\r\n' }],
  ["tls.ca is empty", { ca: new Uint8Array() }],
  ['unknown property "pfx"', { pfx: key }],
  ["tls.caFile must be a non-empty string", { caFile: "" }],
  ["tls.ca is undefined", { ca: undefined }],
  ["tls.cert is undefined", { cert: undefined, key: undefined }],
  ["tls.ca must be a string or a Uint8Array", { ca: null }],
  ["tls.ca and tls.caFile must not both be given", { ca, caFile }],
  ["for a path, use tls.caFile", { ca: caFile }],
  ["tls.ca is not PEM content", { ca: issuer.der }],
  ["tls.key is not PEM content", { cert, key: keyLines.join("\n") }],
  ["tls.ca contains no CERTIFICATE block", { ca: key }],
  ["tls.cert contains no CERTIFICATE block", { cert: key, key: cert }],
  ["tls.ca is truncated", { ca: otherCa + ca.slice(0, 200) }],
  ["tls.key is truncated", { cert, key: key.split("\n")[0] }],
  ["tls.key is damaged", { cert, key: key.replace("\n", "\n%0A") }],
  ["tls.key is encrypted", { cert, key: encrypted("pkcs8") }],
  ["tls.key is encrypted", { cert, key: encrypted("sec1") }],
  ["must be given together", { key }],
  ["private key does not match public key", { cert: member.pem, key }],
  ["tls.keyFile must be a path", { cert, keyFile: key }],
  ["tls.keyFile must be a path", { cert, keyFile: base64(key) }],
  ["tls.keyFile must be a path", { cert, keyFile: keyLines.join("") }],
])("rejects invalid material without quoting the key: %s (%#)", async (message, tls) => {
  const error: unknown = await connect({ endpoints, tls }).catch((cause: unknown) => cause);
  expect(String(error)).toContain(message);
  for (const secret of [...keyLines, base64(key).slice(40, 80)]) expect(inspect(error)).not.toContain(secret);
});

test("NODE_EXTRA_CA_CERTS is trusted only if no CA is given", async () => {
  vi.stubEnv("NODE_EXTRA_CA_CERTS", caFile);
  await expectConnection(undefined, openEndpoint);
  await expectConnection({ cert, key });
  await expectUntrusted({ ca: otherCa });
  await expectUntrusted({ caFile: write("other.crt", otherCa) });
});

test("NODE_EXTRA_CA_CERTS adds to the system's roots, and is ignored if the file is missing", async () => {
  vi.stubEnv("NODE_EXTRA_CA_CERTS", join(folder, "missing.crt"));
  await expectUntrusted(undefined);
  vi.stubEnv("SSL_CERT_FILE", caFile);
  await expectConnection(undefined, openEndpoint);
  vi.stubEnv("NODE_EXTRA_CA_CERTS", write("extra.crt", otherCa));
  await expectConnection(undefined, openEndpoint);
});

test("etcdctl ignores NODE_EXTRA_CA_CERTS, as upstream does", async () => {
  // The command lasts until its timeout, which on a busy machine may expire before the system's roots are loaded.
  let seconds = 0.5;
  const attempt = async (): Promise<string> => {
    seconds *= 2;
    const flags = [`--endpoints=${openEndpoint}`, `--dial-timeout=${seconds}s`, `--command-timeout=${seconds}s`];
    return (await runAsync(program("etcdctl"), [...flags, "get", "k"], { NODE_EXTRA_CA_CERTS: caFile })).stderr;
  };
  await expect.poll(attempt, { timeout: defaultTimeoutMs }).toContain(unknownAuthority);
});
