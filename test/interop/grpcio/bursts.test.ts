/**
 * Bursts of several times the client budget, from the gRPC libraries that send one request after another. A small stream
 * window makes them start all requests at once. `npm run bench -- bursts` covers etcd's Go client.
 */
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { Etcd3 } from "etcd3";
import { afterAll, beforeAll, expect, onTestFinished, test } from "vitest";
import { CertificateAuthority } from "../../support/certificates.ts";
import { program, removeFolder, root, runAsync, temporaryFolder } from "../../support/process.ts";
import { mutualTlsFlags, TlsMember } from "../../support/tls-member.ts";
import { installGrpcio } from "./install.ts";

const installMs = 600_000;
const bursts = [
  { count: 80, bytes: 1_000_000 },
  { count: 2000, bytes: 40_000 },
];

let python: string;
let folder: string;
let member: TlsMember | undefined;
let address: string;
/** The CA, the client's certificate and its key. */
let files: string[];

beforeAll(async () => {
  python = installGrpcio();
  folder = temporaryFolder();
  const authority = new CertificateAuthority(folder);
  const pair = authority.sign("server", {
    usage: ["serverAuth", "clientAuth"],
    names: ["DNS:localhost", "IP:127.0.0.1"],
  });
  const { cert, key } = authority.sign("client");
  const flags = [...mutualTlsFlags(pair, authority), "--quorate-memory-limit=128MiB", "--unsafe-no-fsync"];
  member = await TlsMember.start({ folder, command: program("etcd"), peerScheme: "https", flags });
  address = `127.0.0.1:${member.port}`;
  files = [authority.cert, cert, key];
}, installMs);

afterAll(async () => {
  await member?.kill();
  removeFolder(folder);
});

test.each(bursts)("grpcio writes and reads $count values of $bytes bytes at once", async ({ count, bytes }) => {
  const args = [join(import.meta.dirname, "client.py"), `burst,${count},${bytes}`, address, ...files];
  const { code, stdout, stderr } = await runAsync(python, args, { PYTHONPATH: join(root, "src/wire/proto") });
  expect(code, stderr).toBe(0);
  expect(JSON.parse(stdout)).toEqual({ equalValues: count });
});

/** With 100 connections, most have no large TLS buffers. */
test.each([
  ...bursts.map((burst) => ({ ...burst, connections: 1 })),
  { count: 1000, bytes: 70_000, connections: 1 },
  { count: 100, bytes: 700_000, connections: 100 },
])(
  "grpc-js writes and reads $count values of $bytes bytes at once, on $connections connections",
  async ({ count, bytes, connections }) => {
    const [rootCertificate, certChain, privateKey] = files.map((file) => readFileSync(file));
    const options = {
      hosts: `https://${address}`,
      credentials: { rootCertificate, certChain, privateKey },
      grpcOptions: { "grpc.use_local_subchannel_pool": 1, "grpc.ssl_target_name_override": "localhost" },
    };
    const clients = Array.from({ length: connections }, () => new Etcd3(options));
    onTestFinished(() => clients.forEach((client) => client.close()));
    await Promise.all(clients.map((client) => client.get("connect").buffer()));
    const values = Array.from({ length: count }, (_, n) => Buffer.alloc(bytes, `${n},`));
    await Promise.all(values.map((value, n) => clients[n % connections].put(`js/${n}`).value(value).exec()));
    const read = await Promise.all(values.map((_, n) => clients[n % connections].get(`js/${n}`).buffer()));
    expect(read.filter((value, n) => value?.equals(values[n]) === true).length).toBe(count);
    // The library repeats some failed calls.
    expect(member?.lines("evicted a client that holds resources needed by others")).toEqual([]);
  },
);
