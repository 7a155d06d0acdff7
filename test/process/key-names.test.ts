/** Guarantee: key prefixes reach only callers that could read the keys, and a support bundle names no key. */
import { readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { gunzipSync } from "node:zlib";
import { afterAll, beforeAll, expect, onTestFinished, test } from "vitest";
import { CertificateAuthority, type Pair } from "../support/certificates.ts";
import { eventually } from "../support/eventually.ts";
import { freePorts, program, removeFolder, runAsync, ServerProcess, temporaryFolder } from "../support/process.ts";
import { clientFlags, httpsRequest, TlsMember } from "../support/tls-member.ts";

/** Every name that must stay private contains `private`. The last key is the largest. */
const keys = ["/private-tenant/a", "/private-tenant/b", "private", "/registry/secrets/private-namespace/private-name"];
const paths = ["/metrics", "/health", "/livez?verbose", "/readyz?verbose", "/version", "/debug/vars"];
let folder: string;
let authority: CertificateAuthority;
let pair: Pair;
let limitsFlag: string;

beforeAll(() => {
  folder = temporaryFolder();
  authority = new CertificateAuthority(folder, "ca");
  pair = authority.sign("root", { usage: ["serverAuth", "clientAuth"], names: ["IP:127.0.0.1"] });
  const path = join(folder, "limits.yaml");
  writeFileSync(path, "quotas: [{ prefix: /, each-child: true, keys: 2 }]");
  limitsFlag = `--quorate-limits-file=${path}`;
});
afterAll(() => removeFolder(folder));

type Security = "plain" | "TLS" | "mutual TLS";

function run(name: "etcdctl" | "quorate", { endpoint }: TlsMember, ...args: string[]): ReturnType<typeof runAsync> {
  const tls = endpoint.startsWith("https") ? clientFlags(authority, pair) : [];
  return runAsync(program(name), [...args, `--endpoints=${endpoint}`, "--command-timeout=60s", ...tls]);
}

async function start(security: Security, more: readonly string[]): Promise<TlsMember> {
  const tls = security === "plain" ? [] : [`--cert-file=${pair.cert}`, `--key-file=${pair.key}`];
  const mutual = security === "mutual TLS" ? [`--trusted-ca-file=${authority.cert}`, "--client-cert-auth"] : [];
  const flags = [...tls, ...mutual, limitsFlag, ...more];
  const member = await TlsMember.start({ folder, clientScheme: security === "plain" ? "http" : "https", flags });
  onTestFinished(() => member.kill());
  for (const [at, key] of keys.entries()) await run("etcdctl", member, "put", key, "v".repeat(at < 3 ? 1_000 : 9_000));
  // It takes a sample of the usage.
  expect((await run("quorate", member, "space")).stdout).toContain("private-name");
  return member;
}

async function get(url: string, path: string): Promise<string> {
  const { protocol, port } = new URL(url);
  if (protocol === "http:") return (await fetch(url + path)).text();
  return (await httpsRequest({ port: Number(port), path, authority, pair })).text;
}

/** Waits for the prefix quota's measurement. @returns whether any route names a prefix. */
async function showsPrefixes(url: string): Promise<boolean> {
  await eventually("the quota is measured", async () => /quota_used\{.* 2\n/.test(await get(url, "/metrics")));
  const text = (await Promise.all(paths.map((path) => get(url, path)))).join("\n");
  for (const key of keys) expect(text).not.toContain(`"${key}"`);
  if (!text.includes("private")) return false;
  expect(text).toContain('quorate_usage_prefix_keys{prefix="/private-tenant/"} 2');
  return true;
}

test.each<[Security, string, "http" | "https", boolean]>([
  ["mutual TLS", "--listen-metrics-urls", "http", false],
  ["mutual TLS", "--listen-metrics-urls", "https", true],
  ["mutual TLS", "--listen-client-http-urls", "http", false],
  ["TLS", "--listen-metrics-urls", "https", false],
  ["plain", "--listen-metrics-urls", "http", false],
])("with a %s client port, %s over %s shows prefixes: %s", async (security, flag, scheme, expected) => {
  const url = `${scheme}://127.0.0.1:${(await freePorts(1))[0]}`;
  const member = await start(security, [`${flag}=${url}`]);
  expect(await showsPrefixes(url)).toBe(expected);
  if (flag !== "--listen-metrics-urls") return;
  expect(await showsPrefixes(member.endpoint), "the client port").toBe(true);
  await run("etcdctl", member, "user", "add", "root:password");
  await run("etcdctl", member, "user", "grant-role", "root", "root");
  await run("etcdctl", member, "auth", "enable");
  expect([await showsPrefixes(url), await showsPrefixes(member.endpoint)], "with users").toEqual([false, false]);
});

test("--quorate-metrics-prefixes shows prefixes on any listener, but not through a proxy or in a support bundle", async () => {
  const [metricsPort, port] = await freePorts(2);
  const url = `http://127.0.0.1:${metricsPort}`;
  const member = await start("plain", [`--listen-metrics-urls=${url}`, "--quorate-metrics-prefixes"]);
  expect(await showsPrefixes(url)).toBe(true);

  const flags = ["grpc-proxy", "start", `--endpoints=${member.endpoint}`, `--listen-addr=127.0.0.1:${port}`];
  const proxy = ServerProcess.spawn({ command: program("etcd"), flags, env: {}, port, peerUrl: "" });
  onTestFinished(() => proxy.kill());
  await proxy.waitForLine("started gRPC proxy");
  const forwarded = await get(proxy.endpoint, "/metrics");
  expect(forwarded).toContain("quorate_usage_live_bytes ");
  expect(forwarded).not.toContain("private");

  expect((await run("etcdctl", member, "put", "/private-tenant/c", "v")).stderr).toContain("space exceeded");
  const path = join(folder, "bundle.tar.gz");
  expect((await run("quorate", member, "doctor", `--bundle=${path}`)).stdout).toContain(
    "The prefix /private-tenant/ uses",
  );
  const bundle = gunzipSync(readFileSync(path)).toString("latin1");
  const decoded = Array.from(
    bundle.matchAll(/"base64": "(.*)"|"type": "Buffer",\s+"data": (\[[^\]]*\])/g),
    ([, text, list]) =>
      (list === undefined ? Buffer.from(text, "base64") : Buffer.from(JSON.parse(list) as number[])).toString(),
  );
  expect(bundle + decoded.join()).not.toContain("private");
  expect(bundle).toMatch(/The prefix \/prefix-\d+\/ uses 100 %/);
  expect(bundle).toMatch(/"spaceSummary": "\d+ % is \/prefix-\d+\//);
  expect(decoded).toContain("/registry/secrets/");
});
