/**
 * Attempts to bypass certificate authentication on a running member: revoked certificates at each listener, the common
 * name through the gateway, and handshakes that never finish.
 */
import { readFileSync } from "node:fs";
import { connect as connectHttp2 } from "node:http2";
import { request } from "node:https";
import { connect as connectPlain } from "node:net";
import { connect as connectTls } from "node:tls";
import { afterAll, beforeAll, describe, expect, test } from "vitest";
import { CertificateAuthority, certificatesMissing, type Pair } from "../support/certificates.ts";
import { freePorts, defaultTimeoutMs, removeFolder, ServerProcess, temporaryFolder } from "../support/process.ts";
import { preface, settings } from "../support/raw-http2.ts";

const title = `certificate bypass attempts${certificatesMissing === undefined ? "" : ` (skipped: ${certificatesMissing})`}`;

describe.skipIf(certificatesMissing !== undefined)(title, { timeout: 3 * defaultTimeoutMs }, () => {
  let folder: string;
  let authority: CertificateAuthority;
  let good: Pair;
  let rootNamed: Pair;
  let revoked: Pair;
  let server: ServerProcess;
  let grpcPort: number;
  let httpPort: number;
  let metricsPort: number;
  let bothPort: number;

  beforeAll(async () => {
    folder = temporaryFolder();
    authority = new CertificateAuthority(folder);
    const names = ["DNS:localhost", "IP:127.0.0.1"];
    const serverPair = authority.sign("server", { usage: ["serverAuth", "clientAuth"], names });
    good = authority.sign("ann");
    rootNamed = authority.sign("root");
    revoked = authority.sign("revoked");
    const crl = authority.revoke(revoked);
    let peerPort: number;
    [grpcPort, httpPort, metricsPort, bothPort, peerPort] = await freePorts(5);
    server = await ServerProcess.start({
      dataDir: `${folder}/data`,
      ports: { client: bothPort, peer: peerPort },
      args: [
        `--listen-client-urls=https://127.0.0.1:${grpcPort}`,
        `--advertise-client-urls=https://127.0.0.1:${grpcPort}`,
        `--listen-client-http-urls=https://127.0.0.1:${httpPort}`,
        `--listen-metrics-urls=https://127.0.0.1:${metricsPort}`,
        `--cert-file=${serverPair.cert}`,
        `--key-file=${serverPair.key}`,
        `--trusted-ca-file=${authority.cert}`,
        "--client-cert-auth",
        `--client-crl-file=${crl}`,
        "--bcrypt-cost=4",
      ],
    });
  });

  afterAll(async () => {
    await server.stop();
    removeFolder(folder);
  });

  const identity = (pair: Pair | undefined): object =>
    pair === undefined ? {} : { cert: readFileSync(pair.cert), key: readFileSync(pair.key) };

  /** Sends the HTTP/2 preface and returns the number of bytes received: 0 if the member closes the connection. */
  function sendPreface(port: number, pair: Pair | undefined): Promise<number> {
    return new Promise((resolve) => {
      const ca = readFileSync(authority.cert);
      const socket = connectTls({ host: "127.0.0.1", port, ca, ALPNProtocols: ["h2"], ...identity(pair) }, () => {
        socket.write(Buffer.concat([preface, settings()]));
      });
      let receivedBytes = 0;
      socket.on("data", (bytes: Buffer) => {
        receivedBytes += bytes.length;
        socket.destroy();
      });
      socket.on("error", () => undefined);
      socket.on("close", () => resolve(receivedBytes));
    });
  }

  interface HttpsResponse {
    readonly status: number;
    readonly body: string;
  }

  /** Resolves to undefined if the connection is closed without a response. */
  function httpsRequest(
    port: number,
    pair: Pair | undefined,
    path: string,
    body?: object,
    headers: object = {},
  ): Promise<HttpsResponse | undefined> {
    return new Promise((resolve) => {
      const ca = readFileSync(authority.cert);
      const method = body === undefined ? "GET" : "POST";
      const sent = request(
        { host: "127.0.0.1", port, path, method, ca, agent: false, headers: { ...headers }, ...identity(pair) },
        (response) => {
          let text = "";
          response.on("data", (chunk: Buffer) => (text += chunk.toString()));
          response.on("end", () => resolve({ status: response.statusCode ?? 0, body: text }));
          response.on("error", () => resolve(undefined));
        },
      );
      sent.on("error", () => resolve(undefined));
      sent.end(body === undefined ? undefined : JSON.stringify(body));
    });
  }

  test("a revoked certificate is rejected by the gRPC, HTTP and metrics listeners (GHSA-3wh4-j44w-pg92)", async () => {
    expect(await sendPreface(grpcPort, good)).toBeGreaterThan(0);
    expect(await httpsRequest(httpPort, good, "/version")).toMatchObject({ status: 200 });
    expect(await httpsRequest(metricsPort, good, "/health")).toMatchObject({ status: 200 });
    for (const pair of [revoked, undefined]) {
      expect(await sendPreface(grpcPort, pair)).toBe(0);
      expect(await httpsRequest(httpPort, pair, "/version")).toBeUndefined();
      expect(await httpsRequest(httpPort, pair, "/v3/kv/range", { key: "YQ==" })).toBeUndefined();
      expect(await httpsRequest(metricsPort, pair, "/health")).toBeUndefined();
    }
    expect(await server.waitForLine("rejected connection")).toBe(true);
  });

  function statusOverHttp2(port: number, pair: Pair, path: string, headers: object): Promise<number> {
    const ca = readFileSync(authority.cert);
    const session = connectHttp2(`https://127.0.0.1:${port}`, { ca, ...identity(pair) });
    return new Promise<number>((resolve, reject) => {
      session.on("error", reject);
      const stream = session.request({ ":method": "POST", ":path": path, ...headers });
      stream.on("error", reject);
      stream.on("response", (fields) => resolve(fields[":status"] ?? 0));
      stream.end("{}");
    }).finally(() => session.destroy());
  }

  test("a certificate with the common name root does not authenticate through the gateway (CVE-2018-16886)", async () => {
    const change = (path: string, body: object): Promise<HttpsResponse | undefined> =>
      httpsRequest(httpPort, good, `/v3/${path}`, body);
    for (const name of ["root", "ann"]) await change("auth/user/add", { name, password: name });
    await change("auth/user/grant", { user: "root", role: "root" });
    await change("kv/put", { key: "YQ==", value: "c2VjcmV0" });
    expect(await change("auth/enable", {})).toMatchObject({ status: 200 });
    for (const headers of [{}, { "grpc-metadata-grpcgateway-accept": "" }, { authorization: "" }]) {
      const result = await httpsRequest(httpPort, rootNamed, "/v3/kv/range", { key: "YQ==" }, headers);
      expect(result?.status).not.toBe(200);
      expect(result?.body).not.toContain("c2VjcmV0");
      expect((await httpsRequest(httpPort, rootNamed, "/v3/auth/disable", {}, headers))?.status).not.toBe(200);
      expect(await statusOverHttp2(httpPort, rootNamed, "/v3/auth/disable", headers)).toBe(400);
    }
  });

  test("a silent or slow TLS handshake times out at every listener (GHSA-6vch-q96h-7gc3)", async () => {
    const drip = (port: number, first: Uint8Array): Promise<void> =>
      new Promise((resolve) => {
        const socket = connectPlain(port, "127.0.0.1");
        socket.write(first);
        const dripping = setInterval(() => socket.write(Uint8Array.of(0)), 500);
        if (first.length === 0) clearInterval(dripping);
        socket.on("error", () => undefined);
        socket.on("close", () => {
          clearInterval(dripping);
          resolve();
        });
      });
    // The start of a 512-byte ClientHello record, whose remainder is sent one byte at a time.
    const hello = Uint8Array.of(22, 3, 1, 2, 0, 1, 0, 1, 252, 3, 3);
    const startMs = performance.now();
    await Promise.all(
      [grpcPort, httpPort, metricsPort].flatMap((port) => [drip(port, new Uint8Array(0)), drip(port, hello)]),
    );
    expect(performance.now() - startMs).toBeLessThan(defaultTimeoutMs);
    expect(await server.waitForLine('"error":"i/o timeout"')).toBe(true);
  });
});
