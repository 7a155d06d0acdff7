/** `quorate/client` as an installed package: the manual's examples, types, TLS, module formats and process exit. */
import { once } from "node:events";
import { cpSync, mkdirSync, readFileSync, symlinkSync, writeFileSync } from "node:fs";
import { type AddressInfo, createServer, type Socket } from "node:net";
import { join } from "node:path";
import { promisify } from "node:util";
import { execFile } from "node:child_process";
import { afterAll, beforeAll, expect, test } from "vitest";
import { connect } from "../../src/client/api/index.ts";
import { withClient } from "../support/client.ts";
import { alternativeNames, isAuthority, makeCertificate } from "../support/generated-certificates.ts";
import { freePorts, defaultTimeoutMs, removeFolder, root, ServerProcess, temporaryFolder } from "../support/process.ts";
import { enableAuth } from "./support.ts";

const project = temporaryFolder();
const file = (name: string): string => join(project, name);
let server: ServerProcess;
let secureEndpoint: string;

beforeAll(async () => {
  for (const part of ["package.json", "dist/library"]) {
    cpSync(join(root, part), file(`node_modules/quorate/${part}`), { recursive: true });
  }
  mkdirSync(file("node_modules/@types"));
  symlinkSync(join(root, "node_modules/@types/node"), file("node_modules/@types/node"));
  const issuer = makeCertificate({ name: "ca", extensions: [isAuthority()] });
  const extensions = [alternativeNames("IP:127.0.0.1")];
  const leaves = ["server", "client"].map(
    (name, at) => [name, makeCertificate({ name, issuer, extensions, keyNumber: at + 1 })] as const,
  );
  for (const [name, { pem, key }] of [["ca", issuer] as const, ...leaves]) {
    writeFileSync(file(`${name}.crt`), pem);
    writeFileSync(file(`${name}.key`), key.export({ type: "pkcs8", format: "pem" }));
  }
  const [client, peer, secure] = await freePorts(3);
  secureEndpoint = `https://127.0.0.1:${secure}`;
  const args = [
    `--listen-client-urls=http://127.0.0.1:${client},${secureEndpoint}`,
    `--cert-file=${file("server.crt")}`,
    `--key-file=${file("server.key")}`,
    `--trusted-ca-file=${file("ca.crt")}`,
    "--client-cert-auth",
    "--bcrypt-cost=4",
  ];
  server = await ServerProcess.start({ dataDir: file("data"), ports: { client, peer }, args });
});

afterAll(async () => {
  await server.kill();
  removeFolder(project);
});

/** @returns standard output and standard error. Rejects unless the process exits by itself with code 0. */
async function node(args: string[], endpoints = server.endpoint): Promise<string> {
  const env = { ETCD_ENDPOINTS: endpoints, ETCD_PASSWORD: "secret" };
  const run = promisify(execFile)(process.execPath, args, { cwd: project, env, timeout: defaultTimeoutMs });
  const { stdout, stderr } = await run.catch((error: Error & { stdout: string }) => {
    throw new Error(error.message + error.stdout);
  });
  return stdout + stderr;
}

const tsc = (flags: string, ...files: string[]): Promise<string> =>
  node([join(root, "node_modules/typescript/bin/tsc"), "--ignoreConfig", "--strict", ...flags.split(" "), ...files]);

