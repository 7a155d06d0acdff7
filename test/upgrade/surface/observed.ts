/** The parts of the public surface that only running programs show: actual exit codes, HTTP routes, and JSON that has no type. */
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { CertificateAuthority } from "../../support/certificates.ts";
import { eventually } from "../../support/eventually.ts";
import { freePorts, program, removeFolder, runSync, ServerProcess, temporaryFolder } from "../../support/process.ts";
import { Facts } from "./facts.ts";

/** Each list runs in order. The shape of the output is recorded for the lines with `-w json`. */
const commands = {
  serving: [
    "etcdctl put a/key value",
    "etcdctl put a/deleted value",
    "etcdctl del a/deleted",
    "etcdctl get missing",
    "etcdctl get",
    "etcdctl get a/key --rev=99",
    "etcdctl get a/key -w unknown",
    "etcdctl txn",
    "etcdctl --unknown",
    "etcdctl snapshot save snapshot.db",
    "etcdutl snapshot status snapshot.db -w json",
    "etcdutl hashkv snapshot.db -w json",
    "etcdutl snapshot status missing",
    "etcdutl snapshot restore",
    "quorate unknown",
    "quorate backup unknown",
    "quorate help unknown",
    "quorate doctor --unknown",
    "quorate get",
    "quorate get a/key -w protobuf",
    "quorate get a/key -w json",
    "quorate get missing",
    "quorate history a/key",
    "quorate history missing",
    "quorate undelete a/",
    "quorate undelete a/ --yes",
    "quorate undelete missing/",
    "quorate backup save --dir=backups",
    "quorate backup list --dir=backups",
    "quorate backup list --dir=missing",
    "quorate backup verify backups",
    "quorate backup verify missing",
    "quorate backup adopt --dir=backups --timeline=1",
    "quorate backup base",
    "quorate backup encrypt snapshot.db snapshot.db.age",
    "quorate restore --from=backups --data-dir=restored",
    "quorate restore --from=backups --data-dir=data",
    "quorate recover --from=snapshot.db --to=recovered",
    "quorate recover --from=restored --describe",
    "quorate recover --from=missing",
    "quorate defrag",
    "quorate defrag --defrag-rule=?",
    "quorate disarm NOSPACE",
    "quorate space",
    "quorate top --once",
    "quorate preflight --dir=missing",
    "quorate member replace missing --with=new=$PEER --dry-run",
    "quorate member scale-in 1 --dry-run",
    "etcdctl user add root:secret",
    "etcdctl auth enable",
  ],
  "wrong password": ["etcdctl get a/key", "quorate get a/key", "quorate doctor", "quorate defrag", "quorate space"],
  stopped: [
    "etcd --version",
    "etcd --unknown",
    "etcd --config-file=missing",
    "etcdctl endpoint health",
    "quorate doctor",
    "quorate defrag",
    "quorate top",
  ],
};

const routes = {
  client: `/health /version /metrics /debug/vars /debug/pprof/ /livez /livez/serializable_read /readyz /readyz/data_corruption
    /readyz/serializable_read /readyz/linearizable_read /readyz/non_learner /v3/kv/range /v3beta/kv/range`,
  metrics: "/health /metrics /livez /readyz",
  peer: `/version /members /members/hashkv /members/promote/1 /leases /leases/internal /downgrade/enabled /raft /raft/snapshot
    /raft/probing /quorate/history /quorate/space`,
  proxy: "/health /metrics /proxy/health /proxy/metrics",
};

export interface Observation {
  readonly facts: Facts;
  /** The member's `/metrics`. */
  readonly scraped: string;
}

