/**
 * The listeners of a member and what each serves: several client URLs, a Unix socket, separate HTTP and gRPC ports,
 * metrics and peers.
 */
import { request } from "node:http";
import { connect as dial } from "node:net";
import { afterAll, beforeAll, describe, expect, test } from "vitest";
import { get, put, withClient } from "../support/client.ts";
import { freePorts, defaultTimeoutMs, removeFolder, ServerProcess, temporaryFolder } from "../support/process.ts";

interface HttpResponse {
  readonly status: number;
  readonly type: string | undefined;
  readonly headers: Readonly<Record<string, unknown>>;
  readonly body: string;
}

function send(url: string, method = "GET", headers: Record<string, string> = {}): Promise<HttpResponse> {
  return new Promise((resolve, reject) => {
    const outgoing = request(url, { method, headers, agent: false }, (response) => {
      const parts: Buffer[] = [];
      response.on("data", (part: Buffer) => parts.push(part));
      response.on("end", () =>
        resolve({
          status: response.statusCode ?? 0,
          type: response.headers["content-type"],
          headers: response.headers,
          body: Buffer.concat(parts).toString(),
        }),
      );
      response.on("error", reject);
    });
    outgoing.on("error", reject);
    outgoing.end();
  });
}

describe("one port for gRPC and HTTP", () => {
  let folder: string;
  let server: ServerProcess;
  let metricsUrl: string;
  let otherUrl: string;

  beforeAll(async () => {
    folder = temporaryFolder();
    const [metrics, other] = await freePorts(2);
    metricsUrl = `http://127.0.0.1:${metrics}`;
    otherUrl = `http://127.0.0.1:${other}`;
    server = await ServerProcess.start({
      dataDir: `${folder}/data`,
      args: [
        `--listen-metrics-urls=${metricsUrl}`,
        `--listen-client-urls=${otherUrl},unix://${folder}/etcd.sock`,
        `--advertise-client-urls=${otherUrl}`,
      ],
    });
  });

  afterAll(async () => {
    await server.stop();
    removeFolder(folder);
  });

  test("/version", async () => {
    const { status, type } = await send(`${otherUrl}/version`);
    expect({ status, type }).toEqual({ status: 200, type: "application/json" });
    // A new cluster sets its version shortly after the member is ready.
    await expect
      .poll(async () => (await send(`${otherUrl}/version`)).body, { timeout: defaultTimeoutMs })
      .toMatch(/^\{"etcdserver":"3\.6\.\d+","etcdcluster":"3\.6\.0","storage":"3\.6\.0"\}$/);
    expect(await send(`${otherUrl}/version`, "POST")).toMatchObject({
      status: 405,
      body: "Method Not Allowed\n",
      headers: { allow: "GET" },
    });
  });

  test.each([
    ["/health", '{"health":"true","reason":""}'],
    ["/health?serializable=true", '{"health":"true","reason":""}'],
    ["/health?exclude=NOSPACE", '{"health":"true","reason":""}'],
    ["/livez", "ok\n"],
    ["/readyz", "ok\n"],
    ["/livez/serializable_read", "ok\n"],
    ["/readyz/linearizable_read", "ok\n"],
    ["/readyz/non_learner", "ok\n"],
    ["/readyz/data_corruption", "ok\n"],
    ["/livez?verbose", "[+]serializable_read ok\nok\n"],
  ])("%s", async (path, body) => {
    const reply = await send(`${otherUrl}${path}`);
    expect(reply).toMatchObject({ status: 200, type: "text/plain; charset=utf-8", body });
    expect(await send(`${metricsUrl}${path}`)).toMatchObject({ status: 200, body });
    expect(await send(`${otherUrl}${path}`, "PUT")).toMatchObject({ status: 405, headers: { allow: "GET" } });
  });

  test("/readyz?verbose names its four checks", async () => {
    const { body } = await send(`${otherUrl}/readyz?verbose`);
    const names = ["data_corruption", "linearizable_read", "non_learner", "serializable_read"];
    expect(body.split("\n").sort()).toEqual([...names.map((name) => `[+]${name} ok`), "ok", ""].sort());
  });

  test("unknown paths", async () => {
    for (const path of ["/", "/nothing", "/v2/keys", "/readyz/bogus"]) {
      expect(await send(`${otherUrl}${path}`), path).toMatchObject({ status: 404, body: "404 page not found\n" });
    }
    expect(await send(`${metricsUrl}/version`)).toMatchObject({ status: 404, body: "404 page not found\n" });
  });

  test("/metrics on both ports", async () => {
    for (const url of [otherUrl, metricsUrl]) {
      const { status, type, body } = await send(`${url}/metrics`);
      expect({ status, type }).toMatchObject({
        status: 200,
        type: expect.stringMatching(/^text\/plain; version=0.0.4/) as string,
      });
      for (const name of ["etcd_server_has_leader 1", "go_goroutines ", "process_resident_memory_bytes "]) {
        expect(body).toContain(`\n${name}`);
      }
    }
  });

  test("CORS and OPTIONS", async () => {
    expect(await send(`${otherUrl}/version`, "OPTIONS", { origin: "http://example.org" })).toMatchObject({
      status: 200,
      body: "",
      headers: { "access-control-allow-origin": "*" },
    });
  });

  test("the peer port has its own endpoints", async () => {
    expect((await send(`${server.peerUrl}/version`)).body).toContain('"etcdserver":"3.6.');
    const { status, body, headers } = await send(`${server.peerUrl}/members`);
    expect(status).toBe(200);
    expect(headers["x-etcd-cluster-id"]).toMatch(/^[0-9a-f]+$/);
    expect(body).toMatch(
      /^\[\{"id":\d+,"peerURLs":\["http:[^\]]*\],"name":"default","clientURLs":\["http:[^\]]*\]\}\]\n$/,
    );
    expect((await send(`${server.peerUrl}/health`)).status).toBe(404);
  });

  test("clients connect over TCP and over a Unix socket", async () => {
    await withClient(`unix://${folder}/etcd.sock`, (client) => put(client, "by", "socket"));
    await withClient(otherUrl, async (client) => expect(await get(client, "by")).toBe("socket"));
  });
});