test("import and require give the same classes, without the server", async () => {
  const script = `
    const required = require("quorate/client");
    import("quorate/client").then((imported) => {
      console.log(Object.keys(imported).filter((name) => imported[name] === required[name]).join());
      console.log(Object.keys(require.cache).map((path) => require("node:path").basename(path)).join());
    });`;
  expect(await node(["-e", script])).toBe(
    "CompactedError,EtcdError,LeaseLostError,RestoredError,UnknownOutcomeError,connect\nclient.cjs\n",
  );
  const bundle = readFileSync(file("node_modules/quorate/dist/library/client.cjs"), "utf8");
  const folders = new Set(Array.from(bundle.matchAll(/^\/\/ src\/(\w+)\//gm), ([, folder]) => folder));
  expect(folders).toEqual(new Set(["base", "client", "grpc", "http2", "platform", "wire", "x509"]));
});

test.each([
  ["nodenext", "nodenext"],
  ["bundler", "preserve"],
])("the types need no other package with %s resolution", async (resolution, module) => {
  const text = `
    import { connect, type Client, CompactedError } from "quorate/client";
    export async function use(error: unknown): Promise<unknown> {
      const client: Client = await connect({ endpoints: [] });
      const text: string | undefined = (await client.get("k"))?.value;
      const bytes: Uint8Array | undefined = (await client.bytes.get("k"))?.value;
      // @ts-expect-error: a comparison needs a target.
      await client.txn({ compare: [{ key: "k" }] });
      return [text, bytes, error instanceof CompactedError && error.compactRevision];
    }`;
  const files = ["use.mts", "use.cts"];
  for (const name of files) writeFileSync(file(name), text);
  expect(await tsc(`--noEmit --target es2020 --moduleResolution ${resolution} --module ${module}`, ...files)).toBe("");
});

test("close leaves no socket or timer, even with an endpoint that never completes its handshake", async () => {
  const sockets: Socket[] = [];
  const silent = createServer((socket) => sockets.push(socket.on("error", () => undefined))).listen(0, "127.0.0.1");
  await once(silent, "listening");
  const script = `
    (async () => {
      const tls = { caFile: "ca.crt", certFile: "client.crt", keyFile: "client.key" };
      const client = await require("quorate/client").connect({ endpoints: process.env.ETCD_ENDPOINTS, tls, timeoutMs: ${defaultTimeoutMs} });
      await client.lock("exit");
      await client.watch("exit");
      void client.observe("exit")[Symbol.asyncIterator]().next();
      await client.close();
      // Sockets report their closing in the next iterations of the event loop.
      for (let count = 0; count < 10; count++) await new Promise(setImmediate);
      console.log(process.getActiveResourcesInfo().filter((name) => /TCP|Timeout/.test(name)));
    })();`;
  try {
    const endpoints = `${secureEndpoint},127.0.0.1:${(silent.address() as AddressInfo).port}`;
    expect(await node(["-e", script], endpoints)).toBe("[]\n");
  } finally {
    for (const socket of sockets) socket.destroy();
    silent.close();
  }
});

test("TLS failures name their cause", async () => {
  await expect(connect({ endpoints: secureEndpoint, tls: { caFile: file("missing.crt") } })).rejects.toThrow(
    "missing.crt",
  );
  const tls = {
    caFile: file("ca.crt"),
    certFile: file("client.crt"),
    keyFile: file("client.key"),
    serverName: "other",
  };
  // The handshake may take longer than a short deadline on a busy machine.
  await expect
    .poll(() => connect({ endpoints: secureEndpoint, tls, timeoutMs: 300 }).catch(String), {
      timeout: defaultTimeoutMs,
    })
    .toContain("x509: certificate is not valid for any names, but wanted to match other");
});

// Last, because it enables authentication.
test("the manual's examples compile and print what the manual shows", async () => {
  const page = ["client.md", "client-from-etcd3.md"]
    .map((name) => readFileSync(join(root, "docs/reference", name), "utf8"))
    .join("");
  const examples = Array.from(page.matchAll(/^```ts\n(\/\/ (\w+)\.mts\n[^]*?)^```\n\n```text\n([^]*?)^```$/gm));
  expect(examples).toHaveLength(page.split("```ts\n").length - 1);
  for (const [, source, name] of examples) writeFileSync(file(`${name}.mts`), source);
  const sources = examples.map(([, , name]) => `${name}.mts`);
  expect(await tsc("--target es2022 --module nodenext --types node --skipLibCheck", ...sources)).toBe("");
  const outputs = new Map(examples.map(([, , name, output]) => [name, output]));
  for (const [name, output] of outputs) if (name !== "secure") expect(await node([`${name}.mjs`]), name).toBe(output);
  await withClient(server.endpoint, (client) => enableAuth(client, "missing"));
  expect(await node(["secure.mjs"], secureEndpoint)).toBe(outputs.get("secure"));
});