export async function observe(): Promise<Observation> {
  const facts = new Facts();
  const folder = temporaryFolder();
  const ports = await freePorts(5);
  const [client, peer, metrics, proxy] = ports.map((port) => `http://127.0.0.1:${port}`);
  const pair = new CertificateAuthority(folder).sign("member", { usage: ["serverAuth"], names: ["IP:127.0.0.1"] });
  const run = (phase: keyof typeof commands, timeout: string, variables: Record<string, string> = {}): void => {
    const env = {
      ETCDCTL_ENDPOINTS: client,
      ETCDCTL_DIAL_TIMEOUT: timeout,
      ETCDCTL_COMMAND_TIMEOUT: timeout,
      ...variables,
    };
    for (const line of commands[phase]) {
      const [name, ...args] = line.replace("$PEER", peer).split(" ");
      const { code, stdout } = runSync(program(name as Parameters<typeof program>[0]), args, { env, cwd: folder });
      facts.add(`${phase}, ${line}`, `exit ${code}`);
      if (line.endsWith("-w json") && code === 0) addJson(facts, `${phase}, ${line}`, JSON.parse(stdout));
    }
  };
  const servers: ServerProcess[] = [];
  try {
    const member = await ServerProcess.start({
      dataDir: join(folder, "data"),
      ports: { client: ports[0], peer: ports[1] },
      args: [
        // The TLS listener gives the certificate metrics their samples.
        `--listen-client-urls=${client},https://127.0.0.1:${ports[4]}`,
        `--cert-file=${pair.cert}`,
        `--key-file=${pair.key}`,
        `--listen-metrics-urls=${metrics}`,
        `--quorate-audit-log=${join(folder, "audit.log")}`,
        "--enable-pprof",
        "--bcrypt-cost=4",
      ],
    });
    const flags = [
      "grpc-proxy",
      "start",
      `--endpoints=${client}`,
      `--listen-addr=127.0.0.1:${ports[3]}`,
      `--advertise-client-url=127.0.0.1:${ports[3]}`,
    ];
    servers.push(
      member,
      ServerProcess.spawn({ command: program("etcd"), flags, env: {}, port: ports[3], peerUrl: "", cwd: folder }),
    );
    await eventually("the proxy serves", async () => (await get(`${proxy}/health`)).status === 200);
    await eventually("the storage version is set", async () =>
      /"storage":"\d/.test((await get(`${client}/version`)).body),
    );
    for (const [listener, url] of Object.entries({ client, peer, metrics, proxy }))
      await addRoutes(facts, listener as keyof typeof routes, url);
    run("serving", "30s");
    const { body: scraped } = await get(`${metrics}/metrics`);
    run("wrong password", "30s", { ETCDCTL_USER: "root:wrong" });
    await servers[1].kill();
    facts.add("etcd after SIGTERM", `exit ${await member.stop()}`);
    run("stopped", "200ms");
    for (const line of readFileSync(join(folder, "audit.log"), "utf8").trimEnd().split("\n"))
      addJson(facts, "audit record", JSON.parse(line));
    return { facts, scraped };
  } finally {
    for (const server of servers) await server.kill();
    removeFolder(folder);
  }
}

async function get(url: string): Promise<{ status: number; body: string }> {
  const response = await fetch(url, { headers: { connection: "close" } });
  return { status: response.status, body: await response.text() };
}

async function addRoutes(facts: Facts, listener: keyof typeof routes, url: string): Promise<void> {
  for (const path of routes[listener].split(/\s+/)) {
    const { status, body } = await get(url + path);
    facts.add(`GET ${listener}${path}`, `status ${status}`);
    if (status === 200 && /(health|version|members)$/.test(path))
      addJson(facts, `GET ${listener}${path}`, JSON.parse(body));
  }
}

function addJson(facts: Facts, path: string, value: unknown): void {
  if (Array.isArray(value)) {
    for (const element of value) addJson(facts, `${path}[]`, element);
  } else if (typeof value === "object" && value !== null) {
    for (const [name, field] of Object.entries(value)) {
      facts.add(path, `${name} ${Array.isArray(field) ? "array" : field === null ? "null" : typeof field}`);
      addJson(facts, `${path}.${name}`, field);
    }
  }
}
