/**
 * A load balancer that terminates and re-establishes TLS and offers h2 and http/1.1 by ALPN, as haproxy, envoy and
 * nginx do. gRPC calls and HTTP requests pass through it on the same port.
 */
import { spawn, type ChildProcess } from "node:child_process";
import { readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { afterAll, beforeAll, describe, expect, test } from "vitest";
import { CertificateAuthority, certificatesMissing } from "../support/certificates.ts";
import { eventually } from "../support/cluster.ts";
import {
  freePorts,
  defaultTimeoutMs,
  externalProgram,
  program,
  removeFolder,
  temporaryFolder,
} from "../support/process.ts";
import { clientFlags, etcdctl, httpsRequest, TlsMember } from "../support/tls-member.ts";

const haproxy = externalProgram("haproxy");
const missing =
  certificatesMissing ?? (haproxy === undefined ? "node scripts/fetch-peers.ts haproxy installs it" : undefined);
const title = `behind a load balancer that terminates TLS${missing === undefined ? "" : ` (skipped: ${missing})`}`;

describe.skipIf(missing !== undefined)(title, { timeout: 2 * defaultTimeoutMs }, () => {
  let folder: string;
  let authority: CertificateAuthority;
  let member: TlsMember;
  let balancer: ChildProcess;
  let port: number;
  let endpoint: readonly string[];

  beforeAll(async () => {
    folder = temporaryFolder();
    authority = new CertificateAuthority(folder);
    const names = ["DNS:localhost", "IP:127.0.0.1"];
    const pair = authority.sign("server", { usage: ["serverAuth", "clientAuth"], names });
    const bundle = join(folder, "balancer.pem");
    writeFileSync(bundle, Buffer.concat([readFileSync(pair.cert), readFileSync(pair.key)]));
    member = await TlsMember.start({ folder, flags: [`--cert-file=${pair.cert}`, `--key-file=${pair.key}`] });
    [port] = await freePorts(1);
    const file = join(folder, "haproxy.cfg");
    const lines = [
      "defaults",
      "  mode http",
      "  timeout connect 5s",
      "  timeout client 60s",
      "  timeout server 60s",
      "listen etcd",
      `  bind 127.0.0.1:${port} ssl crt ${bundle} alpn h2,http/1.1`,
      `  server m 127.0.0.1:${member.port} ssl verify required ca-file ${authority.cert} alpn h2,http/1.1`,
      "",
    ];
    writeFileSync(file, lines.join("\n"));
    balancer = spawn(haproxy!, ["-db", "-f", file], { stdio: "ignore" });
    endpoint = [`--endpoints=https://127.0.0.1:${port}`, ...clientFlags(authority, undefined)];
    await eventually("the balancer serves", async () => {
      expect(await httpsRequest({ port, path: "/health", authority })).toMatchObject({ status: 200 });
    });
  }, 3 * defaultTimeoutMs);

  afterAll(async () => {
    balancer.kill("SIGKILL");
    await member.kill();
    removeFolder(folder);
  });

  test.for([
    ["quorate", program("etcdctl")],
    ["upstream 3.6", externalProgram("etcdctl36")],
  ])("etcdctl, %s", ([, tool], { skip }) => {
    skip(tool === undefined, "upstream etcd is missing");
    expect(etcdctl([...endpoint, "put", "a", "1"], tool)).toMatchObject({ code: 0, stdout: "OK\n" });
    expect(etcdctl([...endpoint, "get", "a"], tool)).toMatchObject({ code: 0, stdout: "a\n1\n" });
  });

  test("the JSON gateway and /version", async () => {
    const body = JSON.stringify({ key: Buffer.from("b").toString("base64"), value: "Mg==" });
    expect(await httpsRequest({ port, path: "/v3/kv/put", body, authority })).toMatchObject({ status: 200 });
    expect((await httpsRequest({ port, path: "/version", authority })).text).toContain('"etcdserver":"3.6.18"');
  });
});
