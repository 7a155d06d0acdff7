/** The audit log of real processes with mutual TLS, under the Kubernetes preset of the manual. */
import { once } from "node:events";
import { mkdirSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { connect } from "node:tls";
import { afterAll, beforeAll, describe, expect, onTestFinished, test } from "vitest";
import { type AuditRecord, parseRecords } from "../support/audit-records.ts";
import { CertificateAuthority, certificatesMissing, type Pair } from "../support/certificates.ts";
import { ConsoleProcess } from "../support/console-process.ts";
import { eventually } from "../support/eventually.ts";
import {
  defaultTimeoutMs,
  program,
  removeFolder,
  root,
  runSync,
  ServerProcess,
  temporaryFolder,
} from "../support/process.ts";
import { titleOf } from "../support/tls-fixture.ts";
import { clientFlags, httpsRequest, mutualTlsFlags, TlsMember } from "../support/tls-member.ts";

const secret = "/registry/secrets/default/db";
const request = JSON.stringify({ key: btoa(secret) });

describe.skipIf(certificatesMissing !== undefined)(titleOf("the audit log"), { timeout: defaultTimeoutMs }, () => {
  let folder: string;
  let authority: CertificateAuthority;
  let member: TlsMember;
  let apiServer: Pair;
  let alice: Pair;

  const logText = (name = "audit.log"): string => readFileSync(join(folder, name), "utf8");
  const recorded = (fields: AuditRecord): Promise<unknown> =>
    eventually("the record is written", () => {
      expect(parseRecords(logText())).toContainEqual(expect.objectContaining(fields));
      return true;
    });
  const etcdctl = (pair: Pair, ...args: string[]): void => {
    const flags = [`--endpoints=${member.endpoint}`, "--dial-timeout=30s", "--command-timeout=30s"];
    expect(runSync(program("etcdctl"), [...flags, ...clientFlags(authority, pair), ...args])).toMatchObject({
      code: 0,
    });
  };

  beforeAll(async () => {
    folder = temporaryFolder();
    authority = new CertificateAuthority(folder);
    apiServer = authority.sign("kube-apiserver-etcd-client");
    alice = authority.sign("alice");
    const page = readFileSync(join(root, "docs", "operations", "audit-log.md"), "utf8");
    writeFileSync(join(folder, "rules.yaml"), /### Kubernetes preset.*?```yaml\n(.*?)```/s.exec(page)?.[1] ?? "");
    const server = authority.sign("server", { usage: ["serverAuth", "clientAuth"], names: ["IP:127.0.0.1"] });
    const audit = [
      `--quorate-audit-log=${join(folder, "audit.log")}`,
      `--quorate-audit-rules=${join(folder, "rules.yaml")}`,
    ];
    member = await TlsMember.start({ folder, flags: [...mutualTlsFlags(server, authority), ...audit] });
  }, defaultTimeoutMs);

  afterAll(async () => {
    await member.kill();
    removeFolder(folder);
  });

  test("names the certificate that reads a Secret, and omits the API server's traffic", async () => {
    etcdctl(apiServer, "put", secret, "VALUE");
    etcdctl(apiServer, "get", secret);
    etcdctl(apiServer, "compact", "2");
    etcdctl(alice, "get", secret);
    await recorded({
      certificate: "alice",
      serial: "1001",
      method: "Range",
      keys: [{ op: "range", key: secret }],
      revision: 2,
    });
    expect(logText()).not.toMatch(/kube-apiserver|VALUE/);
    etcdctl(apiServer, "snapshot", "save", join(folder, "snapshot.db"));
    await recorded({ certificate: "kube-apiserver-etcd-client", method: "Snapshot", outcome: "success", revision: 2 });
  });

  test("covers the gateway, and exports metrics", async () => {
    const options = { port: member.port, authority, pair: alice };
    await httpsRequest({ ...options, path: "/v3/kv/range", body: request, headers: { "user-agent": 'a"\xe9' } });
    await recorded({ certificate: "alice", protocol: "http", agent: expect.stringMatching(/^a"(\\x..)+$/), count: 1 });
    expect((await httpsRequest({ ...options, path: "/metrics" })).text).toMatch(/^quorate_audit_records_total [1-9]/m);
  });

  test("covers a watch over a WebSocket", async () => {
    const [ca, cert, key] = [authority.cert, alice.cert, alice.key].map((path) => readFileSync(path));
    const socket = connect({ host: "127.0.0.1", port: member.port, ca, cert, key });
    const headers = "Connection: Upgrade\r\nUpgrade: websocket\r\nSec-WebSocket-Version: 13\r\nSec-WebSocket-Key: a2V5";
    socket.write(`GET /v3/watch HTTP/1.1\r\nHost: test\r\nUser-Agent: browser\r\n${headers}\r\n\r\n`);
    await once(socket, "data");
    const message = Buffer.from(`{"create_request":${request}}`);
    socket.write(Buffer.concat([Buffer.of(0x81, 0x80 | message.length, 0, 0, 0, 0), message]));
    await recorded({
      certificate: "alice",
      protocol: "websocket",
      agent: "browser",
      keys: [{ op: "watch", key: secret }],
    });
    socket.destroy();
  });

  test("identifies the console", async () => {
    const web = await ConsoleProcess.start([member.endpoint], clientFlags(authority, alice));
    try {
      await web.call("key", { key: secret });
      const keys = [expect.objectContaining({ op: "range", key: secret })];
      await recorded({ certificate: "alice", agent: "quorate-console", keys });
    } finally {
      await web.stop();
    }
  });

  test("records doctor, which reports a log that cannot be written", async () => {
    const doctor = (endpoint: string, ...flags: string[]): string =>
      runSync(program("quorate"), ["doctor", `--endpoints=${endpoint}`, ...flags]).stdout;
    expect(doctor(member.endpoint, ...clientFlags(authority, alice))).not.toContain("audit");
    await recorded({ certificate: "alice", method: "Describe", outcome: "success" });

    const directory = join(folder, "blocked");
    mkdirSync(directory);
    const args = [`--quorate-audit-log=${join(directory, "audit.log")}`];
    const server = await ServerProcess.start({ dataDir: join(folder, "failing"), args });
    onTestFinished(() => server.kill());
    removeFolder(directory);
    writeFileSync(directory, "");
    await eventually("the log fails", async () => {
      await fetch(`${server.endpoint}/v3/kv/put`, { method: "POST", body: request });
      expect(server.lines.join()).toContain("cannot write the audit log");
    });
    expect(doctor(server.endpoint)).toContain("cannot write its audit log");
  });

  test("with authentication, names users and records denials on gRPC and the gateway", async () => {
    etcdctl(alice, "user", "add", "root:PASSWORD");
    etcdctl(alice, "auth", "enable");
    etcdctl(alice, "--user=root:PASSWORD", "put", "k", "v");
    await httpsRequest({ port: member.port, authority, pair: alice, path: "/v3/kv/range", body: request });
    await recorded({ certificate: "alice", outcome: "denied", request: { path: "/v3/kv/range" } });
    await recorded({ certificate: "alice", user: "root", method: "Put" });
    runSync(program("etcdctl"), [
      `--endpoints=${member.endpoint}`,
      "--dial-timeout=30s",
      ...clientFlags(authority, alice),
      "get",
      secret,
    ]);
    await recorded({ user: "alice", method: "Range", outcome: "denied" });
    runSync(program("etcdctl"), ["defrag", `--endpoints=${member.endpoint}`, ...clientFlags(authority, alice)]);
    await recorded({ user: "alice", method: "Defragment", outcome: "denied" });
    await recorded({ method: "Authenticate", outcome: "success", request: { name: "root" } });
    expect(logText()).not.toContain("PASSWORD");
  });

  test("doctor does not mistake the refusals of strict mode for a lost quorum", async () => {
    const path = join(folder, "failing.log");
    const rules = `--quorate-audit-rules=${join(folder, "rules.yaml")}`;
    const args = [`--quorate-audit-log=${path}`, rules, "--quorate-audit-strict"];
    const server = await ServerProcess.start({ dataDir: join(folder, "failing"), args });
    onTestFinished(() => server.kill());
    await eventually("the log is replaced by a directory", () => {
      rmSync(path, { force: true });
      mkdirSync(path);
      return true;
    });
    await fetch(`${server.endpoint}/v3/kv/put`, { method: "POST", body: request });
    expect(await server.waitForLine("cannot write the audit log")).toBe(true);
    const { stdout } = runSync(program("quorate"), [
      "doctor",
      `--endpoints=${server.endpoint}`,
      "--command-timeout=30s",
    ]);
    expect(stdout).toContain("cannot write its audit log");
    expect(stdout).not.toMatch(/no quorum|cut off|quorate recover/);
    const health = runSync(program("etcdctl"), ["endpoint", "health", `--endpoints=${server.endpoint}`]);
    expect(health.stdout + health.stderr).toContain("is healthy");
    await server.stop();
    expect(server.lines.join("\n")).toMatch(/unwritten audit record.*Put/);
  });

  test("records its start, the last request and its stop", async () => {
    const args = [`--quorate-audit-log=${join(folder, "strict.log")}`, "--quorate-audit-strict"];
    const server = await ServerProcess.start({ dataDir: join(folder, "strict"), args });
    try {
      await fetch(`http://127.0.0.1:${server.port}/v3/kv/put`, { method: "POST", body: request });
    } finally {
      await server.stop();
    }
    const records = parseRecords(logText("strict.log"));
    expect(records).toMatchObject([
      { event: "start", strict: true },
      { method: "Put" },
      { event: "stop", sequence: 3 },
    ]);
  });
});
