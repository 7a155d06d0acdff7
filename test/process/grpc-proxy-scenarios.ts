/** A member behind `etcd grpc-proxy`, and the scenarios that the interoperability suite repeats with upstream's programs. */
import { spawn, type ChildProcess } from "node:child_process";
import { afterEach, beforeEach, expect, test } from "vitest";
import type { Client } from "../../src/client/tools/client.ts";
import { methods } from "../../src/client/methods.ts";
import { WatchCreateRequest, type WatchResponse } from "../../src/wire/gen/etcdserverpb/rpc.ts";
import { CertificateAuthority, certificatesMissing } from "../support/certificates.ts";
import { connect, get, put, withClient } from "../support/client.ts";
import { eventually, TestCluster } from "../support/cluster.ts";
import { freePorts, program, removeFolder, runSync, ServerProcess, temporaryFolder } from "../support/process.ts";

export const key = (text: string): Uint8Array => Buffer.from(text);

let folder: string;
export let member: ServerProcess;
let running: ServerProcess[];
let children: ChildProcess[];

/** Starts a member before each test of the calling suite, and kills every process after it. */
export function useMember(): void {
  beforeEach(async () => {
    folder = temporaryFolder();
    running = [];
    children = [];
    member = await ServerProcess.start({ dataDir: `${folder}/data` });
    running.push(member);
  });
  afterEach(async () => {
    for (const child of children) child.kill("SIGKILL");
    await Promise.all(running.map((server) => server.kill()));
    removeFolder(folder);
  });
}

export async function startProxy(args: readonly string[] = [], endpoints = member.endpoint): Promise<ServerProcess> {
  for (let attempt = 1; ; attempt++) {
    const [port] = await freePorts(1);
    const address = `127.0.0.1:${port}`;
    const flags = [
      "grpc-proxy",
      "start",
      `--endpoints=${endpoints}`,
      `--listen-addr=${address}`,
      `--advertise-client-url=${address}`,
      ...args,
    ];
    const proxy = ServerProcess.spawn({ command: program("etcd"), flags, env: {}, port, peerUrl: "" });
    running.push(proxy);
    if (await proxy.waitForLine("started gRPC proxy")) return proxy;
    if (attempt === 3) throw new Error(proxy.lines.join("\n"));
  }
}

/** Collects the responses of a watch stream until it is cancelled. */
export class WatchRecorder {
  readonly responses: WatchResponse[] = [];
  readonly client: Client;
  cancel: () => void = () => undefined;

  constructor(client: Client) {
    this.client = client;
  }

  static async start(endpoint: string, request: Partial<WatchCreateRequest>, count = 1): Promise<WatchRecorder> {
    const watchers = new WatchRecorder(connect(endpoint));
    const stream = await watchers.client.open(methods.watch);
    watchers.cancel = () => {
      stream.cancel();
      watchers.client.close();
    };
    for (let index = 0; index < count; index++) {
      await stream.send({ createRequest: WatchCreateRequest.create(request) });
    }
    void (async () => {
      try {
        for await (const response of stream) watchers.responses.push(response);
      } catch {
        // Cancelled by the test.
      }
    })();
    await eventually("the watches are created", async () => {
      expect(watchers.responses.filter(({ created }) => created)).toHaveLength(count);
    });
    return watchers;
  }

  /** `watch:key=value` of each event. */
  get events(): string[] {
    return this.responses.flatMap(({ watchId, events }) =>
      events.map(({ kv }) => `${watchId}:${Buffer.from(kv!.key).toString()}=${Buffer.from(kv!.value).toString()}`),
    );
  }
}

