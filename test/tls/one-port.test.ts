/** `http` and `https` URLs with the same address: the member binds it once and serves both. */
import { connect } from "node:net";
import { afterAll, beforeAll, describe, expect, test } from "vitest";
import { CertificateAuthority, certificatesMissing } from "../support/certificates.ts";
import { get, put, withClient } from "../support/client.ts";
import { freePorts, defaultTimeoutMs, removeFolder, temporaryFolder } from "../support/process.ts";
import { clientFlags, etcdctl, httpsRequest, TlsMember } from "../support/tls-member.ts";

const title = `http and https on one port${certificatesMissing === undefined ? "" : ` (skipped: ${certificatesMissing})`}`;

describe.skipIf(certificatesMissing !== undefined)(title, { timeout: 2 * defaultTimeoutMs }, () => {
  let folder: string;
  let authority: CertificateAuthority;
  let member: TlsMember;
  let plaintext: string;
  let secure: string;

  beforeAll(async () => {
    folder = temporaryFolder();
    authority = new CertificateAuthority(folder);
    const { cert, key } = authority.sign("server", { usage: ["serverAuth"], names: ["IP:127.0.0.1"] });
    const ports = (await freePorts(2)) as [number, number];
    [plaintext, secure] = [`http://127.0.0.1:${ports[0]}`, `https://127.0.0.1:${ports[0]}`];
    // A duplicate URL is also allowed.
    const urls = `--listen-client-urls=${secure},${plaintext},${plaintext}`;
    member = await TlsMember.start({ folder, ports, flags: [urls, `--cert-file=${cert}`, `--key-file=${key}`] });
  });

  afterAll(async () => {
    await member.kill();
    removeFolder(folder);
  });

  test("gRPC and HTTP are served with and without TLS", async () => {
    const large = "v".repeat(1_000_000);
    await withClient(plaintext, (client) => put(client, "a", large));
    const read = etcdctl([
      `--endpoints=${secure}`,
      ...clientFlags(authority, undefined),
      "get",
      "a",
      "--print-value-only",
    ]);
    expect([read.code, read.stdout.length]).toEqual([0, large.length + 1]);
    await withClient(plaintext, async (client) => expect((await get(client, "a"))?.length).toBe(large.length));
    expect(await (await fetch(`${plaintext}/health`)).text()).toBe('{"health":"true","reason":""}');
    expect((await httpsRequest({ port: member.port, path: "/health", authority })).text).toContain('"true"');
  });

  test("a silent or malformed connection does not affect other clients", async () => {
    const silent = connect(member.port, "127.0.0.1");
    const malformed = connect(member.port, "127.0.0.1");
    malformed.on("error", () => undefined);
    await new Promise((resolve) => {
      malformed.once("close", resolve);
      malformed.resume();
      malformed.end(Buffer.from([22, 3, 1, 0, 2, 1, 1]));
    });
    expect((await fetch(`${plaintext}/livez`)).status).toBe(200);
    silent.destroy();
  });

  test("the log reports both listeners", () => {
    const address = plaintext.slice("http://".length);
    const line = { traffic: "grpc+http", address };
    expect(member.lines("serving client traffic securely")).toMatchObject([line]);
    expect(member.lines("serving client traffic insecurely; this is strongly discouraged!")).toMatchObject([line]);
  });
});
