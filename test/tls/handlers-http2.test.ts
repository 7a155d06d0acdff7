/**
 * HTTP requests and gRPC calls on one HTTP/2 connection with TLS. The expected statuses, headers and bodies were
 * compared with upstream etcd 3.6.14 using `curl --http2`, except for what its gateway adds
 * (docs/reference/compatibility.md).
 */
import { connect, type ClientHttp2Session, type IncomingHttpHeaders, type OutgoingHttpHeaders } from "node:http2";
import { readFileSync } from "node:fs";
import { afterAll, beforeAll, describe, expect, test } from "vitest";
import { CertificateAuthority, certificatesMissing } from "../support/certificates.ts";
import { eventually } from "../support/eventually.ts";
import { freePorts, defaultTimeoutMs, removeFolder, temporaryFolder } from "../support/process.ts";
import { TlsMember } from "../support/tls-member.ts";

const title = `HTTP handlers over HTTP/2${certificatesMissing === undefined ? "" : ` (skipped: ${certificatesMissing})`}`;

interface HttpResponse {
  readonly status: number;
  readonly headers: IncomingHttpHeaders;
  readonly body: string;
}

const cors = {
  "access-control-allow-headers": "accept, content-type, authorization",
  "access-control-allow-methods": "POST, GET, OPTIONS, PUT, DELETE",
  "access-control-allow-origin": "*",
};
const text = { "content-type": "text/plain; charset=utf-8" };
const error = { ...text, "x-content-type-options": "nosniff" };
const json = { "content-type": "application/json" };
const range = JSON.stringify({ key: Buffer.from("foo").toString("base64") });

