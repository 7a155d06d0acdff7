/**
 * While a member waits for its peers, health and metrics endpoints respond immediately, and gRPC calls block until it
 * is ready.
 */
import { readFileSync } from "node:fs";
import { connect } from "node:http2";
import { afterAll, beforeAll, describe, expect, onTestFinished, test } from "vitest";
import { CertificateAuthority, certificatesMissing } from "../support/certificates.ts";
import { eventually, TestCluster } from "../support/cluster.ts";
import { freePorts, defaultTimeoutMs, program, removeFolder, runAsync, temporaryFolder } from "../support/process.ts";
import { httpsRequest, TlsMember } from "../support/tls-member.ts";

const title = `one member of two${certificatesMissing === undefined ? "" : ` (skipped: ${certificatesMissing})`}`;

describe.skipIf(certificatesMissing !== undefined)(title, { timeout: 2 * defaultTimeoutMs }, () => {
  let folder: string;
  let authority: CertificateAuthority;
  let first: TlsMember;
  let second: TlsMember | undefined;
  let metricsPort: number;
  let startSecond: () => Promise<TlsMember>;

  beforeAll(async () => {
    folder = temporaryFolder();
    authority = new CertificateAuthority(folder);
    const { cert, key } = authority.sign("server", { usage: ["serverAuth"], names: ["IP:127.0.0.1"] });
    const [a, aPeer, b, bPeer, metrics] = await freePorts(5);
    metricsPort = metrics;
    const common = {
      folder,
      initialCluster: `a=http://127.0.0.1:${aPeer},b=http://127.0.0.1:${bPeer}`,
      flags: [`--cert-file=${cert}`, `--key-file=${key}`],
    };
    const flags = [...common.flags, `--listen-metrics-urls=http://127.0.0.1:${metrics}`];
    first = await TlsMember.launch({ ...common, name: "a", ports: [a, aPeer], flags });
    startSecond = () => TlsMember.launch({ ...common, name: "b", ports: [b, bPeer] });
    expect(await first.waitForLine('"serving peer traffic"')).toBe(true);
  });

  afterAll(async () => {
    await Promise.all([first.kill(), second?.kill()]);
    removeFolder(folder);
  });

  const noLeader = "[-]linearizable_read failed: etcdserver: no leader\n";

  test.each([
    ["/livez", 200, "ok\n"],
    ["/health?serializable=true&exclude=NOSPACE", 200, '{"health":"true","reason":""}'],
    ["/health", 503, '{"health":"false","reason":"RAFT NO LEADER"}\n'],
    ["/readyz/linearizable_read", 503, `${noLeader}\n`],
    ["/readyz", 503, `[+]data_corruption ok\n[+]serializable_read ok\n${noLeader}[+]non_learner ok\n\n`],
    ["/metrics", 200, expect.stringContaining("\netcd_server_has_leader 0\n") as string],
  ])("%s responds with %i on both ports, over HTTP/1.1 and HTTP/2", async (path, status, text) => {
    const fromMetrics = await fetch(`http://127.0.0.1:${metricsPort}${path}`);
    expect([fromMetrics.status, await fromMetrics.text()]).toEqual([status, text]);
    expect(await httpsRequest({ authority, port: first.port, path })).toEqual({ status, text });
    expect(await fetchByHttp2(first.port, path, authority)).toEqual({ status, text });
  });

  test("gRPC calls and gateway requests sent before readiness are served once the peer has started", async () => {
    const flags = [`--endpoints=${first.endpoint}`, `--cacert=${authority.cert}`, "--command-timeout=60s"];
    const put = runAsync(program("etcdctl"), [...flags, "--dial-timeout=60s", "put", "early", "bird"]);
    const version = httpsRequest({ authority, port: first.port, path: "/v3/maintenance/status", body: "{}" });
    second = await startSecond();
    expect(await put).toMatchObject({ code: 0, stdout: "OK\n" });
    expect(await version).toMatchObject({ status: 200 });
    expect(first.lines("grpc service status changed")).toMatchObject([
      { level: "info", service: "", status: "SERVING" },
    ]);
    for (const member of [first, second]) expect(member.lines("failed to find remote peer in cluster")).toEqual([]);
    const { text } = await httpsRequest({ authority, port: first.port, path: "/readyz" });
    expect(text).toBe("ok\n");
  });
});

test("a member with a leader is live, but not healthy until it has published its attributes", async () => {
  const cluster = await TestCluster.plan(1);
  onTestFinished(() => cluster.close());
  const [member] = cluster.members;
  const metricsUrl = `http://127.0.0.1:${(await freePorts(1))[0]}`;
  const env = { GOFAIL_FAILPOINTS: 'beforePublishing=sleep("1h")' };
  cluster.launch(member, { flags: [`--listen-metrics-urls=${metricsUrl}`], env });
  await eventually("the member has a leader", async () =>
    (await (await fetch(`${metricsUrl}/metrics`)).text()).includes("\netcd_server_has_leader 1\n"),
  );
  const expected = { "/health": 503, "/readyz": 503, "/livez": 200, "/health?serializable=true": 200 };
  for (const url of [member.endpoint, metricsUrl]) {
    for (const [path, status] of Object.entries(expected)) expect((await fetch(url + path)).status, path).toBe(status);
  }
  const flags = [`--endpoints=${member.endpoint}`, "--dial-timeout=500ms", "--command-timeout=500ms"];
  expect((await runAsync(program("etcdctl"), [...flags, "endpoint", "health"])).code).toBe(1);
});

function fetchByHttp2(
  port: number,
  path: string,
  authority: CertificateAuthority,
): Promise<{ status: number; text: string }> {
  const session = connect(`https://127.0.0.1:${port}`, { ca: readFileSync(authority.cert) });
  return new Promise((resolve, reject) => {
    let status = 0;
    let text = "";
    session.once("error", reject);
    const stream = session.request({ ":path": path });
    stream.on("response", (headers) => (status = headers[":status"] ?? 0));
    stream.on("data", (chunk: Buffer) => (text += chunk.toString()));
    stream.once("error", reject);
    stream.once("end", () => {
      session.close();
      resolve({ status, text });
    });
  });
}
