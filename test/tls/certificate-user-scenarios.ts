/**
 * Members that authenticate a client by its certificate's common name. The interoperability suite repeats the steps
 * with upstream's programs.
 */
import { afterAll, afterEach, beforeAll, expect } from "vitest";
import { CertificateAuthority, type Pair } from "../support/certificates.ts";
import { program, removeFolder, runSync, temporaryFolder } from "../support/process.ts";
import { clientFlags, etcdctl, httpsRequest, TlsMember } from "../support/tls-member.ts";

let folder: string;
let authority: CertificateAuthority;
let server: Pair;
let root: Pair;
export let kubernetes: Pair;
let unknown: Pair;
let withoutCommonName: Pair;
const running: TlsMember[] = [];

/** Creates the certificates for the calling suite, and stops the members after each test. */
export function useCertificates(): void {
  beforeAll(() => {
    folder = temporaryFolder();
    authority = new CertificateAuthority(folder);
    server = authority.sign("server", { usage: ["serverAuth", "clientAuth"], names: ["IP:127.0.0.1"] });
    [root, kubernetes, unknown] = ["root", "k8sclient", "unknown"].map((name) => authority.sign(name));
    withoutCommonName = authority.sign("nameless", { subject: "organization" });
  });

  afterEach(async () => {
    for (const member of running.splice(0)) await member.kill();
  });

  afterAll(() => removeFolder(folder));
}

/** Starts a member with authentication enabled and a user `k8sclient` that may read and write under /registry/. */
export async function start(command: string, flags: readonly string[] = ["--client-cert-auth"]): Promise<TlsMember> {
  const files = [`--cert-file=${server.cert}`, `--key-file=${server.key}`, `--trusted-ca-file=${authority.cert}`];
  const member = await TlsMember.start({ folder, command, flags: [...files, ...flags] });
  running.push(member);
  for (const step of [
    "user add root --new-user-password=secret",
    "user grant-role root root",
    "user add k8sclient --no-password",
    "role add registry",
    "role grant-permission registry readwrite /registry/ --prefix",
    "user grant-role k8sclient registry",
    "auth enable",
  ]) {
    const { code, stderr } = etcdctlAs(root, member, ...step.split(" "));
    expect(code, `${step}: ${stderr}`).toBe(0);
  }
  return member;
}

export function etcdctlAs(pair: Pair, member: TlsMember, ...args: readonly string[]): ReturnType<typeof etcdctl> {
  return etcdctl([`--endpoints=${member.endpoint}`, ...clientFlags(authority, pair), ...args]);
}

/** Runs the steps and returns their output, without log lines. */
export function steps(member: TlsMember, tool: string): string[] {
  const run = (pair: Pair, ...args: readonly string[]): string => {
    const all = ["--command-timeout=3s", `--endpoints=${member.endpoint}`, ...clientFlags(authority, pair), ...args];
    const { code, stdout, stderr } = runSync(tool, all);
    const errors = stderr.split("\n").filter((line) => !line.startsWith("{"));
    return `${args.join(" ")}: ${code} ${stdout}${errors.join("\n")}`;
  };
  return [
    run(kubernetes, "put", "/registry/a", "1"),
    run(kubernetes, "get", "/registry/a"),
    run(kubernetes, "put", "/other", "1"),
    run(kubernetes, "get", "", "--prefix"),
    run(kubernetes, "user", "list"),
    run(kubernetes, "user", "get", "k8sclient"),
    run(root, "put", "/other", "2"),
    run(root, "user", "list"),
    run(unknown, "get", "/registry/a"),
    run(withoutCommonName, "get", "/registry/a"),
    run(withoutCommonName, "--user=root:secret", "get", "/registry/a"),
    run(kubernetes, "--user=root:secret", "get", "/other"),
    run(kubernetes, "--user=root:wrong", "get", "/other"),
  ];
}

/** The JSON gateway authenticates neither by the client's certificate nor by its own. */
export async function expectGatewayIgnoresCertificates(command: string): Promise<void> {
  const member = await start(command);
  const range = { port: member.port, authority, path: "/v3/kv/range", body: '{"key":"L3JlZ2lzdHJ5L2E="}' };
  for (const pair of [root, kubernetes, unknown]) {
    for (const path of ["/v3/kv/range", "/v3beta/kv/range", "/v3/auth/status"]) {
      expect(await httpsRequest({ ...range, path, pair })).toEqual({
        status: 400,
        text: "CommonName of client sending a request against gateway will be ignored and not used as expected\n",
      });
    }
    expect((await httpsRequest({ ...range, path: "/version", body: undefined, pair })).status).toBe(200);
  }
  // Without this Accept header, upstream's gateway is authenticated as the user in its own certificate; quorate's never
  // is.
  for (const headers of [{ accept: "*/*" }, ...(command === program("etcd") ? [{}] : [])]) {
    const { status, text } = await httpsRequest({ ...range, headers, pair: withoutCommonName });
    expect(status).toBe(400);
    expect(JSON.parse(text)).toMatchObject({ message: "etcdserver: user name is empty" });
  }
  expect(etcdctlAs(root, member, "--user=root:secret", "auth", "disable").code).toBe(0);
  expect((await httpsRequest({ ...range, pair: kubernetes })).status).toBe(200);
}
