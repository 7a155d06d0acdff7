/** Runs a Python client on gRPC's C core (`client.py`) over mutual TLS, against quorate and upstream etcd. It is never skipped. */
import { join } from "node:path";
import { afterAll, beforeAll, describe, test } from "vitest";
import { CertificateAuthority } from "../../support/certificates.ts";
import { program, removeFolder, root, runAsync, temporaryFolder } from "../../support/process.ts";
import { mutualTlsFlags, TlsMember } from "../../support/tls-member.ts";
import { implementations, requireUpstreamEtcd } from "../upstream-etcd.ts";
import { installGrpcio } from "./install.ts";

const installMs = 600_000;
/** Each value arrives when it is put and when it is deleted. */
const watchedBytes = 2 * 8_400_000;
const scenarios = [
  {
    name: "unary",
    title: "requires a certificate, and keeps the connection usable after a response over 4 MiB",
    expected: {
      withoutCertificate: "UNAVAILABLE",
      rangeOverLimit: "RESOURCE_EXHAUSTED",
      pageBytes: 4_000_000,
      largePut: "INVALID_ARGUMENT",
    },
  },
  {
    name: "watches",
    title: "keeps watch responses below 4 MiB during bursts of large values and large previous values",
    expected: { prompt: watchedBytes, late: watchedBytes, fragmented: watchedBytes },
  },
  {
    name: "keepalives",
    title: "accepts pings on an idle watch, and renews a lease beyond its TTL",
    expected: { events: ["PUT k/renewed", "PUT k/abandoned", "DELETE k/abandoned"], ttls: [3, 0] },
  },
];

let python: string;
beforeAll(() => {
  python = installGrpcio();
}, installMs);

describe.concurrent.each(implementations())("grpcio: %s", (server) => {
  let folder: string;
  let member: TlsMember | undefined;
  let connection: string[];

  beforeAll(async () => {
    folder = temporaryFolder();
    const authority = new CertificateAuthority(folder);
    const pair = authority.sign("server", { usage: ["serverAuth", "clientAuth"], names: ["IP:127.0.0.1"] });
    const { cert, key } = authority.sign("client");
    const command = server === "quorate" ? program("etcd") : requireUpstreamEtcd("3.6").etcd;
    member = await TlsMember.start({ folder, command, peerScheme: "https", flags: mutualTlsFlags(pair, authority) });
    connection = [`127.0.0.1:${member.port}`, authority.cert, cert, key];
  });
  afterAll(async () => {
    await member?.kill();
    removeFolder(folder);
  });

  for (const { name, title, expected } of scenarios) {
    test(title, async ({ expect }) => {
      const args = [join(import.meta.dirname, "client.py"), name, ...connection];
      const { code, stdout, stderr } = await runAsync(python, args, { PYTHONPATH: join(root, "src/wire/proto") });
      expect(code, stderr).toBe(0);
      expect(JSON.parse(stdout)).toEqual(expected);
    });
  }
});