describe("--listen-client-http-urls", () => {
  let folder: string;
  let server: ServerProcess;
  let httpUrl: string;

  beforeAll(async () => {
    folder = temporaryFolder();
    const [port] = await freePorts(1);
    httpUrl = `http://127.0.0.1:${port}`;
    server = await ServerProcess.start({
      dataDir: `${folder}/data`,
      args: [`--listen-client-http-urls=${httpUrl}`, "--host-whitelist=127.0.0.1,good.example"],
    });
  });

  afterAll(async () => {
    await server.stop();
    removeFolder(folder);
  });

  test("HTTP is served on that port and not on the gRPC port", async () => {
    expect((await send(`${httpUrl}/version`)).status).toBe(200);
    await expect(send(`${server.endpoint}/version`)).rejects.toThrow();
    await withClient(server.endpoint, (client) => put(client, "a", "b"));
  });

  test("gRPC is not served on the HTTP port", async () => {
    const socket = dial(Number(new URL(httpUrl).port), "127.0.0.1");
    socket.write("PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n");
    const bytes = await new Promise<number>((resolve) => {
      socket.on("error", () => resolve(socket.bytesRead));
      socket.on("close", () => resolve(socket.bytesRead));
      socket.resume();
    });
    expect(bytes).toBe(0);
  });

  test("a host that is not on the whitelist is rejected", async () => {
    const rejected = await send(`${httpUrl}/version`, "GET", { host: "evil.example" });
    expect(rejected.status).toBe(421);
    expect(rejected.body).toContain('--host-whitelist "evil.example"');
    expect((await send(`${httpUrl}/version`, "GET", { host: "good.example" })).status).toBe(200);
  });
});