/** Requires {@link useMember}. @param etcd - the binary for one of the three members of the failover test. */
export function describeProxyScenarios(etcd: string, etcdctl: string): void {
  const ctl = (proxy: ServerProcess, ...args: string[]) => runSync(etcdctl, [`--endpoints=${proxy.endpoint}`, ...args]);

  test("etcdctl commands work through the proxy", async () => {
    const proxy = await startProxy();
    expect(ctl(proxy, "put", "a", "1")).toMatchObject({ code: 0, stdout: "OK\n" });
    expect(ctl(proxy, "get", "a")).toMatchObject({ stdout: "a\n1\n" });
    expect(runSync(etcdctl, [`--endpoints=${member.endpoint}`, "get", "a"])).toMatchObject({ stdout: "a\n1\n" });
    expect(ctl(proxy, "get", "", "--from-key", "--count-only", "--write-out=fields").stdout).toContain('"Count" : 1');
    expect(ctl(proxy, "del", "a", "--prev-kv")).toMatchObject({ stdout: "1\na\n1\n" });
    const lease = /lease ([0-9a-f]+) granted/.exec(ctl(proxy, "lease", "grant", "60").stdout)?.[1] ?? "";
    expect(ctl(proxy, "put", "leased", "v", `--lease=${lease}`).code).toBe(0);
    expect(ctl(proxy, "lease", "timetolive", lease, "--keys").stdout).toContain("attached keys([leased])");
    expect(ctl(proxy, "lease", "keep-alive", "--once", lease).stdout).toBe(`lease ${lease} keepalived with TTL(60)\n`);
    expect(ctl(proxy, "lease", "list").stdout).toContain(lease);
    expect(ctl(proxy, "lease", "revoke", lease).stdout).toBe(`lease ${lease} revoked\n`);
    expect(ctl(proxy, "get", "leased").stdout).toBe("");
    expect(ctl(proxy, "compact", "3").stdout).toBe("compacted revision 3\n");
    expect(ctl(proxy, "get", "a", "--rev=2")).toMatchObject({ code: 1 });
    expect(ctl(proxy, "get", "a", "--rev=2").stderr).toContain("required revision has been compacted");
    expect(ctl(proxy, "lock", "l", "echo", "held").stdout).toBe("held\n");
    expect(ctl(proxy, "endpoint", "status").stdout).toMatch(/, 3\.\d+\.\d+, /);
    expect(ctl(proxy, "endpoint", "hashkv").code).toBe(0);
    expect(ctl(proxy, "defrag").code).toBe(0);
    expect(ctl(proxy, "alarm", "list").code).toBe(0);
    expect(ctl(proxy, "snapshot", "save", `${folder}/copy.db`).code).toBe(0);
    expect(runSync(program("etcdutl"), ["snapshot", "status", `${folder}/copy.db`]).code).toBe(0);
    expect(ctl(proxy, "member", "list").stdout).toContain(`127.0.0.1:${proxy.port}`);
    expect(await proxy.stop()).toBe(0);
  });

  test("a client can neither read nor write a key outside the namespace", async () => {
    const proxy = await startProxy(["--namespace=mine/"]);
    for (const name of ["mine", "mine.", "mine0", "other"])
      await withClient(member.endpoint, (c) => put(c, name, "hidden"));
    await withClient(member.endpoint, (c) => put(c, "mine/old", "seen"));
    expect(ctl(proxy, "get", "", "--from-key").stdout).toBe("old\nseen\n");
    expect(ctl(proxy, "get", "", "--prefix").stdout).toBe("old\nseen\n");
    expect(ctl(proxy, "put", "k", "1").stdout).toBe("OK\n");
    expect(await withClient(member.endpoint, (c) => get(c, "mine/k"))).toBe("1");
    const watch = spawn(etcdctl, [`--endpoints=${proxy.endpoint}`, "watch", "", "--prefix", "--rev=1", "--prev-kv"], {
      stdio: ["ignore", "pipe", "ignore"],
    });
    children.push(watch);
    let watched = "";
    watch.stdout.on("data", (chunk: Buffer) => (watched += chunk.toString()));
    expect(
      runSync(etcdctl, [`--endpoints=${proxy.endpoint}`, "txn"], {
        input: 'value("k") = "1"\n\nput k 2\nget k\nget other\n\nput k no\n\n',
      }).stdout,
    ).toBe("SUCCESS\n\nOK\n\nk\n2\n\n");
    expect(ctl(proxy, "del", "", "--from-key").stdout).toBe("2\n");
    expect(ctl(proxy, "get", "", "--from-key").stdout).toBe("");
    for (const name of ["mine", "mine.", "mine0", "other"]) {
      expect(await withClient(member.endpoint, (c) => get(c, name))).toBe("hidden");
    }
    await eventually("the watch has received every event", async () => {
      expect(watched).toBe("PUT\nold\nseen\nPUT\nk\n1\nPUT\nk\n1\nk\n2\nDELETE\nk\n2\nk\n\nDELETE\nold\nseen\nold\n\n");
    });
    expect(ctl(proxy, "lock", "l", "env").stdout).toMatch(/^ETCD_LOCK_KEY=l\/[0-9a-f]+$/m);
    expect(ctl(proxy, "put", "", "v").stderr).toContain("etcdserver: key is not provided");
  });

  test("each client is authenticated by the members with its own credentials", async () => {
    const direct = (...args: string[]) => runSync(etcdctl, [`--endpoints=${member.endpoint}`, ...args]);
    for (const words of ["user add root:r", "user add reader:p", "role add read", "user grant-role root root"]) {
      expect(direct(...words.split(" ")).code).toBe(0);
    }
    for (const words of ["user grant-role reader read", "role grant-permission read read open", "auth enable"]) {
      expect(direct(...words.split(" ")).code).toBe(0);
    }
    const proxy = await startProxy();
    expect(ctl(proxy, "get", "open").code).toBe(1);
    expect(ctl(proxy, "--user=root:r", "put", "open", "v").code).toBe(0);
    expect(ctl(proxy, "--user=root:r", "put", "secret", "v").code).toBe(0);
    // A response cached for one user must not be served to another.
    expect(ctl(proxy, "--user=root:r", "get", "secret", "--consistency=s").stdout).toBe("secret\nv\n");
    expect(ctl(proxy, "--user=reader:p", "get", "secret", "--consistency=s")).toMatchObject({ code: 1, stdout: "" });
    expect(ctl(proxy, "--user=reader:p", "get", "open", "--consistency=s").stdout).toBe("open\nv\n");
    expect(ctl(proxy, "--user=reader:p", "get", "secret").stderr).toContain("etcdserver: permission denied");
    expect(ctl(proxy, "--user=reader:p", "watch", "secret").stderr).toContain("permission denied");
    expect(ctl(proxy, "--user=reader:wrong", "get", "open").stderr).toContain("authentication failed");
    expect(ctl(proxy, "--user=root:r", "user", "list").stdout).toBe("reader\nroot\n");
  });

  test("watches survive the failure of their member and miss no event", async () => {
    const cluster = await TestCluster.bootstrap([undefined, undefined, etcd]);
    try {
      const proxy = await startProxy([], cluster.members.map(({ endpoint }) => endpoint).join(","));
      const watchers = await Promise.all(
        [1, 2, 3].map(() => WatchRecorder.start(proxy.endpoint, { key: key("k"), rangeEnd: key("l") })),
      );
      const expected: string[] = [];
      const write = async (client: Client): Promise<void> => {
        for (let index = 0; index < 20; index++) {
          const name = `k${expected.length}`;
          await eventually("a write succeeds", () => put(client, name, "v"));
          expected.push(`0:${name}=v`);
        }
      };
      await withClient(proxy.endpoint, write);
      for (const member of cluster.members) {
        await member.kill();
        await withClient(proxy.endpoint, write);
        await cluster.start(member, member === cluster.members[2] ? etcd : undefined);
      }
      await eventually("all events have arrived", async () => {
        for (const { events } of watchers) expect([...new Set(events)]).toEqual(expected);
      });
      for (const each of watchers) each.cancel();
    } finally {
      await cluster.close();
    }
  });

  test.skipIf(certificatesMissing !== undefined)(
    "TLS on both sides; the proxy's client certificate must not have a common name",
    async () => {
      const authority = new CertificateAuthority(folder);
      const names = ["IP:127.0.0.1"];
      const server = authority.sign("server", { usage: ["serverAuth", "clientAuth"], names });
      const withoutCommonName = authority.sign("nameless", { usage: ["clientAuth"], subject: "organization" });
      const client = authority.sign("client");
      const [port, peerPort] = await freePorts(2);
      const url = `https://127.0.0.1:${port}`;
      const peerUrl = `http://127.0.0.1:${peerPort}`;
      const secure = ServerProcess.spawn({
        command: program("etcd"),
        flags: [
          `--data-dir=${folder}/secure`,
          `--listen-client-urls=${url}`,
          `--advertise-client-urls=${url}`,
          `--listen-peer-urls=${peerUrl}`,
          `--initial-advertise-peer-urls=${peerUrl}`,
          `--initial-cluster=default=${peerUrl}`,
          `--cert-file=${server.cert}`,
          `--key-file=${server.key}`,
          `--trusted-ca-file=${authority.cert}`,
          "--client-cert-auth",
        ],
        env: {},
        port,
        peerUrl,
      });
      running.push(secure);
      expect(await secure.waitUntilReady()).toBe(true);
      const tlsFlags = (pair: { cert: string; key: string }) => [
        `--cert=${pair.cert}`,
        `--key=${pair.key}`,
        `--cacert=${authority.cert}`,
      ];
      const rejected = runSync(program("etcd"), [
        "grpc-proxy",
        "start",
        "--listen-addr=127.0.0.1:0",
        ...tlsFlags(client),
      ]);
      expect(rejected.code).toBe(1);
      expect(rejected.stderr).toContain(`cert has non empty Common Name (client): ${client.cert}\n`);
      const proxy = await startProxy(
        [
          ...tlsFlags(withoutCommonName),
          `--cert-file=${server.cert}`,
          `--key-file=${server.key}`,
          `--trusted-ca-file=${authority.cert}`,
        ],
        url,
      );
      const viaProxy = [`--endpoints=https://127.0.0.1:${proxy.port}`, ...tlsFlags(client)];
      expect(runSync(etcdctl, [...viaProxy, "put", "k", "v"])).toMatchObject({ code: 0, stdout: "OK\n" });
      expect(runSync(etcdctl, [...viaProxy.slice(0, 1), viaProxy[3], "--command-timeout=2s", "get", "k"]).code).toBe(1);
      const curl = runSync("curl", [
        "-s",
        "--cacert",
        authority.cert,
        "--cert",
        client.cert,
        "--key",
        client.key,
        `https://127.0.0.1:${proxy.port}/metrics`,
      ]);
      expect(curl.stdout).toContain("etcd_server_has_leader 1");
    },
  );
}