describe.skipIf(certificatesMissing !== undefined)(title, { timeout: 2 * defaultTimeoutMs }, () => {
  let folder: string;
  let member: TlsMember;
  let ca: Buffer;
  let clientPort: number;
  let metricsPort: number;
  const sessions: ClientHttp2Session[] = [];

  function open(port: number): ClientHttp2Session {
    const session = connect(`https://127.0.0.1:${port}`, { ca });
    sessions.push(session);
    return session;
  }

  function send(
    session: ClientHttp2Session,
    path: string,
    { body, ...headers }: OutgoingHttpHeaders & { body?: string } = {},
  ): Promise<HttpResponse> {
    return new Promise((resolve, reject) => {
      const method = body === undefined ? "GET" : "POST";
      const stream = session.request({ ":method": method, ":path": path, ...headers }, { endStream: false });
      let response: IncomingHttpHeaders = {};
      let received = "";
      stream.on("response", (fields) => (response = fields));
      stream.on("data", (chunk: Buffer) => (received += chunk.toString()));
      stream.on("end", () => {
        const { ":status": status, date, ...rest } = response as IncomingHttpHeaders & { ":status": number };
        expect(new Date(date ?? "").getTime()).not.toBeNaN();
        resolve({ status, headers: Object.fromEntries(Object.entries(rest)), body: received }); // drops symbol keys
      });
      stream.on("error", reject);
      stream.end(body);
    });
  }

  beforeAll(async () => {
    folder = temporaryFolder();
    const authority = new CertificateAuthority(folder);
    ca = readFileSync(authority.cert);
    const pair = authority.sign("server", { usage: ["serverAuth"], names: ["IP:127.0.0.1"] });
    [metricsPort] = await freePorts(1);
    const flags = [`--cert-file=${pair.cert}`, `--key-file=${pair.key}`];
    member = await TlsMember.start({
      folder,
      flags: [...flags, `--listen-metrics-urls=https://127.0.0.1:${metricsPort}`],
    });
    clientPort = member.port;
    await eventually("the cluster version is set", async () =>
      expect((await send(open(clientPort), "/version")).body).toContain('"etcdcluster":"3.6.0"'),
    );
  }, 2 * defaultTimeoutMs);

  afterAll(async () => {
    for (const session of sessions) session.destroy();
    await member.kill();
    removeFolder(folder);
  });

  test.each([
    ["/version", {}, 200, { ...cors, ...json }, /^\{"etcdserver":"3\.6\.\d+","etcdcluster":"3\.6\.0"/],
    ["/health", {}, 200, { ...cors, ...text }, /^\{"health":"true","reason":""\}$/],
    ["/livez", {}, 200, { ...cors, ...error }, /^ok\n$/],
    ["/health", { ":method": "PUT" }, 405, { ...cors, ...error, allow: "GET" }, /^Method Not Allowed\n$/],
    ["/version", { ":method": "HEAD" }, 405, { ...cors, ...error, allow: "GET" }, /^$/],
    ["/nope", {}, 404, { ...cors, ...error }, /^404 page not found\n$/],
    ["/v3/kv/range", { ":method": "OPTIONS" }, 200, cors, /^$/],
    ["//version", {}, 307, { ...cors, location: "/version", "content-type": "text/html; charset=utf-8" }, /^<a /],
    ["/v3/kv/range", {}, 501, { ...cors, ...json }, /^\{"code":12,"message":"Method Not Allowed"\}$/],
    ["/v3/kv/range", { body: "{" }, 400, { ...cors, ...json }, /^\{"code":3,"message":"unexpected EOF"\}$/],
    ["/etcdserverpb.KV/Range", { body: "{}", ...json }, 404, { ...cors, ...error }, /^404 page not found\n$/],
  ])("%s %j gets status %i", async (path, request, status, headers, body) => {
    const response = await send(open(clientPort), path, request);
    const { "content-length": length, ...fields } = response.headers;
    expect({ ...response, headers: fields }).toEqual({ status, headers, body: expect.stringMatching(body) as string });
    if (request[":method" as keyof typeof request] !== "HEAD") expect(Number(length)).toBe(response.body.length);
  });

  test("HTTP handlers, the gateway and gRPC calls share a connection, which stays open after each", async () => {
    const session = open(clientPort);
    const put = JSON.stringify({ key: "Zm9v", value: "YmFy" });
    const responses = await Promise.all([
      send(session, "/v3/kv/put", { body: put }),
      send(session, "/metrics"),
      send(session, "/health"),
    ]);
    expect(responses.map(({ status }) => status)).toEqual([200, 200, 200]);
    expect(responses[1].body).toContain("etcd_server_has_leader 1");
    const read = await send(session, "/v3/kv/range", { body: range });
    expect(JSON.parse(read.body)).toMatchObject({ kvs: [{ key: "Zm9v", value: "YmFy" }] });
    const call = session.request({
      ":method": "POST",
      ":path": "/grpc.health.v1.Health/Check",
      "content-type": "application/grpc",
      te: "trailers",
    });
    const trailers = new Promise<IncomingHttpHeaders>((resolve) => call.on("trailers", resolve));
    call.resume();
    call.end(Buffer.alloc(5));
    expect(await trailers).toMatchObject({ "grpc-status": "0" });
  });

  test("a gateway watch receives events as they happen, and is cancelled when the client closes the stream", async () => {
    const session = open(clientPort);
    const watch = session.request({ ":method": "POST", ":path": "/v3/watch" });
    const lines: string[] = [];
    const waitForLines = (count: number): Promise<void> =>
      new Promise((resolve) => {
        const check = (): void => {
          if (lines.length < count) return;
          watch.off("data", check);
          resolve();
        };
        watch.on("data", check);
        check();
      });
    watch.on("data", (chunk: Buffer) => lines.push(...chunk.toString().split("\n").filter(Boolean)));
    watch.write(JSON.stringify({ create_request: { key: "d2F0Y2hlZA==" } }));
    await waitForLines(1);
    await send(session, "/v3/kv/put", { body: JSON.stringify({ key: "d2F0Y2hlZA==", value: "MQ==" }) });
    await waitForLines(2);
    expect(lines[0]).toContain('"created":true');
    expect(lines[1]).toContain('"value":"MQ=="');
    watch.close();
    await expect
      .poll(async () => (await send(session, "/metrics")).body, { timeout: defaultTimeoutMs })
      .toMatch(/^etcd_debugging_mvcc_watcher_total 0$/m);
  });

  test("a response that completes before its request does not reset the stream with an error", async () => {
    const session = open(clientPort);
    const stream = session.request({ ":method": "POST", ":path": "/v3/kv/nope" });
    let status: number | undefined;
    stream.on("response", (headers) => (status = headers[":status"]));
    stream.resume();
    stream.write("{");
    await new Promise((resolve) => stream.on("end", resolve));
    stream.end("}");
    await new Promise((resolve) => stream.on("close", resolve));
    expect({ status, code: stream.rstCode }).toEqual({ status: 404, code: 0 });
  });

  test("a large gateway response reaches a slow reader in full, without blocking other requests", async () => {
    const session = open(clientPort);
    const value = Buffer.alloc(500_000, "x").toString("base64");
    for (let index = 0; index < 8; index++) {
      const key = Buffer.from(`large/${index}`).toString("base64");
      expect((await send(session, "/v3/kv/put", { body: JSON.stringify({ key, value }) })).status).toBe(200);
    }
    const slow = session.request({ ":method": "POST", ":path": "/v3/kv/range" });
    slow.end(JSON.stringify({ key: Buffer.from("large/").toString("base64"), range_end: "bGFyZ2Uw" }));
    await new Promise((resolve) => slow.on("response", resolve));
    // Other requests are served while it waits.
    expect((await send(session, "/health")).status).toBe(200);
    let body = "";
    slow.on("data", (chunk: Buffer) => (body += chunk.toString()));
    await new Promise((resolve) => slow.on("end", resolve));
    expect((JSON.parse(body) as { count: string }).count).toBe("8");
  });

  test("the metrics listener serves its handlers over HTTP/2, but not gRPC", async () => {
    const session = open(metricsPort);
    expect((await send(session, "/health")).status).toBe(200);
    const call = { body: "", "content-type": "application/grpc" };
    expect(await send(session, "/etcdserverpb.KV/Range", call)).toMatchObject({ status: 404 });
  });
});
