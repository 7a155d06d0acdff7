/** The checks that protect the credentials held by `quorate console`. */
import { readFileSync, writeFileSync } from "node:fs";
import type { OutgoingHttpHeaders } from "node:http";
import { join } from "node:path";
import { afterAll, beforeAll, expect, test } from "vitest";
import { ConsoleProcess } from "../support/console-process.ts";
import { alternativeNames, makeCertificate } from "../support/generated-certificates.ts";
import { freePorts, program, removeFolder, root, runAsync, temporaryFolder } from "../support/process.ts";
import { refusingPort } from "../support/refusing-port.ts";

// The guards need no cluster, and the console starts without one.
const noCluster = await refusingPort();
const endpoint = `127.0.0.1:${noCluster.port}`;
let served: ConsoleProcess;
const folder = temporaryFolder();

beforeAll(async () => {
  served = await ConsoleProcess.start([endpoint]);
});

afterAll(async () => {
  await served.stop();
  noCluster.close();
  removeFolder(folder);
});

async function statusWith(headers: OutgoingHttpHeaders, path = "/api/session", method = "POST"): Promise<number> {
  return (await served.request({ path, method, headers }, method === "POST" ? "{}" : undefined)).status;
}

test("the URL is on loopback and has a new 256-bit token at each start", async () => {
  await using other = await ConsoleProcess.start([endpoint], ["-w", "json"]);
  expect(served.url).toMatch(/^http:\/\/127\.0\.0\.1:\d+\/#token=[\w-]{43}$/);
  expect(await statusWith({ authorization: `Bearer ${other.token}` })).toBe(401);
  expect(await other.stop()).toBe(0);
});

test("the API requires the token in the Authorization header", async () => {
  expect(await statusWith({})).toBe(200);
  for (const authorization of [undefined, "", "Bearer ", served.token, `Bearer ${served.token.slice(1)}`]) {
    expect(await statusWith({ authorization })).toBe(401);
  }
  const elsewhere = { authorization: undefined, cookie: `token=${served.token}` };
  expect(await statusWith(elsewhere, `/api/session?token=${served.token}`)).toBe(401);
});

test("Host must be a loopback name, with any port", async () => {
  for (const host of ["localhost:9000", "LOCALHOST", "127.0.0.1", "[::1]:1"]) {
    expect(await statusWith({ host }), host).toBe(200);
  }
  for (const host of ["a.example", "localhost.a.example", "127.0.0.1.a.example", "a.example@localhost", "0.0.0.0"]) {
    expect(await statusWith({ host }), host).toBe(403);
    expect(await statusWith({ host }, "/", "GET"), host).toBe(403);
  }
});

test("Origin must be the console's own, and preflight requests get no CORS headers", async () => {
  expect(await statusWith({ origin: served.origin })).toBe(200);
  for (const origin of ["http://a.example", "null", "http://127.0.0.1:1", served.origin.replace("http", "https")]) {
    expect(await statusWith({ origin }), origin).toBe(403);
  }
  const preflight = await served.request({ path: "/api/write", method: "OPTIONS", headers: { origin: "null" } });
  expect(Object.keys(preflight.headers).filter((name) => name.startsWith("access-control"))).toEqual([]);
});

test("every response has a strict content security policy, and the assets contain no token", async () => {
  for (const [path, status] of Object.entries({ "/": 200, "/main.js": 200, "/style.css": 200, "/missing": 401 })) {
    const response = await served.request({ path, method: "GET", headers: { authorization: undefined } });
    const policy = response.headers["content-security-policy"];
    expect(response.status).toBe(status);
    expect(policy).toMatch(/^default-src 'none'; script-src 'self';.*frame-ancestors 'none'/);
    expect(policy).not.toContain("unsafe");
    expect(response.headers).toMatchObject({ "cache-control": "no-store", "x-content-type-options": "nosniff" });
    expect(response.body).not.toContain(served.token);
  }
});

test("malformed requests get a specific error", async () => {
  for (const path of ["/../package.json", "/api/constructor", "/api/", "//main.js"]) {
    expect(await statusWith({}, path, "GET"), path).toBe(404);
  }
  expect(await statusWith({}, "/api/session", "GET")).toBe(405);
  expect(await statusWith({ "content-type": "text/plain" })).toBe(415);
  for (const body of ["", "{", "[]", "null", Buffer.from('{"a":"\xff"}', "latin1")]) {
    expect((await served.request({ path: "/api/session" }, body)).status).toBe(400);
  }
  await expect(served.call("key", { key: "" })).rejects.toThrow('invalid: "key" must be at least one byte');
  await expect(served.call("key", { key: "€" })).rejects.toThrow("one character, up to U+00FF, per byte");
  await expect(served.call("history", { key: "a", before: -1 })).rejects.toThrow("a non-negative integer");
});

test("a large body is rejected before it is read, with or without a length", async () => {
  expect(await statusWith({ "content-length": 1 << 30 })).toBe(413);
  const chunked = { path: "/api/session", headers: { "transfer-encoding": "chunked" } };
  expect((await served.request(chunked, Buffer.alloc((8 << 20) + 1, " "))).status).toBe(413);
});

test("without --allow-writes the server rejects writes", async () => {
  for (const method of ["draft", "preview", "write"] as const) {
    await expect(served.call(method, { key: "a" })).rejects.toThrow("rejected: The console is read-only");
  }
});

test("invalid flags make the command exit before it listens", async () => {
  const cases = {
    "--listen=0.0.0.0:0": "0.0.0.0 is not a loopback address",
    "--listen=:0": "is not a loopback address",
    "--listen=8080": "--listen must be HOST:PORT",
    "--listen-key=key.pem": "require each other",
    [`--listen=${new URL(served.origin).host}`]: "cannot serve on",
  };
  for (const [flag, message] of Object.entries(cases)) {
    const { code, stdout, stderr } = await runAsync(program("quorate"), ["console", `--endpoints=${endpoint}`, flag]);
    expect({ hasFailed: code !== 0, stdout }).toEqual({ hasFailed: true, stdout: "" });
    expect(stderr).toContain(message);
  }
});

test("with TLS, the names in the certificate are accepted as Host", async () => {
  const { pem, key } = makeCertificate({ extensions: [alternativeNames("DNS:console.example")] });
  const [certFile, keyFile] = [join(folder, "cert.pem"), join(folder, "key.pem")];
  writeFileSync(certFile, pem);
  writeFileSync(keyFile, key.export({ type: "pkcs8", format: "pem" }));
  await using secure = await ConsoleProcess.start([endpoint], [`--listen-cert=${certFile}`, `--listen-key=${keyFile}`]);
  expect(secure.origin).toMatch(/^https:\/\/console\.example:\d+$/);
  const status = async (headers: OutgoingHttpHeaders): Promise<number> =>
    (await secure.request({ path: "/api/session", ca: pem, servername: "console.example", headers }, "{}")).status;
  expect(await status({ host: "console.example", origin: "https://console.example" })).toBe(200);
  expect(await status({ host: "console.example", origin: "http://console.example" })).toBe(403);
  expect(await status({ host: "other.example" })).toBe(403);
});

test("local-cluster --console serves its own cluster, regardless of ETCDCTL_ENDPOINTS", async () => {
  const [port] = await freePorts(2);
  const args = ["local-cluster", "--members=1", `--base-port=${port}`, "--console", "--allow-writes"];
  await using local = await ConsoleProcess.run(program("quorate"), args, { ETCDCTL_ENDPOINTS: endpoint });
  expect(await local.call("session")).toEqual({ endpoints: [`http://127.0.0.1:${port}`], allowsWrites: true });
  expect(await local.call("list")).toMatchObject({ total: 0, isStale: false });
  expect(await local.stop()).toBe(0);
});

test("no program's bundle contains the page", async () => {
  const marker = "No key selected";
  expect((await served.request({ path: "/main.js", method: "GET" })).body).toContain(marker);
  for (const name of ["etcd", "etcdctl", "etcdutl", "quorate"]) {
    expect(readFileSync(join(root, "dist", "tools", `${name}.cjs`), "utf8").includes(marker), name).toBe(false);
  }
});
